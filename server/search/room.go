package search

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// This file shares the node's memory among the indexes. An index that is being built or has failed reports the rest of
// its size as pending, so that the node keeps that much free.

const (
	// The total size is saved when it has changed by minSizeDrift and by 1/sizeDriftDivisor, at most every sizeInterval.
	minSizeDrift, sizeDriftDivisor = 1 << 20, 50
	sizeInterval                   = 250 * time.Millisecond
)

// A share is the memory of one index, in bytes.
type share struct {
	used atomic.Int64 // its part of Engine.bytes
	// fitted is its size when it was last complete and the node was not full, or before a rebuild.
	fitted   atomic.Int64
	forecast forecast
}

// footprint returns the memory that the index uses, and what must be kept free besides.
func (x *indexer) footprint() (used, pending int64) {
	size, _ := x.e.forecaster.predict(&x.memory.forecast)
	return x.memory.toward(size)
}

// toward is footprint for an index that will have the given size.
func (s *share) toward(size int64) (used, pending int64) {
	used = s.used.Load()
	return used, max(s.fitted.Load()-used, size-used, 0)
}

// excess returns by how much the index has outgrown the size at which it fitted.
func (s *share) excess() int64 { return s.used.Load() - s.fitted.Load() }

// savedSize carries the total size of the indexes across a restart.
type savedSize struct {
	restored atomic.Int64 // from the file, until the indexes are built again
	replayed atomic.Bool  // the forecasts know which writes restored does not include
	planned  atomic.Int64 // the size at which the indexes were last expected to catch up
	seen     atomic.Int64 // the total of the last save
	saving   sync.Mutex
}

// Memory returns the memory of search, and what the node must keep free for the keys that await indexing.
func (e *Engine) Memory() (used, pending int64) {
	used, pending = e.indexMemory()
	e.size.planned.Store(used + pending)
	e.noteSize() // a backlog grows without any work of the indexes
	return used + e.journal.bytes.Load() + e.walker.bytes.Load(), pending
}

// indexMemory is Memory without the names of the keys that await indexing.
func (e *Engine) indexMemory() (used, pending int64) {
	restored := e.size.restored.Load()
	growing := restored > 0 && e.size.replayed.Load()
	for _, x := range e.table.Load().byName {
		size, sinceStart := e.forecaster.predict(&x.memory.forecast)
		u, p := x.memory.toward(size)
		if used, pending = used+u, pending+p; growing {
			restored += sinceStart
		}
	}
	return used, max(pending, restored-used)
}

// Bytes returns the memory that all indexes take.
func (e *Engine) Bytes() int64 { return e.bytes.Load() }

// room returns the memory that the data and the indexes leave.
func (e *Engine) room() int64 { return e.MemoryLimit() - e.Bytes() }

// unreservedRoom is room without what the indexes are expected to grow by.
func (e *Engine) unreservedRoom() int64 {
	used, pending := e.indexMemory()
	return e.MemoryLimit() - used - pending
}

// journalBudget is an eighth of the room, but more if that is little, because exceeding it costs a rebuild.
func (e *Engine) journalBudget() int64 {
	room := e.room()
	return max(min(room/8, 256<<20), min(room/2, 16<<20), 1<<20)
}

// documentBudget returns the memory that one document of x may take while it is indexed.
func (x *indexer) documentBudget() int64 {
	_, own := x.footprint()
	room := x.e.unreservedRoom() + max(own, x.e.size.restored.Load()-x.e.Bytes())
	return maxDocumentBytes(min(room, x.e.room()) - x.e.cursors.table.Bytes())
}

// account records the size of the index, and frees memory if its growth takes search over the limit. The caller holds
// the gate.
func (x *indexer) account(bytes int64) {
	e, growth := x.e, bytes-x.memory.used.Swap(bytes)
	total := e.bytes.Add(growth)
	if growth > 0 && total+e.cursors.table.Bytes() > e.MemoryLimit() {
		e.shed()
	}
	if x.unusable() != nil { // another goroutine may have discarded the index before the Swap
		x.discard()
	}
	e.noteSize()
}

