package eviction

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// writeClock tells when a key was last written, from its version. Versions come from one counter,
// so a few thousand samples of that counter cover all keys, and a write costs nothing. Every replica
// applies every write, so the result is the same on all nodes that were running at the time.
type writeClock struct {
	mu      sync.Mutex
	samples []writeSample // guarded by mu; ascending
}

// A writeSample covers the versions above the previous sample's, which were written between from
// and to.
type writeSample struct {
	version  uint64
	from, to time.Duration
}

const (
	// A sample spans at most minSampleSpan or 1/sampleAgeDivisor of its age, whichever is longer.
	// That takes under 8,000 samples for ten years.
	minSampleSpan    = 50 * time.Millisecond
	sampleAgeDivisor = 200
	// mergeInterval is the number of samples added between merges.
	mergeInterval = 1024
)

// observe records the version counter after a log entry.
func (c *writeClock) observe(version uint64, now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.samples); n > 0 {
		switch last := &c.samples[n-1]; {
		case version == last.version:
			return
		case version < last.version: // the keyspace was replaced
			c.samples = c.samples[:0]
		case now-last.from < minSampleSpan:
			last.version, last.to = version, now
			return
		}
	}
	if len(c.samples) == cap(c.samples) {
		c.merge(now)
		c.samples = append(make([]writeSample, 0, len(c.samples)+mergeInterval), c.samples...)
	}
	c.samples = append(c.samples, writeSample{version, now, now})
}

// merge joins neighboring samples that have become old enough.
func (c *writeClock) merge(now time.Duration) {
	kept := c.samples[:0]
	for _, s := range c.samples {
		if n := len(kept); n > 0 && s.to-kept[n-1].from <= (now-s.to)/sampleAgeDivisor {
			kept[n-1].version, kept[n-1].to = s.version, s.to
		} else {
			kept = append(kept, s)
		}
	}
	c.samples = kept
}

// age returns a lower bound on the time since a version was written.
func (c *writeClock) age(version uint64, now time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, _ := slices.BinarySearchFunc(c.samples, version, func(s writeSample, v uint64) int { return cmp.Compare(s.version, v) })
	if i == len(c.samples) { // written by the entry that is being applied
		return 0
	}
	return max(0, now-c.samples[i].to)
}

// versionsSince returns the number of versions that were issued after the given version.
func (c *writeClock) versionsSince(version uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.samples); n > 0 && c.samples[n-1].version > version {
		return c.samples[n-1].version - version
	}
	return 0
}
