package broadcast

import (
	"slices"
	"sort"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/fsm/glob"
)

// maxMatchSteps limits the pattern matching for one log entry, which delays all writes. A step takes a few nanoseconds.
const maxMatchSteps = 8 << 20

// CountReceivers returns, for each name, the number of subscriptions on all nodes that match it as a channel, and as a
// shard channel. New subscriptions are not confirmed until done is closed. The subscribers of a follower that has not
// yet joined a new leader are not counted. Counting too few is safer, because an application may wait for an answer
// from each receiver, and would wait forever for one that does not exist.
//
// Patterns are matched against the names in order, until maxMatchSteps are used up. After that, if a pattern might
// match a name, the count is the number of the channel's own subscribers, but at least 1.
func (h *Hub) CountReceivers(names [][]byte, done <-chan struct{}) (channel, shard []int) {
	h.audience.claim(done) // first, so that a subscription is either counted or waits
	channel, shard = make([]int, len(names)), make([]int, len(names))
	patterns := newPatternCounter(names)
	if h.Subscriptions != nil {
		for i, name := range names {
			channel[i], shard[i] = h.Subscriptions(false, name), h.Subscriptions(true, name)
		}
		h.EachPattern(patterns.add)
	}
	h.eachFollower(func(topics *interest.Set) {
		for i, name := range names {
			channel[i] += topics.Clients(api.ChannelSubscription, name)
			shard[i] += topics.Clients(api.ShardSubscription, name)
		}
		topics.EachPattern(patterns.add)
	})
	patterns.seal()
	for i, name := range names {
		if n, ok := patterns.count(string(name)); ok {
			channel[i] += n
		} else {
			channel[i] = max(channel[i], 1)
		}
	}
	return channel, shard
}

// eachFollower calls visit, with h.mu held, with the subscriptions of each node of this group that gets messages.
func (h *Hub) eachFollower(visit func(*interest.Set)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lead == nil {
		return
	}
	for feed, f := range h.lead.feeds {
		if f.listens && !isForeign(feed) {
			visit(&f.topics)
		}
	}
}

// A patternCounter counts the pattern subscriptions that match each of a fixed set of names. Most patterns start with
// plain text, so it finds their few candidates by binary search.
type patternCounter struct {
	names    []string // sorted
	patterns []pattern
	// reach[i] is the largest pattern.to among the patterns whose range starts at names[i]. After seal, it also covers
	// the ranges that start earlier.
	reach []int
	steps int // what is left of maxMatchSteps
}

type pattern struct {
	text     string
	clients  int
	from, to int    // the range of names that have the pattern's prefix
	infix    string // occurs in every name that matches
}

func newPatternCounter(names [][]byte) *patternCounter {
	c := &patternCounter{names: make([]string, len(names)), reach: make([]int, len(names)), steps: maxMatchSteps}
	for i, name := range names {
		c.names[i] = string(name)
	}
	slices.Sort(c.names)
	return c
}

// add records a pattern and its number of subscribers.
func (c *patternCounter) add(text string, clients int) {
	prefix := plainPrefix(text)
	from, _ := slices.BinarySearch(c.names, prefix)
	to := from + sort.Search(len(c.names)-from, func(i int) bool { return !strings.HasPrefix(c.names[from+i], prefix) })
	if from == to || clients == 0 {
		return
	}
	infix := plainPrefix(strings.TrimLeft(text[len(prefix):], "*?"))
	c.patterns = append(c.patterns, pattern{text, clients, from, to, infix})
	c.reach[from] = max(c.reach[from], to)
}

// seal must be called between the last add and the first count.
func (c *patternCounter) seal() {
	for i := 1; i < len(c.reach); i++ {
		c.reach[i] = max(c.reach[i], c.reach[i-1])
	}
}

// count returns the number of subscribers of the patterns that match name, which must be in c.names. ok is false if the
// steps have run out.
func (c *patternCounter) count(name string) (clients int, ok bool) {
	at, _ := slices.BinarySearch(c.names, name)
	if c.reach[at] <= at {
		return 0, true
	}
	for i := range c.patterns {
		if c.steps--; c.steps < 0 {
			return 0, false
		}
		p := &c.patterns[i]
		if at < p.from || at >= p.to {
			continue
		}
		if c.steps -= 2 + len(name)/16; !strings.Contains(name, p.infix) {
			continue
		}
		matches, examined := glob.MatchWithin(p.text, name, c.steps)
		if c.steps -= examined; matches {
			clients += p.clients
		}
	}
	return clients, c.steps >= 0
}

// plainPrefix returns the start of a pattern, up to its first special character.
func plainPrefix(pattern string) string {
	const maxLen = 63 // strings.Contains is fastest up to this length
	pattern = pattern[:min(len(pattern), maxLen)]
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		return pattern[:i]
	}
	return pattern
}