// settle ends the reservations of an index that has caught up, and records the size at which the index fits. The caller
// holds the gate.
func (x *indexer) settle() {
	used := x.memory.used.Load()
	if x.unusable() != nil || x.building && (x.stale.walking() || x.stale.len() > maxUnderView) {
		return
	}
	if x.building {
		x.building, x.backoff = false, 0
	}
	if x.stale.empty() {
		x.e.forecaster.catchUp(&x.memory.forecast, used)
	}
	if used < x.memory.fitted.Load() || x.e.Bytes() <= x.e.Capacity() {
		x.memory.fitted.Store(used)
	}
}

// discard releases the index's memory.
func (x *indexer) discard() {
	x.build.Store(nil)
	x.documents.Store(0)
	x.e.bytes.Add(-x.memory.used.Swap(0))
}

// shed brings search back within its limit. It closes the cursors, and then fails the indexes that have grown the most
// since they last fitted.
func (e *Engine) shed() {
	e.shedding.Lock()
	defer e.shedding.Unlock()
	if e.room() < e.cursors.table.Bytes() {
		e.cursors.table.Clear()
	}
	for {
		var victim *indexer
		var total int64 // e.Bytes would still count a failed index that is finishing its last batch of keys
		for _, x := range e.table.Load().byName {
			used := x.memory.used.Load()
			if x.unusable() != nil || used == 0 {
				continue
			}
			if total += used; victim == nil || x.memory.excess() > victim.memory.excess() {
				victim = x
			}
		}
		if victim == nil || total <= e.MemoryLimit() {
			return
		}
		bytes, pending := victim.footprint()
		victim.fail("it does not fit in memory", bytes+max(bytes/4, pending), "bytes", bytes, "limit", e.MemoryLimit())
	}
}

// reserveSavedSize reserves the size that the indexes had before the restart, until they have caught up with the cluster.
func (e *Engine) reserveSavedSize() {
	var bytes int64
	err := e.files.read(e.files.sizePath(), func(r io.Reader) error {
		_, err := fmt.Fscan(r, &bytes)
		return err
	})
	if err != nil { // there is no file unless the indexes were large
		return
	}
	e.size.restored.Store(bytes)
	e.Go(func() {
		if !e.awaitReplay(e.Stopping) {
			return
		}
		for _, x := range e.current().byName {
			e.forecaster.markStart(&x.memory.forecast)
		}
		if e.size.replayed.Store(true); e.awaitIndexes(e.Stopping) {
			e.size.restored.Store(0)
			e.size.saving.Lock()
			e.saveSize()
		}
	})
}

// awaitIndexes waits until every index has been current or has failed, and reports whether that happened before ctx ended.
func (e *Engine) awaitIndexes(ctx context.Context) bool {
	for _, def := range e.current().catalog.List() {
		for x := e.current().byName[def.Name]; x != nil; x = e.current().byName[def.Name] {
			l, err := e.acquire(ctx, x)
			if err == nil {
				l.release()
			}
			if !errors.Is(err, errOutdated) || ctx.Err() != nil {
				break
			}
		}
	}
	return ctx.Err() == nil
}

// noteSize saves the total size in the background if it has changed much.
func (e *Engine) noteSize() {
	if e.Dir != "" && e.sizeDrifted() && e.size.saving.TryLock() && !e.Go(e.saveSize) {
		e.size.saving.Unlock()
	}
}

func (e *Engine) sizeDrifted() bool {
	seen := e.size.seen.Load()
	drift := max(e.Bytes(), e.size.planned.Load()) - seen
	return max(drift, -drift) > max(minSizeDrift, seen/sizeDriftDivisor)
}

// saveSize saves the total size until it is steady, and then unlocks size.saving.
func (e *Engine) saveSize() {
	for again := true; again; again = e.sizeDrifted() {
		used, pending := e.indexMemory()
		e.size.planned.Store(used + pending)
		e.size.seen.Store(used + pending)
		e.files.saveSize(used + pending)
		sleep.For(e.Stopping, sizeInterval)
	}
	e.size.saving.Unlock()
	e.noteSize()
}
