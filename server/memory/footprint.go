package memory

import (
	"sync"
	"sync/atomic"
	"time"
)

// A Sample is an estimate of the memory that the replicated state takes, in bytes.
type Sample struct {
	Data int64 // size of the keyspace, as maxmemory counts it
	// Footprint is the keyspace's real memory, as if copies shared nothing.
	Footprint int64
	Objects   int64 // number of collections and long strings
	Scripts   int64
	Keys      int64
}

// growthCost returns the memory that a further byte of data is expected to take. The more of the
// given memory the sample fills, the more it says about the data to come.
func (s *Sample) growthCost(memory int64) float64 {
	return 1 + max(s.ratio()-1, 0)*min(float64(s.Footprint)/float64(max(memory, 1)), 1)
}

func (s *Sample) ratio() float64 { return float64(max(s.Footprint, 1)) / float64(max(s.Data, 1)) }

// footprintAt extrapolates the footprint to another size of the keyspace, on a node with the given memory.
func (s *Sample) footprintAt(data, memory int64) int64 {
	if data < s.Data {
		return int64(float64(data) * s.ratio())
	}
	return s.Footprint + int64(float64(data-s.Data)*s.growthCost(memory))
}

// dataWithin returns the size of the keyspace whose footprint would fill the given memory.
func (s *Sample) dataWithin(memory int64) int64 {
	if memory < s.Footprint {
		return int64(float64(memory) / s.ratio())
	}
	return s.Data + int64(float64(memory-s.Footprint)/s.growthCost(memory))
}

// sampleInterval is how often a keyspace of steady size is sampled.
const sampleInterval = 2 * time.Second

// A sampler keeps the latest Sample. It is safe for concurrent use.
type sampler struct {
	take   func() Sample
	drift  atomic.Int64 // the change in size that outdates a sample
	latest atomic.Pointer[Sample]

	mu      sync.Mutex // serializes updates
	takenAt time.Time  // guarded by mu; time of the last background update
}

func (s *sampler) outdated(data int64) bool {
	change := data - s.latest.Load().Data
	return max(change, -change) > s.drift.Load()
}

func (s *sampler) update() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.updateLocked()
}

// updateInBackground starts an update if one is due. It does not wait, because sampling blocks during
// a long entry, which is when memory most needs watching.
func (s *sampler) updateInBackground(data int64, now time.Time) {
	if !s.mu.TryLock() {
		return
	}
	if !s.outdated(data) && (data < s.drift.Load() || now.Sub(s.takenAt) < sampleInterval) {
		s.mu.Unlock()
		return
	}
	s.takenAt = now
	go func() {
		defer s.mu.Unlock()
		s.updateLocked()
	}()
}

// updateLocked takes a sample. It damps differences that may be sampling noise, which would make a
// cache evict in bursts.
func (s *sampler) updateLocked() {
	const noiseDivisor, damping = 50, 4
	last, next := s.latest.Load(), s.take()
	expected := int64(float64(next.Data) * last.ratio())
	if d := next.Footprint - expected; max(d, -d) < expected/noiseDivisor {
		next.Footprint = expected + d/damping
		next.Objects = last.Objects + (next.Objects-last.Objects)/damping
	}
	s.latest.Store(&next)
}
