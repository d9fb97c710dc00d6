package session

import (
	"bytes"
	"context"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/tracking"
)

// This file implements the features that push messages to the client: pub/sub, MONITOR and
// invalidation.

// maxPublishBatch is the number of pipelined messages that are published at once.
const maxPublishBatch = 1024

// maxKeptMessages is the capacity above which a publishBatch is freed after its pipeline.
const maxKeptMessages = 4

// Subscribed reports whether the client has any subscriptions. It is safe for concurrent use.
func (s *Session) Subscribed() bool { return s.subscriber.Subscribed() }

// Subscriptions returns the number of subscriptions of one kind. It is safe for concurrent use.
func (s *Session) Subscriptions(k pubsub.Kind) int { return s.subscriber.Count(k) }

// SubscribedTo returns the sorted names of the client's subscriptions of one kind.
func (s *Session) SubscribedTo(k pubsub.Kind) []string {
	return s.shared.PubSub.Names(&s.subscriber, k)
}

// Subscribe adds a subscription. Its messages follow the replies of the current pipeline.
func (s *Session) Subscribe(k pubsub.Kind, name []byte) {
	if !s.Subscribed() {
		s.out.BeginPipeline()
	}
	s.out.FollowReply()
	if s.IsPlain() {
		s.subscriber.AllGroups.Store(true)
	}
	s.shared.PubSub.Subscribe(&s.subscriber, k, name)
	s.followMessages(k, name)
	s.recheckSubscription(k, name)
	s.recheckMessages()
}

// AwaitSubscribed waits until the client's new subscriptions will receive everything published
// after the reply. Inside EXEC it does not wait, so early messages may be missed.
func (s *Session) AwaitSubscribed(k pubsub.Kind) {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	if s.executing {
		cancel()
	}
	s.shared.Replicator.Listen(ctx, k)
}

// syncSubscriptions waits until the leader knows of the pipeline's changes to the client's
// subscriptions, so that a PUBLISH after the replies counts them on any node.
func (s *Session) syncSubscriptions() {
	if s.subscriber.TakeChanged() {
		s.shared.PubSub.Sync(s.ctx)
	}
}

// Unsubscribe removes a subscription.
func (s *Session) Unsubscribe(k pubsub.Kind, name []byte) {
	s.shared.PubSub.Unsubscribe(&s.subscriber, k, name)
}

// MarkSentinelClient records that the client has sent SENTINEL, so its patterns match Sentinel events.
func (s *Session) MarkSentinelClient() { s.subscriber.AllEvents.Store(true) }

// IsSentinelClient reports whether the client has sent SENTINEL.
func (s *Session) IsSentinelClient() bool { return s.subscriber.AllEvents.Load() }

// Monitor implements MONITOR. It returns false if the client is already a monitor.
func (s *Session) Monitor() bool {
	if s.Monitoring.Swap(true) {
		return false
	}
	s.out.HoldPushes() // the reply comes first
	s.shared.monitors.Add(s.out, s.SeesCluster())
	s.recheckMessages()
	return true
}

func (s *Session) stopMonitoring() {
	if s.Monitoring.Swap(false) {
		s.shared.monitors.Remove(s.out)
	}
}

// awaitsMessages reports whether the client is a subscriber or a monitor, and so is exempt from the
// idle timeout.
func (s *Session) awaitsMessages() bool { return s.Subscribed() || s.Monitoring.Load() }

// Track enables invalidation messages for the keys that the client reads.
func (s *Session) Track(mode tracking.Mode) {
	if s.IsPlain() {
		s.shared.changes.StartFor(s.startContext(), func() { s.StartTracking(s, mode, s.executing) })
	} else {
		s.StartTracking(s, mode, s.executing)
	}
	s.recheckMessages()
}

// Push sends a complete RESP message. It never blocks and is safe for concurrent use.
func (s *Session) Push(message []byte) { s.out.Push(message) }

// AwaitPushes waits until the pushed messages are written, unless the client is slow to read. It is
// safe for concurrent use.
func (s *Session) AwaitPushes() { s.out.AwaitPushes() }

// PushProto returns the RESP version for messages. It is safe for concurrent use.
func (s *Session) PushProto() int { return int(s.subscriber.Proto.Load()) }

// PushBeforeReply writes the queued messages to w. It does nothing inside EXEC, whose array must
// have exactly one element per command.
func (s *Session) PushBeforeReply(w *resp.Writer) {
	if !s.executing {
		s.out.MovePushes(w)
	}
}

