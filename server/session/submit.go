package session

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// proposalBytes is how much of a pipeline goes into one proposal. A proposal is logged as a
// whole, and Raft sends whole entries: one that is too large would hold up the others.
const proposalBytes = 256 * 1024

// slowScript is how many microseconds the scripts of one proposal may take together.
const slowScript = 20_000

// propose appends the proposals of the items from one on. Consecutive commands of one database
// share a proposal; an EXEC has one of its own.
func (g *segment) propose(ps []api.Proposal, from int) []api.Proposal {
	return g.proposeInto(ps, make([]api.Command, 0, g.commandCount()), from)
}

// proposeInto is propose with memory for all commands.
func (g *segment) proposeInto(ps []api.Proposal, commands []api.Command, from int) []api.Proposal {
	open := -1 // the item that began the proposal that the next command may join
	size := 0
	for i := from; i < len(g.items); i++ {
		it := &g.items[i]
		switch {
		case it.denied != nil:
			open, it.prop, it.sent = -1, -1, nil
		case it.txn != nil:
			open = -1
			if it.txn.empty() {
				continue
			}
			ps = append(ps, g.proposal(it))
			ps[len(ps)-1].Client = g.s.id
			if it.txn.writes {
				ps[len(ps)-1].Between = it.txn.between(g.s)
			}
			it.prop, it.last, it.sent = len(ps)-1, true, ps[len(ps)-1].Commands
		case it.decl != nil:
			caller := g.s.calls(it.decl, it.args, g.s.access.account, g.s.access.rights)
			n := argBytes(it.args)
			if caller != nil { // slow ones do not share a proposal
				n += int(caller.Cost) * proposalBytes / slowScript
			}
			if readScript(it.decl) { // it holds the read lock by itself; see Session.readAt
				n = proposalBytes + 1
			}
			if open < 0 || size+n > proposalBytes || !g.writes && i-open >= readChunk || !g.items[open].joins(it) {
				p := api.Proposal{Proto: it.proto}
				p.DB, p.Client = it.db, g.s.id
				ps = append(ps, p)
				open, size = i, 0
			} else {
				g.items[i-1].last = false
			}
			size += n
			p := &ps[len(ps)-1]
			commands = append(commands, api.Command{Args: it.args, Read: it.decl.Kind != spec.Write, Caller: caller})
			p.Commands = commands[len(commands)-1-len(p.Commands) : len(commands) : len(commands)]
			it.prop, it.last, it.sent = len(ps)-1, true, commands[len(commands)-1:]
		default:
			open = -1
		}
	}
	for i := range ps {
		ps[i].Forward, ps[i].Users = g.relayed, g.revision
	}
	return ps
}

func (g *segment) commandCount() int {
	n := 0
	for i := range g.items {
		if g.items[i].decl != nil {
			n++
		}
	}
	return n
}

// joins says whether two commands may share a proposal, and so one reply.
func (it *item) joins(next *item) bool {
	return it.db == next.db && it.proto == next.proto && it.silent == next.silent
}

func argBytes(args [][]byte) int {
	n := 0
	for _, a := range args {
		n += len(a) + 16
	}
	return n
}

// submit sends the proposals to the log and waits for the outcome of each.
func (g *segment) submit(ps []api.Proposal) {
	g.resubmit(g.await(ps, 0))
	g.outcome()
}

// await does that for the proposals from one on. Those before have their outcome. It returns the
// proposals as they correspond to the results.
func (g *segment) await(ps []api.Proposal, from int) []api.Proposal {
	if g.wait.begin(ps, from); from < len(ps) {
		g.s.Replicator.Submit(ps[from:])
		<-g.wait.ready
	}
	first, err := g.wait.failure()
	if partial, is := errors.AsType[*api.PartialError](err); is {
		g.split(first, partial)
		ps = slices.Insert(ps, first+1, api.Proposal{}) // only its position matters
	}
	return ps
}

// split divides proposal n, of which only the first commands were applied, into two: one with
// their replies, and one with the error.
func (g *segment) split(n int, partial *api.PartialError) {
	g.wait.results[n].err = nil
	g.wait.results = slices.Insert(g.wait.results, n+1, result{err: partial.Err})
	applied := 0
	for i := range g.items {
		switch it := &g.items[i]; {
		case it.prop == n && applied < partial.Applied:
			applied++
			it.last = applied == partial.Applied
		case it.prop >= n:
			it.prop++
		}
	}
}

// outcome answers the segment as the log has it.
func (g *segment) outcome() {
	if g.writes {
		g.s.wrote = g.s.Machine.Applied().Index
	}
	if _, err := g.wait.failure(); err != nil {
		if errors.Is(err, api.ErrUnknownOutcome) && g.s.in != nil {
			g.s.in.abandon()
		}
		g.s.refused = err
	}
	g.replies(func(it *item) {
		if it.prop < 0 {
			g.answer(it)
			return
		}
		switch r := &g.wait.results[it.prop]; {
		case r.err != nil:
			g.refuse(it, r.err)
		case it.txn != nil:
			g.replied(it, r.reply)
			g.exec(it, r.reply)
		case it.last: // one reply for all commands of the proposal
			g.replied(it, r.reply)
			g.s.out.w.Raw(r.reply)
		}
	})
	g.wait.end()
}

// outcome collects the replies of a segment's proposals. It keeps the Done functions for
// the next segment.
type outcome struct {
	results []result
	done    []func(reply []byte, err error)
	left    atomic.Int32
	ready   chan struct{} // gets one value when nothing is left
}

// result is one proposal's. It belongs to the replicator until Done was called.
type result struct {
	reply []byte
	err   error
}

// begin prepares for the outcomes of the proposals from one on, and sets their Done functions.
func (o *outcome) begin(ps []api.Proposal, from int) {
	for i := len(o.done); i < len(ps); i++ {
		o.done = append(o.done, func(reply []byte, err error) {
			r := &o.results[i]
			r.reply, r.err = resp.AppendInSteps(r.reply[:0], reply), err
			if o.left.Add(-1) == 0 {
				o.ready <- struct{}{}
			}
		})
	}
	o.results = slices.Grow(o.results[:from], len(ps)-from)[:len(ps)]
	o.left.Store(int32(len(ps) - from))
	for i := from; i < len(ps); i++ {
		ps[i].Done = o.done[i]
	}
}

// failure returns the first proposal that has an error.
func (o *outcome) failure() (first int, err error) {
	for i := range o.results {
		if err := o.results[i].err; err != nil {
			return i, err
		}
	}
	return 0, nil
}

// fail gives an error to the proposals from one on.
func (o *outcome) fail(from int, err error) {
	for i := from; i < len(o.results); i++ {
		o.results[i].err = err
	}
}

// end frees what is large.
func (o *outcome) end() {
	if cap(o.results) > pipelineKept {
		o.results, o.done = nil, nil
		return
	}
	for i := range o.results {
		r := &o.results[i]
		r.err = nil
		if cap(r.reply) > flushSize {
			r.reply = nil
		}
	}
}
