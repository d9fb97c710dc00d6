package search

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

const (
	// recordOverhead is the memory of a record besides its key, with its share of the feed's slice and map.
	recordOverhead = 96
	// A feed with at most fewKeys keys is no backlog, however long they are, and never causes a rebuild.
	fewKeys = 8
)

// A journal lists the keys that have changed or expired, until all subscribers that cover them have taken them. It holds
// a name once per prefix, however many indexes have that prefix. It is safe for concurrent use.
type journal struct {
	budget func() int64 // the size at which the subscribers that lag are lost
	bytes  atomic.Int64

	mu      sync.Mutex // Apply takes it, so its holder must not wait
	feeds   prefixMap[*feed]
	seq     uint64         // of the latest record
	times   keyspace.Times // up to which expiries are recorded
	excused int64          // what the last shed could not free
}

// A feed holds the records of one prefix.
type feed struct {
	prefix  string
	records []record          // ascending
	latest  map[string]uint64 // the last record of each key; its others are obsolete
	bytes   int64

	readers  []*position
	sleepers []*position // the readers that have taken all records
	taken    uint64      // no reader is past this record
}

type record struct {
	key string
	seq uint64
}

func (r record) size() int64 { return int64(len(r.key) + recordOverhead) }

// A subscription follows some prefixes. The journal's lock guards it.
type subscription struct {
	wake      chan<- struct{} // signaled when there are records again, or it is lost; may be nil
	positions []*position     // nil once it is lost
}

// A position is a subscription's place in one feed.
type position struct {
	*subscription
	feed   *feed
	seq    uint64 // the records up to this one are taken
	asleep bool
}

// subscribe returns a subscription to the changes from now on.
func (j *journal) subscribe(prefixes []string, wake chan<- struct{}) *subscription {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := &subscription{wake: wake}
	for _, prefix := range prefixes {
		f := j.feeds.values[prefix]
		if f == nil {
			f = &feed{prefix: prefix}
			j.feeds.set(prefix, f)
		}
		p := &position{subscription: s, feed: f, seq: j.seq, asleep: wake != nil}
		if s.positions, f.readers, f.taken = append(s.positions, p), append(f.readers, p), j.seq; p.asleep {
			f.sleepers = append(f.sleepers, p)
		}
	}
	return s
}

// unsubscribe ends s, which may be nil or lost.
func (j *journal) unsubscribe(s *subscription) {
	if s != nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.lose(s)
	}
}

// take moves up to limit changed keys into a set, and returns about how many remain. If whole is set, it takes all or
// none. ok is false if s is nil, or is lost and has thus missed changes.
func (j *journal) take(s *subscription, into *keySet, limit int, whole bool) (remaining int, ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if s == nil || s.positions == nil {
		return 0, false
	}
	for _, p := range s.positions {
		remaining += len(p.feed.after(p.seq))
	}
	if remaining == 0 || whole && remaining > limit {
		return remaining, true
	}
	for _, p := range s.positions {
		f, rest := p.feed, p.feed.after(p.seq)
		n := max(min(len(rest), limit), 0)
		if n == 0 {
			continue
		}
		for _, r := range rest[:n] {
			if f.latest[r.key] == r.seq {
				into.add(r.key)
			}
		}
		p.seq, limit, remaining = rest[n-1].seq, limit-n, remaining-n
		if f.taken = max(f.taken, p.seq); n == len(rest) && !p.asleep {
			p.asleep, f.sleepers = true, append(f.sleepers, p)
		}
		j.trim(f)
	}
	return remaining, true
}

// changed records a write.
func (j *journal) changed(key []byte) {
	if faults.On(faults.StaleIndex) && rand.IntN(4) == 0 {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.record(key)
}

// loseAll reports that any key may have changed.
func (j *journal) loseAll() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, f := range j.feeds.values {
		for len(f.readers) > 0 {
			j.lose(f.readers[0].subscription)
		}
	}
}

// expire records the keys that have expired, or lost a field, since the previous view. v must be the latest state.
func (j *journal) expire(v *fsm.PinnedState) {
	j.mu.Lock()
	defer j.mu.Unlock()
	times := v.Keys.Times(v.Now)
	v.Keys.EachExpiring(j.times, times, func(key []byte) bool {
		j.record(key)
		return len(j.feeds.values) > 0
	})
	j.times = times
}

func (j *journal) record(key []byte) {
	var name string // is shared by the feeds
	j.feeds.each(key, func(f *feed) {
		if f.latest[string(key)] > f.taken { // every reader will still get to it
			return
		}
		if name == "" {
			name = string(key)
		}
		j.seq++
		j.append(f, record{name, j.seq})
	})
	if name != "" && j.bytes.Load() > j.budget()+j.excused {
		j.shed()
	}
}

func (j *journal) append(f *feed, r record) {
	if f.latest == nil {
		f.latest = make(map[string]uint64)
	}
	f.records, f.latest[r.key] = append(f.records, r), r.seq
	j.charge(f, r.size())
	if len(f.records) > 2*len(f.latest)+fewKeys {
		f.records = slices.DeleteFunc(f.records, func(r record) bool {
			obsolete := f.latest[r.key] != r.seq
			if obsolete {
				j.charge(f, -r.size())
			}
			return obsolete
		})
	}
	for _, p := range f.sleepers {
		p.asleep = false
		notify(p.wake)
	}
	clear(f.sleepers)
	f.sleepers = f.sleepers[:0]
}

func (j *journal) charge(f *feed, bytes int64) {
	f.bytes += bytes
	j.excused = min(j.excused, j.bytes.Add(bytes))
}

// after returns the records that follow seq.
func (f *feed) after(seq uint64) []record {
	return f.records[sort.Search(len(f.records), func(i int) bool { return f.records[i].seq > seq }):]
}

// trim drops the records that all readers have taken.
func (j *journal) trim(f *feed) {
	oldest := j.seq
	for _, p := range f.readers {
		if oldest = min(oldest, p.seq); len(f.records) == 0 || oldest < f.records[0].seq {
			return
		}
	}
	rest := f.after(oldest)
	if len(rest) == 0 {
		j.charge(f, -f.bytes)
		f.records, f.latest = nil, nil
		return
	}
	done := f.records[:len(f.records)-len(rest)]
	for _, r := range done {
		if j.charge(f, -r.size()); f.latest[r.key] == r.seq {
			delete(f.latest, r.key)
		}
	}
	clear(done)
	f.records = rest
}

// shed frees half of the budget. It loses the readers that lag in the largest feeds, so other tenants are not affected.
func (j *journal) shed() {
	goal := j.budget() / 2
	for _, f := range slices.SortedFunc(maps.Values(j.feeds.values), func(a, b *feed) int { return cmp.Compare(b.bytes, a.bytes) }) {
		if j.bytes.Load() <= goal || len(f.latest) <= fewKeys {
			continue
		}
		middle := f.records[len(f.records)/2].seq
		for _, p := range slices.Clone(f.readers) {
			if p.seq < middle {
				j.lose(p.subscription)
			}
		}
	}
	j.excused = max(j.bytes.Load()-goal, 0)
}

func (j *journal) lose(s *subscription) {
	for _, p := range s.positions {
		f, is := p.feed, func(other *position) bool { return other == p }
		f.readers, f.sleepers = slices.DeleteFunc(f.readers, is), slices.DeleteFunc(f.sleepers, is)
		if j.trim(f); len(f.readers) == 0 {
			j.feeds.remove(f.prefix)
		}
	}
	s.positions = nil
	notify(s.wake)
}

// notify signals a channel of capacity 1 without blocking. The channel may be nil.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
