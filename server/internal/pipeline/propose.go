package pipeline

import (
	"errors"
	"math"
	"slices"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/admission"
)

const (
	// maxProposalBytes is the size at which a batch is split into several proposals. A proposal is
	// logged atomically and Raft replicates whole entries, so a large proposal delays all others.
	maxProposalBytes = 256 * 1024
	// maxProposalMicros limits the total expected run time of the scripts in one proposal.
	maxProposalMicros = 20_000
	// maxAttempts limits consecutive retries of the same commands. A retry happens only after a
	// leader change.
	maxAttempts = 16
)

// scratch is the memory of a batch's proposals, which the next batch reuses.
type scratch struct {
	proposals []api.Proposal
	commands  []api.Command
}

// reset drops the references to the batch's arguments, and frees large slices.
func (s *scratch) reset() {
	clear(s.proposals)
	clear(s.commands)
	if max(cap(s.proposals), cap(s.commands)) > maxRetainedItems {
		*s = scratch{}
	}
	s.proposals, s.commands = s.proposals[:0], s.commands[:0]
}

// buildInScratch returns the proposals for the whole batch, usually without allocating.
func (b *Batch) buildInScratch() []api.Proposal {
	s := b.scratch
	n := countCommands(b.items)
	s.commands = slices.Grow(s.commands[:0], n)[:n]
	s.proposals = b.buildProposals(s.proposals[:0], s.commands[:0], 0)
	return s.proposals
}

// buildProposals appends the proposals for b.items[from:] to ps. Consecutive commands on one
// database share a proposal, and each EXEC has its own. commands must be empty, with capacity for
// the batch's commands.
func (b *Batch) buildProposals(ps []api.Proposal, commands []api.Command, from int) []api.Proposal {
	open := -1 // first item of the proposal that the next command may join
	size, tag := 0, b.Identity.Account().Tag()
	maxReads := maxReadsPerProposal
	if b.cfg.Buffers.Tight() {
		maxReads = min(maxReads, b.cfg.Buffers.MaxReplies())
	}
	for i := from; i < len(b.items); i++ {
		it := &b.items[i]
		switch {
		case it.outcome != nil:
			open = -1
		case it.denied != nil:
			open, it.proposal, it.proposed = -1, -1, nil
		case it.txn != nil:
			open = -1
			if it.txn.empty() {
				continue
			}
			if it.txn.HasLocal() { // it may switch users
				tag = 0
			}
			p := b.transactionProposal(it)
			p.Client = b.Info.ID()
			if it.txn.Writes {
				p.Between = it.txn.inlineRunner()
			}
			ps = append(ps, p)
			it.proposal, it.last, it.proposed = len(ps)-1, true, p.Commands
		case it.decl != nil:
			caller := b.newCaller(it.decl, it.args, b.Identity.Account(), b.Credentials)
			n := admission.Size(it.args)
			if caller != nil { // keep slow scripts in separate proposals
				n += int(caller.Cost) * maxProposalBytes / maxProposalMicros
			}
			if isScriptRead(it.decl) && !it.logs { // give each read-only script its own proposal; see readAt
				n = maxProposalBytes + 1
			}
			if it.logs && i == b.chain.from { // a chain begins with a new proposal
				open = -1
			}
			if open < 0 || size+n > maxProposalBytes || !b.writes && i-open >= maxReads || !b.items[open].compatible(it) {
				p := api.Proposal{Proto: it.proto}
				p.DB, p.Client = it.db, b.Info.ID()
				ps = append(ps, p)
				open, size = i, 0
			} else {
				b.items[i-1].last = false
			}
			size += n
			if it.decl.Kind == spec.Write && b.needsOrigin(it.decl) {
				caller = b.withOrigin(caller, b.Identity.Account(), 0)
			}
			if it.arrived != 0 {
				caller = withArrival(caller, it.arrived)
			}
			p := &ps[len(ps)-1]
			commands = append(commands, api.Command{Args: it.args, Read: it.decl.Kind != spec.Write && !it.logs, Caller: caller})
			p.Commands = commands[len(commands)-1-len(p.Commands) : len(commands) : len(commands)]
			it.proposal, it.last, it.proposed = len(ps)-1, true, commands[len(commands)-1:]
		default:
			open = -1
		}
	}
	for i := range ps {
		ps[i].Forward, ps[i].Users, ps[i].UserTag, ps[i].Lease = b.forwarded, b.revision, tag, b.Lease
	}
	b.Tracker.numberCommands(b.items, from)
	return ps
}

