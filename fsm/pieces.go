package fsm

import (
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// piece takes a piece of a large proposal, and with the last one runs the whole. For the
// last piece, w gets the replies of the whole, and for every other piece OK. If a piece
// was not taken, w gets nothing: nothing of the proposal was done, and the pieces that
// have come will do nothing.
func (a *applier) piece(i int, p chunk.Piece, w *resp.Writer) {
	if a.version() < feature.Chunks {
		return
	}
	whole, taken := a.m.shelf.Put(p, a.now)
	switch {
	case !taken:
		return
	case whole == nil:
		w.OK()
		return
	}
	q, err := chunk.Join(whole)
	if err != nil { // all nodes have the same bytes
		w.Error(resp.Error("ERR " + err.Error()))
		return
	}
	if asked := a.batch.Proposals[i].Whole; asked != nil {
		q = weave(asked, q)
	}
	mark := w.Mark()
	a.given = len(whole)
	a.run(i, q, w)
	a.given = 0
	if a.budget.cut.Set { // as if the piece was not taken
		w.Truncate(mark)
	}
}

// weave returns the proposal as this node's client sent it, with its reads. The logged
// part comes from the log, as on all other nodes.
func weave(asked, logged *entry.Proposal) *entry.Proposal {
	p := *asked
	p.Commands = make([]entry.Command, len(asked.Commands))
	next := 0
	for i, c := range asked.Commands {
		if !c.Read {
			c.Args, c.Caller = logged.Commands[next].Args, asLogged(c.Caller, logged.Commands[next].Caller)
			next++
		}
		p.Commands[i] = c
	}
	return &p
}

// asLogged returns a caller without its user if the log has none: the proposal was cut before the
// cluster's version was raised.
func asLogged(asked, logged *entry.Caller) *entry.Caller {
	if asked == nil || len(asked.User) == 0 || logged != nil && len(logged.User) > 0 {
		return asked
	}
	c := *asked
	c.User = nil
	return &c
}

// Unfinished returns how many bytes of incomplete large proposals have come, and whether
// there are any.
func (m *Machine) Unfinished() (bytes int64, some bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, p := range m.shelf.Parts() {
		bytes, some = bytes+int64(len(p.Data)), true
	}
	return bytes, some
}

// TakesPieces says whether large proposals may come in pieces, and whether that is final:
// a fresh node may still join an older cluster.
func (m *Machine) TakesPieces() (now, stays bool) {
	s := m.look().system
	return s.Effective() >= feature.Chunks, s.Version() >= feature.Chunks
}