// PushAfterReply places the queued messages directly after the current reply, even if that reply is
// suppressed. It does nothing inside EXEC.
func (s *Session) PushAfterReply() { s.pushesAfterReply = s.Subscribed() && !s.executing }

// ForceReply sends the current reply even after CLIENT REPLY OFF, as Redis does for SUBSCRIBE.
func (s *Session) ForceReply() { s.forceReply = !s.executing }

// bufferNotifications moves pending keyspace notifications into the output, so that, as in Redis,
// they precede the replies to later commands.
func (s *Session) bufferNotifications() {
	s.shared.Notify.Send()
	s.out.MovePushes(s.out.Replies)
}

// FlushOutput writes the pending replies and notifications before a command blocks. Otherwise those
// notifications, and every message behind them, would be held until the command completes.
func (s *Session) FlushOutput() error {
	if s.Subscribed() {
		s.bufferNotifications()
	}
	return s.out.Flush()
}

// publishBatch holds the messages of consecutive PUBLISH commands in a pipeline. The first command
// sends them all, which saves a follower one round trip to the leader per message.
type publishBatch struct {
	first    int // index in the pipeline of the command that sent messages[0]
	messages []api.Message
	err      error
}

func (p *publishBatch) reset() {
	clear(p.messages)
	if p.messages = p.messages[:0]; cap(p.messages) > maxKeptMessages {
		p.messages = nil
	}
}

// NewMessage returns the message of a PUBLISH or SPUBLISH command.
func (s *Session) NewMessage(args [][]byte, shard bool) api.Message {
	count := s.SeesCluster() && (shard || !pubsub.IsSentinelChannel(args[1]))
	return api.Message{Shard: shard, Channel: args[1], Payload: args[2], Client: s.ID(), CountRemote: count}
}

// Publish implements PUBLISH and SPUBLISH. It returns the number of receivers on the nodes that the
// client sees.
func (s *Session) Publish(args [][]byte, shard bool) (receivers int, err error) {
	receivers, err = s.publishHere(args, shard)
	if pipeline.IsMoved(err) && s.Routes() {
		return s.publishElsewhere(args)
	}
	return receivers, err
}

func (s *Session) publishHere(args [][]byte, shard bool) (receivers int, err error) {
	msg := s.NewMessage(args, shard)
	if s.nc == nil || s.executing || s.Subscribed() { // a subscriber gets each message right after its reply
		if err := s.awaitChannel(&msg); err != nil {
			return 0, err
		}
		ms := [1]api.Message{msg}
		err := s.broadcast(ms[:])
		return ms[0].Receivers + ms[0].Remote, err
	}
	p := &s.published
	if len(p.messages) == 0 || s.index-p.first >= len(p.messages) {
		if err := s.awaitChannel(&msg); err != nil {
			return 0, err
		}
		p.first, p.messages = s.index, append(slices.Grow(p.messages[:0], min(len(s.frames)-s.index, maxPublishBatch)), msg)
		s.batchFollowing(args, shard)
		p.err = s.broadcast(p.messages)
	}
	own := &p.messages[s.index-p.first]
	return own.Receivers + own.Remote, p.err
}

// batchFollowing adds the messages of the next commands in the pipeline to the batch. It stops at
// the first command that has a different name, is not authorized or may belong to another group.
func (s *Session) batchFollowing(args [][]byte, shard bool) {
	p := &s.published
	decl, a := s.shared.Catalog.Find(args), s.Account()
	for _, f := range s.frames[s.index+1:] {
		next := f.Args
		if len(next) != 3 || len(p.messages) == maxPublishBatch || shard && !s.servesShardChannel(next[1]) {
			return
		}
		if !bytes.Equal(next[0], args[0]) || !a.All() && a.Check(decl, next).Reason != acl.Allowed {
			return
		}
		p.messages = append(p.messages, s.NewMessage(next, shard))
	}
}

func (s *Session) broadcast(ms []api.Message) error {
	// Applications send SUBSCRIBE on one connection and PUBLISH on another without waiting. Redis
	// runs them in arrival order, but Go's scheduler favors the goroutine that became ready last.
	// Yield so that the SUBSCRIBE runs first.
	s.shared.wakeups.yield()
	return s.shared.Replicator.Publish(s.ctx, ms)
}
