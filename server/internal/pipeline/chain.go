package pipeline

import (
	"errors"
	"math/rand/v2"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/admission"
)

// This file lets a blocking command join a batch, in the hope that it finds data. The items from the first such command on
// form a chain; see Chain in api.Content. If the state machine stops the chain, the batch forgets the items that did not run,
// and the session dispatches their commands again.
//
// A chain for another group stays within one slot, because the router keeps no other order. The routed session runs it as a
// chain of its own, and refuses the command at which that stops, and all later ones.

// chain is the state of a batch's chain. Its items belong to consecutive commands of the pipeline.
type chain struct {
	state    chainState
	slot     uint16 // of all commands in a routed chain
	from     int    // index of the first item
	position int    // index in the pipeline of that item's command; after a stop, of the first command that did not run
}

type chainState uint8

const (
	noChain      chainState = iota
	chainOpen               // the chain has not run yet
	chainRouted             // like chainOpen, but the router will run it
	chainStopped            // the batch admits nothing until TakeStop is called
)

// CanChain reports whether a blocking command should be passed to AddChained. Unless the batch already needs a log entry, the
// command must have data now, and others must follow it.
func (b *Batch) CanChain(args [][]byte, decl *spec.Command, last bool) bool {
	if b.Refusal != nil || b.cfg.Machine.Version() < feature.Chains || admission.Size(args) > maxProposalBytes {
		return false
	}
	if _, leads, _ := b.cfg.Leader.Leader(); !leads && !b.Route.ForwardsWrites() {
		return false
	}
	return b.writes || !last && decl.Kind == spec.Write && b.canServe(&api.Content{DB: b.db(), Commands: []api.Command{{Args: args}}})
}

// AddChained is like Add, for a blocking command at the given position in the pipeline. Until the batch has run, only data
// commands and publications may follow it.
func (b *Batch) AddChained(args [][]byte, decl *spec.Command, silent bool, position int) error {
	if err := b.Add(args, decl, silent); err != nil || b.Stopped() {
		return err
	}
	at := len(b.items) - 1
	if b.items[at].logs, b.writes = true, true; b.chain.state == noChain {
		b.chain = chain{state: chainOpen, from: at, position: position}
	}
	return nil
}

// CanRouteChain is like CanChain, for a command that the router would run. This node cannot see whether the command
// has data, so the command starts a chain only if a write precedes it and another command follows it.
func (b *Batch) CanRouteChain(args [][]byte, last bool) bool {
	return b.Refusal == nil && b.writes && (!last || b.Chained()) &&
		b.cfg.Machine.Version() >= feature.Chains && admission.Size(args) <= maxProposalBytes
}

// RouteChain marks the chain that begins at the given pipeline position, if there is one, to be run by the router.
// From then on, only publications and commands on the given slot may join the chain.
func (b *Batch) RouteChain(position, slot int) {
	if b.chain.state == chainOpen && b.chain.position == position {
		b.chain.state, b.chain.slot = chainRouted, uint16(slot)
	}
}

// RoutedChain returns the slot of the batch's chain, if the router will run that chain.
func (b *Batch) RoutedChain() (slot int, ok bool) {
	return int(b.chain.slot), b.chain.state == chainRouted
}

// Chained reports whether the batch has a chain that has not run, or has stopped.
func (b *Batch) Chained() bool { return b.chain.state != noChain }

// Stopped reports whether a chain has stopped. Earlier commands must then be dispatched again, so the current command
// must have no effect or reply yet.
func (b *Batch) Stopped() bool { return b.chain.state == chainStopped }

// TakeStop ends the state that Stopped reports. It returns the position in the pipeline of the first command that did not run.
func (b *Batch) TakeStop() (position int) {
	b.chain.state = noChain
	return b.chain.position
}

// linkChain marks the proposals of the chain. The first item of the chain must have begun a proposal.
func (b *Batch) linkChain(ps []api.Proposal) {
	id := rand.Uint64() | 1
	for i := b.chain.from; i < len(b.items); i++ {
		if n := b.items[i].proposal; n >= 0 {
			ps[n].Chain = id
		}
	}
}

// stopIfMoved stops the chain before it runs if slots have moved, so that one group would not run all of it.
func (b *Batch) stopIfMoved() {
	routed := b.chain.state == chainRouted
	for i := b.chain.from; i < len(b.items); i++ {
		if it := &b.items[i]; !routed && it.outcome != nil || routed && !it.isReply() && !it.isRouted() {
			b.stopAt(b.chain.from)
			return
		}
	}
}

// settleRoutedChain ends a routed chain once its calls have outcomes.
func (b *Batch) settleRoutedChain() {
	b.chain.state = noChain
	for i := b.chain.from; i < len(b.items); i++ {
		if o := b.items[i].outcome; o != nil && o.call != nil && o.call.MustBlock() {
			b.stopAt(i)
			return
		}
	}
}

// settleChain ends the chain once its proposals ps have results. It returns the proposals that remain in the batch.
func (b *Batch) settleChain(ps []api.Proposal) []api.Proposal {
	b.chain.state = noChain
	for i := b.chain.from; i < len(b.items); i++ {
		if it := &b.items[i]; it.logged() && b.unserved(it) || it.proposal >= 0 && isStaleView(b.results.list[it.proposal].err) {
			ps = ps[:b.dropResults(i)]
			b.stopAt(i)
			break
		}
	}
	return ps
}

// dropResults removes the results of b.items[from:], and returns the number of proposals that still have one.
func (b *Batch) dropResults(from int) (kept int) {
	n, rs := b.items[from].proposal, b.results
	size := 0
	for i := b.chain.from; i < from; i++ {
		if it := &b.items[i]; it.proposal == n {
			size += resp.Len(rs.list[n].reply[size:])
			it.last = i == from-1
		}
	}
	if kept = n; size > 0 {
		rs.list[n].reply, kept = rs.list[n].reply[:size], n+1
	}
	for i := kept; i < len(rs.list); i++ {
		// The proposal cannot take effect after the stop, but the log may still refer to its memory.
		if errors.Is(rs.list[i].err, api.ErrUnknownOutcome) {
			b.In.Abandon()
			*b.scratch = scratch{}
		}
		rs.list[i] = result{}
	}
	rs.list = rs.list[:kept]
	return kept
}

// stopAt removes b.items[from:], which belong to the chain and have had no effect.
func (b *Batch) stopAt(from int) {
	b.dataCount -= countCommands(b.items[from:])
	clear(b.items[from:])
	b.items = b.items[:from]
	b.chain.state, b.chain.position = chainStopped, b.chain.position+from-b.chain.from
}
