package fsm

import (
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// applyChunk buffers one chunk of a large proposal and runs the proposal once it is complete. w
// receives OK for an intermediate chunk and the proposal's replies for the last. If the chunk is
// rejected, w receives nothing, and neither it nor the earlier chunks have any effect.
func (a *applier) applyChunk(i int, p chunk.Chunk, w *resp.Writer) {
	if a.version() < feature.Chunks {
		return
	}
	whole, accepted := a.m.chunks.Put(p, a.now)
	switch {
	case !accepted:
		return
	case whole == nil:
		w.OK()
		return
	}
	q, err := chunk.Join(whole)
	if err != nil { // every replica fails the same way, because all have the same bytes
		w.Error(resp.Error("ERR " + err.Error()))
		return
	}
	original := a.batch.Proposals[i].Whole
	if original != nil {
		q = restoreReads(original, q)
	}
	mark := w.Mark()
	a.ownedBytes = len(whole)
	a.runProposal(i, q, w)
	a.ownedBytes = 0
	if a.budget.cut.Set { // the proposal was deferred, so treat the chunk as rejected
		w.Truncate(mark)
	} else if original != nil && q.Unserved() {
		for j := range q.Commands {
			original.Commands[j].Unserved = q.Commands[j].Unserved
		}
	}
}

// restoreReads returns the proposal as this node's client sent it, including its reads. The logged
// commands come from the log, as on every other replica.
func restoreReads(original, logged *entry.Proposal) *entry.Proposal {
	p := *original
	p.Commands = make([]entry.Command, len(original.Commands))
	next := 0
	for i, c := range original.Commands {
		if !c.Read {
			c.Args, c.Caller = logged.Commands[next].Args, callerAsLogged(c.Caller, logged.Commands[next].Caller)
			next++
		}
		p.Commands[i] = c
	}
	return &p
}

// callerAsLogged returns the original caller, but without its user if the logged caller has none.
// That happens when the proposal was split before the cluster version was raised.
func callerAsLogged(original, logged *entry.Caller) *entry.Caller {
	if original == nil || len(original.User) == 0 || logged != nil && len(logged.User) > 0 {
		return original
	}
	c := *original
	c.User = nil
	return &c
}

// PendingChunks returns the bytes buffered for incomplete chunked proposals, and whether there are
// any.
func (m *Machine) PendingChunks() (bytes int64, pending bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, p := range m.chunks.Parts() {
		bytes, pending = bytes+int64(len(p.Data)), true
	}
	return bytes, pending
}

// AcceptsChunks reports whether large proposals may be chunked now, and whether that will stay
// true: an uninitialized node may still join an older cluster.
func (m *Machine) AcceptsChunks() (now, permanent bool) {
	s := m.status.load().system
	return s.Effective() >= feature.Chunks, s.Version() >= feature.Chunks
}
