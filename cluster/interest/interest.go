// Package interest records which channels a remote node subscribes to, and how much of the queue to that
// node each subscription occupies. A sender uses it to skip the messages that the node does not need, and
// to slow down or drop only the subscriptions that fill the queue. The package does not know how messages
// are sent.
package interest

import (
	"bytes"
	"iter"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/glob"
)

// MinLimit is the smallest result of Limit.
const MinLimit = 64 << 20

// Limit returns the size of a queue in bytes, which its subscriptions share; see Exceeds. clientLimit is the hard limit
// for one subscriber's output, or 0 for none. The result is twice clientLimit, so that a single busy subscription can
// queue clientLimit bytes. It is capped at memory, but is never below MinLimit.
func Limit(clientLimit, memory int64) int {
	if clientLimit > 0 && clientLimit < memory/2 {
		memory = 2 * clientLimit
	}
	return int(max(memory, MinLimit))
}

// MarkerPrefix starts the shard channels on which routers mark the move of a feed. Every node needs those messages.
const MarkerPrefix = "raftkv-handover-"

// IsMarker reports whether a message marks the move of a feed.
func IsMarker(m *api.Message) bool {
	return m.Shard && bytes.HasPrefix(m.Channel, []byte(MarkerPrefix))
}

// Exceeds reports whether a subscription that occupies own of the queued bytes has used up its share of limit. A
// subscription may occupy as much as is still free. A single busy subscription therefore gets half of limit, and leaves
// the rest to the others. Each subscription may always use limit/256, until the queue holds four times the limit.
func Exceeds(own, queued, limit int) bool {
	return min(own, queued) > max(limit-queued, limit/256) || queued > 4*limit
}

// A Topic identifies a channel or pattern.
type Topic struct {
	Kind api.SubscriptionKind
	Name string
}

// An Entry is a topic that has subscribers.
type Entry struct {
	Topic
	Clients int
	// Lost is set once a message for this topic has been dropped. The node is told to disconnect the subscribers, so
	// they need no more messages. The node's next report of the topic clears Lost.
	Lost bool

	queued int // bytes of the queued messages that match the topic
}

// A Set holds the subscriptions of one node. The zero value is empty. It is not safe for concurrent use.
type Set struct {
	entries [api.NumSubscriptionKinds]map[string]*Entry
	matched []*Entry // reused by Match
	charges []charge // the queued messages, oldest first
	charged int      // sum of their sizes
}

// A charge accounts for a run of consecutive messages in the queue. A new charge starts once size reaches minCharged.
type charge struct {
	size  int
	bytes map[*Entry]int // for each entry, the size of the messages that match it
}

// Put records the number of subscribers of a topic, which may be 0.
func (s *Set) Put(t Topic, clients int) {
	names := &s.entries[t.Kind]
	switch e := (*names)[t.Name]; {
	case clients == 0:
		if delete(*names, t.Name); len(*names) == 0 {
			*names = nil
		}
	case e != nil:
		e.Clients, e.Lost = clients, false
	case *names == nil:
		*names = map[string]*Entry{t.Name: {Topic: t, Clients: clients}}
	default:
		(*names)[t.Name] = &Entry{Topic: t, Clients: clients}
	}
}

// Has reports whether a topic has subscribers.
func (s *Set) Has(t Topic) bool { return s.entries[t.Kind][t.Name] != nil }

// Clients returns the number of subscribers of a topic.
func (s *Set) Clients(k api.SubscriptionKind, name []byte) int {
	if e := s.entries[k][string(name)]; e != nil {
		return e.Clients
	}
	return 0
}

// EachPattern calls visit with each pattern and its number of subscribers.
func (s *Set) EachPattern(visit func(pattern string, clients int)) {
	for pattern, e := range s.entries[api.PatternSubscription] {
		visit(pattern, e.Clients)
	}
}

// IsEmpty reports whether no topic has subscribers.
func (s *Set) IsEmpty() bool {
	for _, names := range s.entries {
		if len(names) > 0 {
			return false
		}
	}
	return true
}

// All yields the entries in no order.
func (s *Set) All() iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for _, names := range s.entries {
			for _, e := range names {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// Match returns the entries that match m. The result is valid until the next call.
func (s *Set) Match(m *api.Message) []*Entry {
	s.matched = s.matched[:0]
	if m.Shard {
		s.matchName(api.ShardSubscription, m.Channel)
		s.matchName(api.RelayedSubscription, m.Channel)
		s.matchName(api.RelayedAllSubscription, nil)
		return s.matched
	}
	s.matchName(api.ChannelSubscription, m.Channel)
	for pattern, e := range s.entries[api.PatternSubscription] {
		if glob.Match(pattern, m.Channel) {
			s.matched = append(s.matched, e)
		}
	}
	return s.matched
}

func (s *Set) matchName(k api.SubscriptionKind, name []byte) {
	if e := s.entries[k][string(name)]; e != nil {
		s.matched = append(s.matched, e)
	}
}

// minCharged is the queue size below which messages are not charged, so that a short queue costs nothing.
const minCharged = 64 << 10

// Charge records that a message of the given size, which matches entries, is added to a queue of queued bytes.
func (s *Set) Charge(entries []*Entry, size, queued int) {
	if s.release(queued); queued+size < minCharged {
		return
	}
	if n := len(s.charges); n == 0 || s.charges[n-1].size >= minCharged {
		s.charges = append(s.charges, charge{bytes: make(map[*Entry]int)})
	}
	last := &s.charges[len(s.charges)-1]
	last.size += size
	s.charged += size
	for _, e := range entries {
		last.bytes[e] += size
		e.queued += size
	}
}

// Exceeds is like the function of that name, for an entry of s.
func (s *Set) Exceeds(e *Entry, queued, limit int) bool {
	s.release(queued)
	return Exceeds(e.queued, queued, limit)
}

// release removes the charges of the messages that have left a queue that now holds queued bytes.
func (s *Set) release(queued int) {
	for len(s.charges) > 0 && s.charged-s.charges[0].size >= queued {
		for e, n := range s.charges[0].bytes {
			e.queued -= n
		}
		s.charged -= s.charges[0].size
		s.charges[0], s.charges = charge{}, s.charges[1:]
	}
}

// Admit decides whether a message that matches entries is added to a queue of queued bytes. It marks the entries
// that have used up their share of limit as lost, and returns their topics. The caller must report those to the
// node, before the message.
func (s *Set) Admit(entries []*Entry, queued, limit int) (send bool, lost []Topic) {
	for _, e := range entries {
		if !e.Lost && s.Exceeds(e, queued, limit) {
			e.Lost, lost = true, append(lost, e.Topic)
		}
		send = send || !e.Lost
	}
	return send, lost
}

// GapOf returns the Gap that covers exactly the given topics.
func GapOf(topics map[Topic]bool) api.Gap {
	return func(k api.SubscriptionKind, name string) bool { return topics[Topic{k, name}] }
}
