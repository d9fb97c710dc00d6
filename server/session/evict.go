package session

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/settings"
)

// This file implements maxmemory-clients.
//
// Redis runs a command as soon as it has arrived, whereas a session holds a whole pipeline until
// the log has committed it. That memory is not the client's fault, so input and replies count only
// if they stay from one check to the next, and the session is not waiting for the server. Replies
// that are queued for a client that has stopped reading always count.

const (
	// evictionInterval is the time between checks while maxmemory-clients is set.
	evictionInterval = 100 * time.Millisecond
	// subscriptionOverhead estimates the bytes of a subscription or tracking prefix.
	subscriptionOverhead = 64
)

// clientUsage is what a check knows about a client.
type clientUsage struct {
	lastActive int64
	transient  int // bytes of input and replies
}

// ClientMemory returns the size of the buffers of all clients, including those that a router has sent here.
func (sh *Shared) ClientMemory() int {
	return sh.Census.Totals().Memory + sh.routedCensus.Totals().Memory
}

// LimitClients enforces maxmemory-clients until it is set to 0. Call it after every change.
func (sh *Shared) LimitClients() {
	enabled := func() bool { return *sh.Settings.MaxClientMemory.Load() != "0" && sh.Stopping.Err() == nil }
	if !enabled() || sh.limitingClients.Swap(true) {
		return
	}
	go func() {
		for usage := map[*Session]clientUsage(nil); enabled(); {
			usage = sh.evictClients(usage)
			select {
			case <-time.After(evictionInterval):
			case <-sh.Stopping.Done():
			}
		}
		sh.limitingClients.Store(false)
		sh.LimitClients() // it may have been set again
	}()
}

// evictClients disconnects the largest clients until the total is below the limit. As in Redis,
// NO-EVICT clients count toward the total, and replicas do not. last is the result of the previous call.
func (sh *Shared) evictClients(last map[*Session]clientUsage) map[*Session]clientUsage {
	limit := sh.Settings.ClientMemoryLimit()
	if limit == 0 {
		return nil
	}
	var total int64
	var candidates []holder
	usage := make(map[*Session]clientUsage, len(last))
	for _, c := range append(sh.Clients.All(), sh.Routed.All()...) {
		if c.evicted.Load() {
			c.disconnect() // again, if it was served while it was blocked
		}
		if c.evicted.Load() || c.IsReplica() {
			continue
		}
		bytes, u := c.measure(last[c])
		if u.transient > 0 {
			usage[c] = u
		}
		if total += bytes; bytes > 0 && !c.NoEvict.Load() {
			candidates = append(candidates, holder{client: c, bytes: bytes})
		}
	}
	if total < limit {
		return usage
	}
	slices.SortFunc(candidates, func(a, b holder) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, h := range candidates {
		if total < limit {
			break
		}
		total -= h.bytes // a client that is spared now is checked again
		h.client.disconnect()
	}
	return usage
}

// measure returns the bytes that count toward maxmemory-clients. It is safe for concurrent use.
func (s *Session) measure(last clientUsage) (bytes int64, now clientUsage) {
	b := s.Buffers()
	tracking, _ := s.shared.Tracking.Info(s.ID())
	subscriptions := s.Subscriptions(pubsub.Channel) + s.Subscriptions(pubsub.Pattern) + s.Subscriptions(pubsub.Shard) + len(tracking.Prefixes)
	unread := min(s.out.Unread(), b.Replies)
	n := b.Multi + s.fieldsets.memory.Bytes() + b.Messages + unread + subscriptionOverhead*subscriptions
	awaitsServer := s.batch.AwaitsLog() || b.Commands > 0 && b.Replies == 0 && !s.Blocked()
	if now.lastActive = s.LastActive.Load(); !awaitsServer {
		now.transient = b.Query + b.Commands + b.Replies - unread
	}
	if now.lastActive == last.lastActive {
		n += min(now.transient, last.transient)
	}
	return int64(n), now
}

// disconnect evicts the client, unless it is about to get the outcome of a write. Unlike Kill, it
// does not cancel the session, so a transaction that is running completes, including its session
// commands. It is safe for concurrent use.
func (s *Session) disconnect() {
	switch wait := s.waiter.Current(); {
	case s.batch.AwaitsLog():
	case wait != nil && wait.Decl != nil: // closing now could lose an element that is being served
		s.recordEviction()
		wait.End(block.Aborted)
	default:
		s.recordEviction()
		s.shared.PubSub.Leave(&s.subscriber)
		go s.nc.Close() // closing a TLS connection may block
	}
}

// evictIfTooLarge evicts the client if one of its commands or transactions, of the given size, alone
// reaches maxmemory-clients. Earlier commands are still answered.
func (s *Session) evictIfTooLarge(bytes int) bool {
	return bytes >= settings.MinClientMemoryLimit && s.evictAbove(int64(bytes))
}

func (s *Session) evictAbove(bytes int64) bool {
	if limit := s.shared.Settings.ClientMemoryLimit(); limit == 0 || bytes < limit || s.nc == nil || s.NoEvict.Load() {
		return false
	}
	s.recordEviction()
	s.endTransaction()
	s.closing = true
	return true
}

func (s *Session) recordEviction() {
	if !s.evicted.Swap(true) {
		s.shared.Stats.EvictedClients.Add(1)
		s.shared.Log.Info("Evicting client", "client", strings.TrimSpace(s.Describe()))
	}
}
