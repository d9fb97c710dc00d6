package search

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

const (
	// linkRound is how long vectors are linked before the linker checks for other work.
	linkRound = time.Second
	// vectorsPerLinker is the backlog that justifies another goroutine.
	vectorsPerLinker = 64
	// Changed graphs are saved every minSaveInterval, but saving takes at most 1/savePauseFactor of the time.
	minSaveInterval = time.Minute
	savePauseFactor = 50
)

// A linker maintains the vector graphs of one indexer. It loads and saves them, and links new vectors, which queries
// find by scanning until then.
type linker struct {
	*indexer
	persistent bool   // the graphs are worth a file
	current    *build // its graphs are loaded; may be nil
	changed    bool   // current differs from the file
	nextSave   time.Time
}

func hasVectors(def *schema.Definition) bool {
	return slices.ContainsFunc(def.Fields, func(f schema.Field) bool { return f.Type == schema.Vector })
}

func hasGraphs(def *schema.Definition) bool {
	return slices.ContainsFunc(def.Fields, func(f schema.Field) bool { return f.Type == schema.Vector && f.Vector.Algorithm.HasGraph() })
}

// maintainGraphs runs a linker until ctx is done.
func (x *indexer) maintainGraphs(ctx context.Context) {
	l := linker{indexer: x, persistent: hasGraphs(x.def) && x.e.Dir != "", nextSave: time.Now().Add(minSaveInterval)}
	defer l.save()
	if l.persistent && x.e.files.exists(x.def.Name) {
		x.e.awaitReplay(ctx) // the file may be newer than the snapshot
	}
	for ctx.Err() == nil {
		if l.current != x.build.Load() {
			l.save() // the new build reuses what it can
			l.load(ctx)
		}
		if l.changed && !time.Now().Before(l.nextSave) {
			l.save()
		}
		if l.current != nil && l.current.index.Backlog() > 0 {
			l.link(ctx)
			continue
		}
		var due <-chan time.Time
		if l.changed {
			due = time.After(time.Until(l.nextSave))
		}
		select {
		case <-x.wakeLinker:
		case <-due:
		case <-ctx.Done():
		}
	}
}

// load waits until the latest build has all documents, and restores the saved links between them.
func (l *linker) load(ctx context.Context) {
	l.current, l.changed = nil, false
	lease, err := l.e.acquire(ctx, l.indexer)
	if err != nil {
		return
	}
	lease.release()
	b := lease.builds[0]
	if l.current = b; l.persistent {
		l.e.onWorker(ctx, func() {
			l.protect(func() { l.e.loadGraphs(l.def.Name, b.index.LoadGraphs) })
		})
	}
}

// loadGraphs passes the file of an index to read, unless the node lacks the memory to hold and match its nodes.
func (e *Engine) loadGraphs(index string, read func(io.Reader) error) {
	const copies = 2
	meter := e.Machine.NewMeter()
	defer meter.Finish()
	if !meter.Reserve(copies * int(e.files.size(index))) {
		e.Log.Warn("no memory to load the saved graph of a search index; building it again", "index", index)
		return
	}
	e.files.load(index, read)
}

// link links vectors for one round.
func (l *linker) link(ctx context.Context) {
	b, end := l.current, time.Now().Add(linkRound)
	var wg sync.WaitGroup
	for range min(cap(l.e.workers), 1+b.index.Backlog()/vectorsPerLinker) {
		wg.Go(func() {
			for more := true; more && l.build.Load() == b && time.Now().Before(end); {
				more = false
				l.e.onWorker(ctx, func() { l.protect(func() { more = b.index.Link() }) })
			}
		})
	}
	wg.Wait()
	l.changed = l.persistent
	if l.gate.tryLock() { // otherwise the next stride accounts for the links
		if l.build.Load() == b {
			l.account(b.bytes())
		}
		l.gate.unlock()
	}
}

// save writes the graphs if they have changed and are still needed.
func (l *linker) save() {
	changed, start := l.changed, time.Now()
	l.changed = false
	if !changed || l.failure.Load() != nil || l.e.Machine.Catalog().Get(l.def.Name) == nil {
		return
	}
	l.protect(func() { l.changed = !l.e.files.save(l.def.Name, l.current.index.SaveGraphs) })
	l.nextSave = time.Now().Add(max(minSaveInterval, savePauseFactor*time.Since(start)))
}