// countCommands returns the number of data commands outside transactions.
func countCommands(items []item) int {
	n := 0
	for i := range items {
		if items[i].decl != nil {
			n++
		}
	}
	return n
}

// compatible reports whether two commands may share a proposal, and therefore a reply buffer.
func (it *item) compatible(next *item) bool {
	return it.db == next.db && it.proto == next.proto && it.silent == next.silent && !it.reports && !next.reports
}

// propose submits the proposals, waits for their results and writes the replies.
func (b *Batch) propose(ps []api.Proposal) {
	var release func()
	if b.replyBytes >= conn.LargeBuffer {
		if release = b.reserveReplies(); release == nil {
			b.refuseAll(b.Session.Context().Err())
			return
		}
	}
	var held *fsm.ColdHold
	if b.tiered() {
		held = b.cfg.Machine.Warm(api.Entries(ps))
		// A client that was killed meanwhile may have gone on at another node, and ps must not take effect after its later writes.
		if err := b.Session.Context().Err(); err != nil {
			if held.Release(); release != nil {
				release()
			}
			b.refuseAll(err)
			return
		}
	}
	if b.chain.state == chainOpen {
		b.linkChain(ps)
		ps = b.settleChain(b.submit(ps, 0))
	} else {
		ps = b.submit(ps, 0)
	}
	held.Release()
	b.retryStaleView(ps)
	if b.resubmitUnserved(); release != nil {
		release()
	}
	b.replyWithResults()
}

// tiered reports whether commands may wait for the disk before they are proposed.
func (b *Batch) tiered() bool { return b.cfg.Machine.Spiller() != nil }

// submit submits ps[from:] and waits for the results. If a proposal was applied only in part, its
// result is split in two, and the returned ps has a placeholder so that the indexes still match.
func (b *Batch) submit(ps []api.Proposal, from int) []api.Proposal {
	if b.results.expect(ps, from); from < len(ps) {
		ps[len(ps)-1].Trace = &b.stamps.entry
		b.awaitsLog.Store(true)
		b.cfg.Log.Submit(ps[from:])
		b.In.Await(b.results.ready, len(b.items) > 1)
		b.awaitsLog.Store(false)
	}
	first, err := b.results.firstError()
	if partial, ok := errors.AsType[*api.PartialError](err); ok {
		b.split(first, partial)
		ps = slices.Insert(ps, first+1, api.Proposal{}) // placeholder
	}
	return ps
}

// split divides the partly applied proposal n in two: the applied commands with their replies, and
// the remaining commands with the error.
func (b *Batch) split(n int, partial *api.PartialError) {
	b.results.list[n].err = nil
	b.results.list = slices.Insert(b.results.list, n+1, result{err: partial.Err})
	applied := 0
	for i := range b.items {
		switch it := &b.items[i]; {
		case it.proposal == n && applied < partial.Applied:
			applied++
			it.last = applied == partial.Applied
		case it.proposal >= n:
			it.proposal++
		}
	}
}

