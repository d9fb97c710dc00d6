package session

import (
	"bytes"
	"context"
	"runtime"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/tracking"
)

// maxPublishBatch is the number of pipelined messages that are published at once.
const maxPublishBatch = 1024

// maxKeptMessages is the capacity above which a publishBatch is freed after its pipeline.
const maxKeptMessages = 4

// messaging implements the features of a session that push messages to the client: pub/sub, MONITOR
// and invalidation.
type messaging struct {
	s                *Session
	subscriber       pubsub.Client
	published        publishBatch
	pushesAfterReply bool // see PushAfterReply
}

// Subscribed reports whether the client has any subscriptions. It is safe for concurrent use.
func (m *messaging) Subscribed() bool { return m.subscriber.Subscribed() }

// Subscriptions returns the number of subscriptions of one kind. It is safe for concurrent use.
func (m *messaging) Subscriptions(k pubsub.Kind) int { return m.subscriber.Count(k) }

// SubscribedTo returns the sorted names of the client's subscriptions of one kind.
func (m *messaging) SubscribedTo(k pubsub.Kind) []string { return m.s.PubSub.Names(&m.subscriber, k) }

// Subscribe adds a subscription. Its messages follow the replies of the current pipeline.
func (m *messaging) Subscribe(k pubsub.Kind, name []byte) {
	s := m.s
	if !m.Subscribed() {
		s.out.BeginPipeline()
	}
	s.out.FollowReply()
	s.PubSub.Subscribe(&m.subscriber, k, name)
	m.recheckSubscription(k, name)
	s.recheckMessages()
}

// AwaitSubscribed waits until the client's new subscriptions will receive everything published
// after the reply. Inside EXEC it does not wait, so early messages may be missed.
func (m *messaging) AwaitSubscribed(k pubsub.Kind) {
	ctx, cancel := context.WithCancel(m.s.ctx)
	defer cancel()
	if m.s.executing {
		cancel()
	}
	m.s.Replicator.Listen(ctx, k)
}

// syncSubscriptions waits until the leader knows of the pipeline's changes to the client's
// subscriptions, so that a PUBLISH after the replies counts them on any node.
func (m *messaging) syncSubscriptions() {
	if m.subscriber.TakeChanged() {
		m.s.PubSub.Sync(m.s.ctx)
	}
}

// Unsubscribe removes a subscription.
func (m *messaging) Unsubscribe(k pubsub.Kind, name []byte) {
	m.s.PubSub.Unsubscribe(&m.subscriber, k, name)
}

// MarkSentinelClient records that the client has sent SENTINEL, so its patterns match Sentinel events.
func (m *messaging) MarkSentinelClient() { m.subscriber.AllEvents.Store(true) }

// IsSentinelClient reports whether the client has sent SENTINEL.
func (m *messaging) IsSentinelClient() bool { return m.subscriber.AllEvents.Load() }

// Monitor implements MONITOR. It returns false if the client is already a monitor.
func (m *messaging) Monitor() bool {
	if m.s.Monitoring.Swap(true) {
		return false
	}
	m.s.out.HoldPushes() // the reply comes first
	m.s.monitors.Add(m.s.out, m.s.SeesCluster())
	m.s.recheckMessages()
	return true
}

func (m *messaging) stopMonitoring() {
	if m.s.Monitoring.Swap(false) {
		m.s.monitors.Remove(m.s.out)
	}
}

// awaitsMessages reports whether the client is a subscriber or a monitor, and so is exempt from the
// idle timeout.
func (m *messaging) awaitsMessages() bool { return m.Subscribed() || m.s.Monitoring.Load() }

// Track enables invalidation messages for the keys that the client reads.
func (m *messaging) Track(mode tracking.Mode) {
	m.s.StartTracking(m.s, mode, m.s.executing)
	m.s.recheckMessages()
}

// Push sends a complete RESP message. It never blocks and is safe for concurrent use.
func (m *messaging) Push(message []byte) { m.s.out.Push(message) }

