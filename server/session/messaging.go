package session

import (
	"context"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/notify"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/internal/tracking"
)

// This file implements the features that push messages to the client: pub/sub, MONITOR and
// invalidation.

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
	s.shared.PubSub.Subscribe(&s.subscriber, k, name, s.Grant())
	s.unconfirmed = true // see confirmSubscriptions
	s.needsFeeds = s.needsFeeds || s.IsPlain() && (k == pubsub.Shard || notify.MayMatch(k, string(name)))
	s.recheckSubscription(k, name)
	s.recheckMessages()
}

// AwaitSubscribed waits until the client's new subscriptions will receive everything published
// after the reply. Inside EXEC it does not wait; see confirmSubscriptions.
func (s *Session) AwaitSubscribed(k pubsub.Kind) { s.shared.Replicator.Listen(s.startContext(), k) }

// startContext returns the context in which the client waits for the delivery of its messages to start. Inside EXEC,
// which must not wait, the context is already canceled.
func (s *Session) startContext() context.Context {
	if !s.executing {
		return s.ctx
	}
	ctx, cancel := context.WithCancel(s.ctx)
	cancel()
	return ctx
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
	s.beginFeed(monitorFeed)
	s.out.HoldPushes() // the reply comes first
	s.shared.monitors.Add(s.out, s.SeesCluster())
	s.recheckMessages()
	return true
}

func (s *Session) stopMonitoring() {
	if s.Monitoring.Swap(false) {
		s.shared.monitors.Remove(s.out)
		s.endFeed(monitorFeed)
	}
}

// awaitsMessages reports whether the client is a subscriber or a monitor, and so is exempt from the
// idle timeout.
func (s *Session) awaitsMessages() bool { return s.Subscribed() || s.Monitoring.Load() }

// Track enables invalidation messages for the keys that the client reads.
func (s *Session) Track(mode tracking.Mode) {
	s.beginFeed(trackingFeed)
	if s.IsPlain() {
		s.shared.changes.StartFor(s.startContext(), func() { s.StartTracking(s, mode, s.executing) })
	} else {
		s.StartTracking(s, mode, s.executing)
	}
	s.recheckMessages()
}

// StopTracking disables invalidation messages.
func (s *Session) StopTracking() {
	s.Tracker.StopTracking()
	s.endFeed(trackingFeed)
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

// ForceReply sends the current reply even after CLIENT REPLY OFF, as Redis does for SUBSCRIBE.
func (s *Session) ForceReply() { s.forceReply = true }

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

// SendNow is like FlushOutput, but a session command may call it while it is writing its reply.
func (s *Session) SendNow() {
	s.flushed = true
	_ = s.FlushOutput() // a write error ends the session at the end of the pipeline
}
