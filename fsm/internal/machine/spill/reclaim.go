package spill

import (
	"context"
	"runtime"
	"time"

	"github.com/raftkv/raftkv/fsm/keyspace"
)

const (
	// Reclaim runs at most every minReclaimPause, and takes at most 1/reclaimPauseFactor of the time.
	minReclaimPause    = time.Second
	reclaimPauseFactor = 50
	// It forces a collection if the keys no longer have 1/droppedDivisor of the pages.
	droppedDivisor = 4
)

// Reclaim finds the pages that nothing refers to any longer, so that Step can reuse their disk space. Only the garbage
// collector knows them, and deleting a long value allocates too little to start it.
func (sp *Spiller) Reclaim() {
	tier := sp.tier.Load()
	if tier == nil {
		return
	}
	stored := tier.SweepPages()
	if stored == 0 {
		return
	}
	var used int64
	sp.keys.Read(func(s *keyspace.Space) { used = s.PagedBytes() })
	if stored-used > stored/droppedDivisor {
		runtime.GC()
		tier.SweepPages()
	}
}

func (sp *Spiller) reclaimUntil(ctx context.Context) {
	for pause := minReclaimPause; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		start := time.Now()
		sp.Reclaim()
		pause = max(minReclaimPause, reclaimPauseFactor*time.Since(start))
	}
}
