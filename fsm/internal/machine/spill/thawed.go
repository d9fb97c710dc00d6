package spill

import (
	"cmp"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/fsm/keyspace"
)

const (
	// maxThawed is how much writes may bring back into memory between two checks. Tests lower it with Tiering.PageSize.
	maxThawed = 4 << 20
	// exhaustedTimeout is how long the writer waits for memory or disk space if it has neither.
	exhaustedTimeout = 10 * time.Second
)

// KeepUpInEntry is like KeepUp, but runs inside a log entry: the writer of s calls it after each command. If
// the spilling is far behind or the heap is full, it spills the values that the latest commands have brought
// back into memory.
func (sp *Spiller) KeepUpInEntry(s *keyspace.Space) {
	if recent, _ := s.Thawed(); recent >= int64(cmp.Or(sp.tiering.PageSize, maxThawed)) {
		sp.spillThawed(s)
	}
}

func (sp *Spiller) spillThawed(s *keyspace.Space) {
	defer s.ForgetThawed()
	excess, step := sp.excessAt(s.Bytes()-s.ColdStats().Bytes, sp.budget())
	if excess > 2*step && sp.room() > 0 && s.SpillThawed() == nil {
		return
	}
	// A committed entry cannot be refused. If the heap is full, spill even into the disk space that is reserved for the
	// log and the next snapshot.
	for deadline := time.Now().Add(exhaustedTimeout); !s.Tier().HasMemory(maxThawed); time.Sleep(retryDelay) {
		err := s.SpillThawed()
		if err == nil {
			return
		}
		if sp.failure.Store(&failure{err, time.Now()}); time.Now().After(deadline) {
			sp.tiering.Exhausted(fmt.Errorf("cannot move %d MiB to disk: %w", max(excess, maxThawed)>>20, err))
			return
		}
	}
}

// Blocked reports whether the disk takes no more values, or is about to. It is cheap.
func (sp *Spiller) Blocked() bool {
	disk, f := sp.diskSpace(), sp.failure.Load()
	return disk.low || disk.room <= 0 || f != nil && time.Since(f.at) < exhaustedTimeout
}

// Thawed returns the bytes that writes have brought back into the memory of the current Space.
func (sp *Spiller) Thawed() int64 { return sp.thawed.Load() }
