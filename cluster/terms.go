package cluster

import (
	"context"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/failover"
	"github.com/raftkv/raftkv/cluster/internal/history"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// termOpener commits the first entry of each term that this node leads.
type termOpener struct {
	state   *replica.State
	tasks   *task.Group
	machine *fsm.Machine
	trans   *transport.Transport
	timing  replica.Timing
	group   string // see Config.Group

	announcer    *membership.Announcer
	clock        *clock.Clock
	clockMonitor *failover.ClockMonitor
	divergence   *repair.Divergence
	elector      *failover.Elector
	history      *history.Tracker

	opening atomic.Uint64 // batch ID of the first entry of the current term
}

// run reacts to leadership changes. It must not block, because hashicorp/raft's main loop waits on
// its channels.
func (t *termOpener) run(r *replica.RaftNode, notify <-chan bool, observed <-chan raft.Observation) {
	var opened uint64
	for {
		select {
		case leads := <-notify:
			if !leads {
				was := opened
				t.tasks.Go(func() { t.elector.RegainLeadership(was) })
			}
		case <-observed:
		case <-r.Stopped:
			return
		case <-t.tasks.Ctx.Done():
			// Keep draining until hashicorp/raft has stopped.
			for {
				select {
				case <-notify:
				case <-observed:
					t.trans.Wake()
				case <-r.Stopped:
					return
				}
			}
		}
		if r.State() != raft.Leader {
			t.clock.Follow()
			t.trans.Wake()
			t.tasks.Go(t.announcer.SyncClock)
		}
		if term := r.CurrentTerm(); r.State() == raft.Leader && term != opened {
			opened = term
			t.elector.BecameLeader(term)
			t.tasks.Go(func() { t.open(r, term) })
		}
		t.state.Changed.Broadcast()
	}
}

// electSelf campaigns immediately if this node is the only voter, since there is no heartbeat to
// wait for.
func (t *termOpener) electSelf(r *replica.RaftNode) {
	if voters := t.state.Voters(); len(voters) != 1 || voters[0] != t.state.ID {
		return
	}
	ctx, cancel := context.WithTimeout(t.tasks.Ctx, t.timing.Heartbeat) // the election timeout takes over after this
	defer cancel()
	if t.state.Changed.Until(ctx, t.trans.Admitted) != nil {
		return
	}
	t.trans.Campaign(ctx, func() bool { return r.State() == raft.Follower })
}

// open proposes the first entry of a term. As with raft.Barrier, once this entry is applied, so is
// everything committed by earlier leaders. Only then is the log clock known.
func (t *termOpener) open(r *replica.RaftNode, term uint64) {
	if t.divergence.IsDiverged() { // this node will step down soon, and its log clock may be wrong too
		return
	}
	if !t.clock.SetVoters(t.state.OtherVoters()) { // typical after a cold start; takes one round trip
		t.clockMonitor.SampleClocks()
	}
	t.clockMonitor.RecoverLogTime(term - 1)
	for t.tasks.Ctx.Err() == nil && r.State() == raft.Leader && r.CurrentTerm() == term {
		b := entry.Batch{ID: t.history.TermID(term)} // no timestamp: the last committed time is not known yet
		if cmds := t.openingCommands(); len(cmds) > 0 {
			b.Proposals = []entry.Proposal{{System: true, Commands: cmds}}
		}
		b.Version = t.state.BatchVersion(b.Proposals)
		t.opening.Store(b.ID)
		if r.Do(func() raft.Future { return r.Apply(entry.Append(nil, &b), replica.AdminTimeout) }) == nil {
			return
		}
		sleep.For(t.tasks.Ctx, replica.RetryInterval)
	}
}

// openingCommands returns the system commands for a term's first entry. They initialize a new
// cluster at its initial version, and announce this node's addresses if they have changed.
func (t *termOpener) openingCommands() []entry.Command {
	var cmds []entry.Command
	id, me := t.state.Identity(), t.state.Self()
	if id.State == datadir.Bootstrapper && t.machine.ClusterID() == "" {
		cmds = append(cmds, system.ClusterInit(id.Cluster))
		// The state machine is also empty after a restart. If there is a log, the cluster may be at
		// an older version and have other members.
		if t.state.Applied.Boot.Load() == 0 {
			cmds = append(cmds, system.ClusterVersion(t.state.InitialVersion))
			if t.group != "" { // before any client can write
				cmds = append(cmds, (&shard.Step{Op: shard.Await, Name: t.group}).Command())
			}
		}
	}
	if known, _ := t.machine.Member(me.ID); known != me {
		cmds = append(cmds, system.MemberSet(me))
	}
	return cmds
}