// retryStaleView resubmits the proposals, starting at the first that failed because the leader or
// the ACL had changed. It does nothing unless the session forwards writes.
func (b *Batch) retryStaleView(ps []api.Proposal) {
	for range maxAttempts {
		first, err := b.results.firstError()
		if !isStaleView(err) || !b.Route.ForwardsWrites() || b.anyUnserved() {
			return
		}
		isLeader, err := b.catchUp()
		if err != nil {
			b.results.failFrom(first, err)
			return
		}
		from := slices.IndexFunc(b.items, func(it item) bool { return it.proposal == first })
		b.forwarded, b.revision = !isLeader, math.MaxUint64 // any further ACL change happened after these commands arrived
		b.reauthorizeFrom(from)
		commands := make([]api.Command, 0, countCommands(b.items))
		ps = b.submit(b.buildProposals(ps[:first], commands, from), first)
	}
}

// isStaleView reports whether a proposal was refused only because this node's view of the leader or
// the ACL was out of date.
func isStaleView(err error) bool { return isNotLeader(err) || errors.Is(err, api.ErrOutdated) }

func isNotLeader(err error) bool {
	_, ok := errors.AsType[*api.NotLeaderError](err)
	return ok
}

// catchUp waits until this node has applied all acknowledged entries.
func (b *Batch) catchUp() (isLeader bool, err error) {
	if _, err := b.readBarrier(true); err != nil {
		return false, err
	}
	_, isLeader, _ = b.cfg.Leader.Leader()
	return isLeader, nil
}

// results collects the outcomes of a batch's proposals.
type results struct {
	list    []result
	done    []func(reply []byte, err error) // callbacks, reused across batches
	used    int                             // size at the last reset
	pending atomic.Int32
	ready   chan struct{} // receives a value when pending drops to zero
}

// A result is the outcome of one proposal. The Log owns it until the proposal's Done is called.
type result struct {
	reply []byte
	err   error
}

// expect sets the Done callbacks of ps[from:].
func (rs *results) expect(ps []api.Proposal, from int) {
	for i := len(rs.done); i < len(ps); i++ {
		rs.done = append(rs.done, func(reply []byte, err error) {
			r := &rs.list[i]
			r.reply, r.err = resp.AppendInSteps(r.reply[:0], reply), err
			if rs.pending.Add(-1) == 0 {
				rs.ready <- struct{}{}
			}
		})
	}
	rs.list = slices.Grow(rs.list[:from], len(ps)-from)[:len(ps)]
	rs.pending.Store(int32(len(ps) - from))
	for i := from; i < len(ps); i++ {
		ps[i].Done = rs.done[i]
	}
}

func (rs *results) firstError() (index int, err error) {
	for i := range rs.list {
		if err := rs.list[i].err; err != nil {
			return i, err
		}
	}
	return 0, nil
}

func (rs *results) failFrom(from int, err error) {
	for i := from; i < len(rs.list); i++ {
		rs.list[i].err = err
	}
}

// size returns the total length of the replies.
func (rs *results) size() (n int) {
	for i := range rs.list {
		n += len(rs.list[i].reply)
	}
	return n
}

// reset clears the errors and frees large buffers.
func (rs *results) reset() {
	if rs.used = rs.size(); cap(rs.list) > maxRetainedItems {
		rs.list, rs.done = nil, nil
		return
	}
	kept := 0
	for i := range rs.list {
		r := &rs.list[i]
		r.err = nil
		if kept += cap(r.reply); kept > maxPooledReplies {
			r.reply = nil
		}
	}
}

// SubmitSystem commits a change to the users or settings and returns its RESP2 reply. It must run
// on the leader.
func SubmitSystem(log Log, changes ...api.Command) ([]byte, error) {
	return SubmitLeased(log, nil, changes...)
}

// SubmitLeased is like SubmitSystem, for a change that another node may have forwarded. l is the sender's lease, or
// nil for a client of this node.
func SubmitLeased(log Log, l *lease.Lease, changes ...api.Command) ([]byte, error) {
	ps := []api.Proposal{{Proto: 2, Lease: l}}
	ps[0].System, ps[0].Commands = true, changes
	rs := results{ready: make(chan struct{}, 1)}
	rs.expect(ps, 0)
	log.Submit(ps)
	<-rs.ready
	return rs.list[0].reply, rs.list[0].err
}
