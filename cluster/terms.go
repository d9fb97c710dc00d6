package cluster

import (
	"context"
	"math/rand/v2"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

// terms opens each term that this node leads.
type terms struct {
	*core
	clock      *clock.Clock
	clockWatch *clockWatch
	diverged   *diverged
	succession *succession

	opening atomic.Uint64 // the ID of the entry that opens the term
}

// watch opens each term that this node leads, and wakes those who wait for a leader. It must
// never be slow, because the library's main loop waits for it.
func (t *terms) watch(r *raftNode, notify <-chan bool, observed <-chan raft.Observation) {
	var opened uint64
	for {
		select {
		case leads := <-notify:
			if !leads {
				was := opened
				t.wg.Go(func() { t.succession.comeBack(was) })
			}
		case <-observed:
		case <-r.stopped:
			return
		case <-t.ctx.Done():
			// The library may still be sending until it has stopped.
			for {
				select {
				case <-notify:
				case <-observed:
					t.trans.Rouse()
				case <-r.stopped:
					return
				}
			}
		}
		if r.State() != raft.Leader {
			t.clock.Follow()
			t.trans.Rouse()
		}
		if term := r.CurrentTerm(); r.State() == raft.Leader && term != opened {
			opened = term
			t.succession.leads(term)
			t.wg.Go(func() { t.open(r, term) })
		}
		t.changed.Broadcast()
	}
}

// leadAlone has this node stand for election at once if it is the only voter. There is no
// leader whose heartbeat it could wait for.
func (t *terms) leadAlone(r *raftNode) {
	if voters := t.voters(); len(voters) != 1 || voters[0] != t.cfg.NodeID {
		return
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.timing.heartbeat) // after that the library does it
	defer cancel()
	for changed := t.changed.C(); !t.trans.Admitted(); changed = t.changed.C() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	t.trans.Stand(ctx, func() bool { return r.State() == raft.Follower })
}

// open proposes the first entry of a term. When it is applied, everything that earlier leaders
// committed is applied, too. Raft's Barrier does the same. Only then is the new leader's clock
// known.
func (t *terms) open(r *raftNode, term uint64) {
	if t.diverged.on() { // it hands over soon, and its clock may be as wrong as its state
		return
	}
	if !t.clock.Count(t.otherVoters()) { // as after a cold start; they answer within a round trip
		t.clockWatch.askClocks()
	}
	for t.ctx.Err() == nil && r.State() == raft.Leader && r.CurrentTerm() == term {
		b := entry.Batch{ID: rand.Uint64()} // without a time: the last one that was logged is not known yet
		if cmds := t.openingCommands(); len(cmds) > 0 {
			b.Proposals = []entry.Proposal{{System: true, Commands: cmds}}
		}
		b.Version = t.batchVersion(b.Proposals)
		t.opening.Store(b.ID)
		if r.ask(func() raft.Future { return r.Apply(entry.Append(nil, &b), adminWait) }) == nil {
			return
		}
		pause(t.ctx, retryPause)
	}
}

// openingCommands are the system commands of a term's first entry. They found the cluster, at
// the newest version that this program knows, if that was not done yet. They announce this
// node's addresses if those have changed.
func (t *terms) openingCommands() []entry.Command {
	var cmds []entry.Command
	id, me := t.identity(), t.self()
	if id.State == datadir.Founded && t.machine.ClusterID() == "" {
		cmds = append(cmds, system.ClusterInit(id.Cluster))
		// After a restart the Machine is empty, too. The cluster is in the log then. It may be
		// an old one, with other members by now.
		if t.applied.boot.Load() == 0 {
			cmds = append(cmds, system.ClusterVersion(t.cfg.knows))
		}
	}
	if known, _ := t.machine.Member(me.ID); known != me {
		cmds = append(cmds, system.MemberSet(me))
	}
	return cmds
}
