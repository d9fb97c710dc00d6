package topkeys

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

const (
	// keysPerStep bounds how long a scan can delay a writer: tens of microseconds.
	keysPerStep = 512
	// A scan works for burst at a time, and then sleeps so that it uses a fifth of a core.
	burst, pause = 2 * time.Millisecond, 8 * time.Millisecond
	// A result is reused for minAge, or for as long as the scan took if that is longer.
	minAge = 5 * time.Second
)

// A LargeKey is a key and its size, as MEMORY USAGE reports it.
type LargeKey struct {
	Key
	Type  string `json:"type"`
	Bytes int64  `json:"bytes"`
}

// LargeKeys lists the largest keys, largest first.
type LargeKeys struct {
	Keys    []LargeKey `json:"keys"`
	Scanned int64      `json:"scanned"`
	// Finished is zero if the first scan is still running. Keys then covers the part scanned so far.
	Finished time.Time `json:"finished,omitzero"`
}

// Large scans the local keyspace for the largest keys, on demand. It is safe for concurrent use.
type Large struct {
	Machine *fsm.Machine

	mu      sync.Mutex
	result  LargeKeys     // guarded by mu
	expires time.Time     // guarded by mu
	done    chan struct{} // guarded by mu; nil unless a scan is running
}

// Top returns the largest keys. If the last result is old, it starts a scan and waits for it until
// ctx is done; the scan then continues in the background.
func (l *Large) Top(ctx context.Context) LargeKeys {
	l.mu.Lock()
	if l.done == nil && time.Now().After(l.expires) {
		l.done = make(chan struct{})
		go l.scan()
	}
	done := l.done
	l.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	result := l.result
	result.Keys = append([]LargeKey{}, result.Keys...)
	return result
}

func (l *Large) scan() {
	var found LargeKeys
	start := time.Now()
	resumed := start
	for _, db := range l.Machine.UsedDatabases() {
		for cursor, more := uint64(0), true; more; more = cursor != 0 {
			l.Machine.WithCandidates(func(c *evict.Candidates) {
				cursor = c.Scan(db, cursor, keysPerStep, func(e keyspace.Entry) { found.add(db, e, l.Machine.Types().Storage()) })
			})
			if time.Since(resumed) >= burst {
				l.publishPartial(found)
				time.Sleep(pause)
				resumed = time.Now()
			}
		}
	}
	found.Finished = time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.result, l.expires = found, found.Finished.Add(max(minAge, time.Since(start)))
	close(l.done)
	l.done = nil
}

// publishPartial shows the progress of the first scan. A complete older result is more useful.
func (l *Large) publishPartial(found LargeKeys) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.result.Finished.IsZero() {
		l.result = LargeKeys{Keys: slices.Clone(found.Keys), Scanned: found.Scanned}
	}
}

func (k *LargeKeys) add(db int, e keyspace.Entry, types *keyspace.Types) {
	k.Scanned++
	size := int64(e.Size())
	if len(k.Keys) == Count && size <= k.Keys[Count-1].Bytes {
		return
	}
	i, _ := slices.BinarySearchFunc(k.Keys, size, func(k LargeKey, size int64) int { return cmp.Compare(size, k.Bytes) })
	name := e.Key()[:min(len(e.Key()), maxKeyLen)]
	k.Keys = slices.Insert(k.Keys, i, LargeKey{Key{db, quote(string(name))}, types.Name(e.Type()), size})
	k.Keys = k.Keys[:min(len(k.Keys), Count)]
}
