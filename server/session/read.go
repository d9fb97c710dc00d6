package session

import (
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
)

// readAll answers a segment without writes. Its proposals never leave the session, so a lone command
// needs no new memory.
func (g *segment) readAll() {
	commands := g.lone.command[:0]
	if n := g.commandCount(); n > len(g.lone.command) {
		commands = make([]api.Command, 0, n)
	}
	if ps := g.proposeInto(g.lone.proposal[:0], commands, 0); len(ps) > 0 {
		g.read(ps)
	} else {
		g.replies(g.answer)
	}
}

// lone is the memory for a segment's only read.
type lone struct {
	proposal [1]api.Proposal
	command  [1]api.Command
}

// read answers the proposals of such a segment.
func (g *segment) read(ps []api.Proposal) {
	now, err := g.awaitLevel(g.s.readsHere())
	if err != nil {
		g.s.refused = err
		g.replies(func(it *item) { g.refuse(it, err) })
		return
	}
	if g.outdated() {
		g.now = barrier{done: true, now: now}
		g.replies(g.readHere)
		return
	}
	g.replies(func(it *item) {
		switch {
		case it.prop < 0:
			g.exec(it, nil)
		case it.txn != nil:
			g.readTransaction(it, &ps[it.prop].Proposal, now)
		case it.last:
			if err := g.readItem(it, &ps[it.prop].Proposal, now); err != nil {
				g.eachOf(it, func(one *item) { g.refuse(one, err) })
			}
		}
	})
}

// readItem answers the commands of a proposal that only reads.
func (g *segment) readItem(it *item, p *api.Content, now int64) error {
	w := g.s.out.w
	mark := w.Mark()
	err := g.readAtLevel(p, now, w)
	if err == nil {
		g.replied(it, w.Bytes()[mark:])
	}
	return err
}

// readTransaction answers an EXEC that changes nothing.
func (g *segment) readTransaction(it *item, p *api.Content, now int64) {
	if it.txn.own == 0 {
		if err := g.readItem(it, p, now); err != nil {
			g.refuse(it, err)
		}
		return
	}
	w := resp.NewWriter(it.proto, nil)
	if err := g.readAtLevel(p, now, w); err != nil {
		g.refuse(it, err)
		return
	}
	g.replied(it, w.Bytes())
	g.exec(it, w.Bytes())
}

// readAt reads from the Machine at the time now, which a barrier gave. If a key has expired
// by then and the log does not say so yet, it waits for a tick in the log first.
func (s *Session) readAt(p *api.Content, now int64, w *resp.Writer) error {
	if runsScripts(p) {
		select {
		case s.scriptReads <- struct{}{}:
			defer func() { <-s.scriptReads }()
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
	for range 3 { // once is enough, unless a snapshot was installed in between
		err := s.Machine.Read(p, now, w)
		if !errors.Is(err, fsm.ErrTickNeeded) {
			return err
		}
		if err := s.Replicator.Tick(s.ctx, now); err != nil {
			return err
		}
	}
	return api.ErrOverloaded
}

// runsScripts reports whether a proposal that only reads runs a script.
func runsScripts(p *api.Content) bool {
	for i := range p.Commands {
		if p.Commands[i].Caller != nil {
			return true
		}
	}
	return false
}

// eachOf calls fn for every command of the proposal that ends with last.
func (g *segment) eachOf(last *item, fn func(one *item)) {
	for i := range g.items {
		if one := &g.items[i]; one.prop == last.prop {
			fn(one)
		}
	}
}
