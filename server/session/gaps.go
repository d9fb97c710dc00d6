package session

import (
	"bytes"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/server/internal/notify"
	"github.com/raftkv/raftkv/server/internal/pubsub"
)

// This file disconnects the clients for which messages were dropped. Redis never drops a message without disconnecting
// the subscriber, so that is how clients learn of a gap. Every source of messages reports its gaps here.

// Causes of a gap, for the log.
const (
	causePublished     = "published messages did not reach this node"
	causeNotifications = "keys changed faster than their notifications could be sent"
	causeSnapshot      = "this node caught up from a snapshot, which has no keyspace notifications"
	causeRelayed       = "the notifications or shard messages of another group did not reach this node"
	causeMonitor       = "the commands of another node did not reach this node"
)

// MessageQueueLimit returns the size limit of a message queue whose producer cannot wait. All subscriptions in the
// queue share that limit. MessageQueueLimit never blocks.
func (sh *Shared) MessageQueueLimit() int {
	memory := int64(largeCommandBudget)
	if free, known := sh.buffers.Free(); known {
		memory = free / 3 // there is a queue for each node, and a queue is copied when it grows
	}
	return interest.Limit(sh.Settings.Output.Load().PubSub.Hard, memory)
}

// ReportGap disconnects the subscribers that have missed published messages. It never blocks.
func (sh *Shared) ReportGap(gap api.Gap) {
	sh.disconnectSubscribers(causePublished, gap, false)
	sh.source.Messages.Lose(func(k api.SubscriptionKind, name string) bool { return k >= api.RelayedSubscription && gap(k, name) })
}

// ReportRestore disconnects the subscribers of keyspace notifications after this node has restored a snapshot. The node
// has skipped the log entries that the snapshot covers, and so their notifications. It never blocks.
func (sh *Shared) ReportRestore() {
	if sh.Machine.NotifyClasses() != 0 {
		sh.loseNotifications(causeSnapshot, func(k api.SubscriptionKind, name string) bool {
			return k == api.RelayedAllSubscription || notify.MayMatch(k, name)
		})
	}
}

// ReportMonitorGap disconnects the monitors that get the commands of other nodes.
func (sh *Shared) ReportMonitorGap() {
	for _, s := range sh.Clients.All() {
		if sh.monitors.RemoveIfRelayed(s.out) {
			s.closeForGap(causeMonitor)
		}
	}
}

// initNotify connects the keyspace notifications to this node's subscribers, and to the routers that follow it.
func (sh *Shared) initNotify() {
	n, relayed := &sh.Notify, &sh.source.Messages
	n.HasSubscribers = func() bool { return sh.PubSub.Clients() > 0 || relayed.Active() }
	n.Match = func(topics []interest.Topic, channel []byte) []interest.Topic {
		return relayed.AppendMatches(sh.PubSub.AppendMatches(topics, channel), channel)
	}
	n.Deliver = func(channel, message []byte, by int64) int {
		relayed.Notify(channel, message)
		return sh.PubSub.Deliver(channel, message, by)
	}
	n.Begin, n.Skip, n.Coalesce = relayed.BeginEntry, relayed.Skip, sh.Coalesce
	n.QueueLimit, relayed.QueueLimit = sh.MessageQueueLimit, sh.MessageQueueLimit
	n.Lost = func(gap api.Gap) { sh.loseNotifications(causeNotifications, gap) }
}

func (sh *Shared) loseNotifications(cause string, gap api.Gap) {
	sh.disconnectSubscribers(cause, gap, false)
	sh.source.Messages.Lose(gap)
}

// loseGroup disconnects the subscribers that may have missed events of another group, whose feed was interrupted.
func (sh *Shared) loseGroup(group string) {
	notifies := sh.Machine.NotifyClasses() != 0
	sh.disconnectSubscribers(causeRelayed, func(k api.SubscriptionKind, name string) bool {
		if k == pubsub.Shard {
			return sh.ownsChannel(group, name)
		}
		return notifies && notify.MayMatch(k, name)
	}, true)
}

// disconnectSubscribers is like pubsub.Table.Drop, but also closes the connections. It never blocks.
func (sh *Shared) disconnectSubscribers(cause string, gap api.Gap, allGroups bool) {
	sh.closeSubscribers(cause, sh.PubSub.Drop(gap, allGroups))
}

func (sh *Shared) closeSubscribers(cause string, ids []int64) {
	for _, id := range ids {
		if s, ok := sh.Clients.Get(id); ok {
			s.closeForGap(cause)
		}
	}
}

// closeForGap closes the connection as if it had exceeded its output limit. It never blocks.
func (s *Session) closeForGap(cause string) {
	go func() {
		s.shared.Log.Warn("Closing client that has missed messages", "cause", cause, "client", strings.TrimSpace(s.Describe()))
		s.shared.Stats.OutputDisconnects.Add(1)
		s.nc.Close()
	}()
}

// WatchSubscriptions reports to w the subscriptions of this node's clients and of the routers that follow it, and then
// every change to them, until stop is called.
func (sh *Shared) WatchSubscriptions(w api.SubscriptionWatcher) (stop func()) {
	stopOwn, stopRelayed := sh.PubSub.Watch(w), sh.source.Messages.Watch(w)
	return func() {
		stopOwn()
		stopRelayed()
	}
}

// confirmSubscriptions waits until the nodes that send messages know of the client's new subscriptions. The session
// calls it before it writes a reply, and before it runs a command that neither subscribes nor unsubscribes. Consecutive
// subscribe commands thus share one wait.
func (s *Session) confirmSubscriptions() {
	if s.needsFeeds {
		s.shared.messages.Start(s.ctx)
	}
	s.unconfirmed, s.needsFeeds = false, false
	s.syncSubscriptions()
}

// nextChangesSubscriptions reports whether the pipeline continues with SUBSCRIBE, UNSUBSCRIBE or one of their variants.
func (s *Session) nextChangesSubscriptions() bool {
	const suffix = "subscribe"
	if s.index+1 >= len(s.frames) || len(s.frames[s.index+1].Args) == 0 {
		return false
	}
	name := s.frames[s.index+1].Args[0]
	return bytes.EqualFold(name[max(len(name)-len(suffix), 0):], []byte(suffix))
}