// PushProto returns the RESP version for messages. It is safe for concurrent use.
func (m *messaging) PushProto() int { return int(m.subscriber.Proto.Load()) }

// PushBeforeReply writes the queued messages to w. It does nothing inside EXEC, whose array must
// have exactly one element per command.
func (m *messaging) PushBeforeReply(w *resp.Writer) {
	if !m.s.executing {
		m.s.out.MovePushes(w)
	}
}

// PushAfterReply places the queued messages directly after the current reply, even if that reply is
// suppressed. It does nothing inside EXEC.
func (m *messaging) PushAfterReply() { m.pushesAfterReply = m.Subscribed() && !m.s.executing }

// ForceReply sends the current reply even after CLIENT REPLY OFF, as Redis does for SUBSCRIBE.
func (m *messaging) ForceReply() { m.s.forceReply = !m.s.executing }

// bufferNotifications moves pending keyspace notifications into the output, so that, as in Redis,
// they precede the replies to later commands.
func (m *messaging) bufferNotifications() {
	m.s.Notify.Send()
	m.s.out.MovePushes(m.s.out.Replies)
}

// FlushOutput writes the pending replies and notifications before a command blocks. Otherwise those
// notifications, and every message behind them, would be held until the command completes.
func (m *messaging) FlushOutput() error {
	if m.Subscribed() {
		m.bufferNotifications()
	}
	return m.s.out.Flush()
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
func (m *messaging) NewMessage(args [][]byte, shard bool) api.Message {
	count := m.s.SeesCluster() && (shard || !pubsub.IsSentinelChannel(args[1]))
	return api.Message{Shard: shard, Channel: args[1], Payload: args[2], Client: m.s.ID(), CountRemote: count}
}

// Publish implements PUBLISH and SPUBLISH. It returns the number of receivers on the nodes that the
// client sees.
func (m *messaging) Publish(args [][]byte, shard bool) (receivers int, err error) {
	s := m.s
	msg := m.NewMessage(args, shard)
	if s.nc == nil || s.executing || m.Subscribed() { // a subscriber gets each message right after its reply
		if err := m.awaitChannel(&msg); err != nil {
			return 0, err
		}
		ms := [1]api.Message{msg}
		err := m.broadcast(ms[:])
		return ms[0].Receivers + ms[0].Remote, err
	}
	p := &m.published
	if len(p.messages) == 0 || s.index-p.first >= len(p.messages) {
		if err := m.awaitChannel(&msg); err != nil {
			return 0, err
		}
		p.first, p.messages = s.index, append(slices.Grow(p.messages[:0], min(len(s.frames)-s.index, maxPublishBatch)), msg)
		m.batchFollowing(args, shard)
		p.err = m.broadcast(p.messages)
	}
	own := &p.messages[s.index-p.first]
	return own.Receivers + own.Remote, p.err
}

// batchFollowing adds the messages of the next commands in the pipeline to the batch. It stops at
// the first command that has a different name, is not authorized or may belong to another group.
func (m *messaging) batchFollowing(args [][]byte, shard bool) {
	s, p := m.s, &m.published
	decl, a := s.Catalog.Find(args), s.Account()
	for _, f := range s.frames[s.index+1:] {
		next := f.Args
		if len(next) != 3 || len(p.messages) == maxPublishBatch || shard && !m.servesShardChannel(next[1]) {
			return
		}
		if !bytes.Equal(next[0], args[0]) || !a.All() && a.Check(decl, next).Reason != acl.Allowed {
			return
		}
		p.messages = append(p.messages, m.NewMessage(next, shard))
	}
}

func (m *messaging) broadcast(ms []api.Message) error {
	// Applications send SUBSCRIBE on one connection and PUBLISH on another without waiting. Redis
	// runs them in arrival order, but Go's scheduler favors the goroutine that became ready last.
	// Yield so that the SUBSCRIBE runs first.
	runtime.Gosched()
	return m.s.Replicator.Publish(m.s.ctx, ms)
}
