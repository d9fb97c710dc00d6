// Package topkeys finds the most accessed and the largest keys. It works under any eviction policy
// and keeps no state per key.
package topkeys

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	// SampleEvery is the sampling interval: callers pass one in so many commands to Hot.Sample.
	SampleEvery = 32
	// Count is the length of the lists that this package returns.
	Count = 20

	window     = 5 * time.Second
	maxTracked = 1024
	// maxKeyLen is where names are truncated. Hot keys that share such a prefix count as one.
	maxKeyLen = 256
)

// A Key identifies a key. Name is a quoted Go string, so it is safe to print and to encode as JSON.
type Key struct {
	DB   int    `json:"db"`
	Name string `json:"key"`
}

func quote(name string) string {
	if len(name) >= maxKeyLen {
		return strconv.Quote(name[:maxKeyLen]) + "..."
	}
	return strconv.Quote(name)
}

// A HotKey is a key and its estimated accesses per second.
type HotKey struct {
	Key
	Rate float64 `json:"per_second"`
}

// HotKeys lists the most accessed keys, hottest first.
type HotKeys struct {
	Total float64  `json:"per_second"` // accesses to all keys
	Keys  []HotKey `json:"keys"`
}

// Hot estimates access rates over the last 5 to 10 seconds from sampled commands. It uses the
// Misra-Gries summary, which underestimates a key's share of the accesses by at most 1/maxTracked.
// The zero value is ready to use, and is safe for concurrent use.
type Hot struct {
	mu                sync.Mutex
	current, previous summary // guarded by mu
}

type summary struct {
	start  time.Time
	total  int64
	counts map[rawKey]*int64
}

type rawKey struct {
	db   int
	name string
}

// Sample records a sampled access. It does not retain key. It drops the sample rather than make a client wait for another.
func (h *Hot) Sample(now time.Time, db int, key []byte) {
	key = key[:min(len(key), maxKeyLen)]
	if !h.mu.TryLock() {
		return
	}
	defer h.mu.Unlock()
	h.rotate(now)
	s := &h.current
	s.total++
	switch n := s.counts[rawKey{db, string(key)}]; {
	case n != nil:
		*n++
	case len(s.counts) < maxTracked:
		s.counts[rawKey{db, string(key)}] = new(int64(1))
	default:
		maps.DeleteFunc(s.counts, func(_ rawKey, n *int64) bool { *n--; return *n == 0 })
	}
}

// rotate starts a new window if the current one has ended.
func (h *Hot) rotate(now time.Time) {
	switch age := now.Sub(h.current.start); {
	case age >= 2*window:
		h.previous, h.current = summary{start: now}, summary{start: now, counts: map[rawKey]*int64{}}
	case age >= window:
		h.previous, h.current = h.current, summary{start: h.current.start.Add(window), counts: map[rawKey]*int64{}}
	}
}

// Top returns the most accessed keys.
func (h *Hot) Top(now time.Time) HotKeys {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rotate(now)
	scale := SampleEvery / max(now.Sub(h.previous.start), time.Second).Seconds()
	var lists []HotKeys
	for _, s := range []summary{h.previous, h.current} {
		list := HotKeys{Total: scale * float64(s.total)}
		for k, n := range s.counts {
			if *n > 1 { // a single sample is noise
				list.Keys = append(list.Keys, HotKey{Key{k.db, quote(k.name)}, scale * float64(*n)})
			}
		}
		lists = append(lists, list)
	}
	return Merge(lists)
}

// Merge adds up several lists, such as those of all nodes.
func Merge(lists []HotKeys) HotKeys {
	sum, rates := HotKeys{Keys: []HotKey{}}, map[Key]float64{}
	for _, list := range lists {
		sum.Total += list.Total
		for _, k := range list.Keys {
			rates[k.Key] += k.Rate
		}
	}
	for k, rate := range rates {
		sum.Keys = append(sum.Keys, HotKey{k, rate})
	}
	slices.SortFunc(sum.Keys, func(a, b HotKey) int {
		return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Name, b.Name), cmp.Compare(a.DB, b.DB))
	})
	sum.Keys = sum.Keys[:min(len(sum.Keys), Count)]
	return sum
}
