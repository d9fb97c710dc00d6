package pipeline

import (
	"sync"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/tracking"
)

const (
	// A batch within these limits is small.
	smallItems   = 4
	smallKeys    = 16
	smallReplies = 512 // bytes
	// maxPooledReplies is the total capacity above which a workspace's reply buffers are freed.
	maxPooledReplies = 256 << 10
)

// A workspace is the reusable memory of a batch. A Batch borrows one for its first item and returns it
// after its last reply, so an idle client holds none.
type workspace struct {
	items        []item
	scratch      scratch
	results      results
	positions    []spec.KeyPos
	tracked      []tracking.Read // Tracker.reads
	publications publications
	large        bool // it has served a batch that was not small
}

// workspacePools holds free workspaces. Separate pools keep clients with small batches, and above all
// blocked clients, from holding the memory of large batches.
type workspacePools struct{ small, large sync.Pool }

func (p *workspacePools) of(large bool) *sync.Pool {
	if large {
		return &p.large
	}
	return &p.small
}

// borrow takes a workspace that suits the client's previous batch. decl is the first command, or nil.
func (b *Batch) borrow(decl *spec.Command) {
	large := b.wasLarge && (decl == nil || decl.Flags&spec.Blocking == 0)
	ws, ok := b.cfg.workspaces.of(large).Get().(*workspace)
	if !ok {
		ws = &workspace{large: large, results: results{ready: make(chan struct{}, 1)}}
	}
	b.workspace, b.items, b.scratch, b.results = ws, ws.items, &ws.scratch, &ws.results
	b.positions, b.Tracker.reads = ws.positions, ws.tracked
}

// release empties the batch and returns its workspace.
func (b *Batch) release() {
	ws := b.workspace
	b.wasLarge = len(b.items) > smallItems || ws.results.used > smallReplies || len(b.positions)+len(b.Tracker.reads) > smallKeys
	ws.items, ws.positions, ws.tracked = emptied(b.items), emptied(b.positions), emptied(b.Tracker.reads)
	ws.large, ws.results.used = ws.large || b.wasLarge, 0
	ws.scratch.reset()
	if b.publishes {
		ws.publications = publications{list: emptied(ws.publications.list)}
	}
	b.workspace, b.items, b.scratch, b.results = nil, nil, nil, nil
	b.positions, b.Tracker.reads = nil, nil
	b.cfg.workspaces.of(ws.large).Put(ws)
	if cap(b.buffered.Bytes()) > 0 {
		b.bufferedPool.Return(b.buffered)
	}
	b.Held.Set(0)
}

// emptied returns s without its elements, or nil if it is too large to reuse.
func emptied[T any](s []T) []T {
	if cap(s) > maxRetainedItems {
		return nil
	}
	clear(s)
	return s[:0]
}
