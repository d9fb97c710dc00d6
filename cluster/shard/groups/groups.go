// Package groups joins Raft groups into one sharded cluster. Each group's leader exchanges slot maps with
// the others and moves the slots that the plan assigns elsewhere; the home group's leader also maintains
// the plan. The package knows nothing of hashicorp/raft, sockets or clients. See DESIGN.md.
package groups

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// callTimeout bounds a request that commits an entry in another group.
	callTimeout = 3 * time.Second
	// pollInterval is how often a leader retries, or checks on, work that waits for another group.
	pollInterval = 250 * time.Millisecond
)

// Replica is this node as a member of its own group.
type Replica interface {
	// Serving reports whether this node leads and has applied an entry of its term.
	Serving() (term uint64, ok bool)
	Leader() (m system.Member, self, ok bool)
	Members() []api.MemberStatus
	// Changed returns a channel that is closed when the results above may have changed.
	Changed() <-chan struct{}
	// Propose commits a system command on the leader, and waits until it is applied.
	Propose(context.Context, api.Command) error
	// Barrier confirms leadership, and waits until all committed entries are applied.
	Barrier(context.Context) error
	// Clocks returns the log time and wall-clock time that an entry would get now, in milliseconds.
	Clocks() (now, wall int64)
	Headroom() Headroom
	// DiskFull reports whether writes are rejected for lack of disk space.
	DiskFull() bool
}

// Config configures a Coordinator.
type Config struct {
	Replica  Replica
	Upgrader Upgrader
	Secrets  Secrets
	Machine  *fsm.Machine
	// Send passes a message to Serve on the node with the given Raft address. The error wraps
	// api.ErrNotSent if Serve was not called. Send must follow the secret.DialOptions of ctx.
	Send func(ctx context.Context, addr string, message []byte) ([]byte, error)
	Log  *slog.Logger
	// AwaitsArchive, if set, reports whether the group's archive is about to get its base snapshot.
	AwaitsArchive func() bool
	// LeaderWait is how long a call waits for a group to have a leader.
	LeaderWait time.Duration
	// CheckAuthor refuses a request whose user this node does not accept; see api.CheckAuthor.
	CheckAuthor func(*system.Stamp) error
	// Name, if set, makes an empty cluster wait to be added as a group. It requests admission at the Raft
	// addresses in Home.
	Name string
	Home []string
}

// Coordinator implements api.Groups.
type Coordinator struct {
	*messenger
	gossip   *gossip
	mover    *mover
	target   *target
	admin    *admin
	holders  [api.HoldKinds]holder
	learners learnerProgress
	// resources is set by OnResources. Requests may arrive before that.
	resources atomic.Pointer[func(context.Context) api.Resources]
}

// New returns a Coordinator that answers requests, but starts no work until Run.
func New(cfg Config) *Coordinator {
	l := &local{Config: cfg}
	cfg.Machine.OnShards(func(_, _ *shard.State) { l.changed.Broadcast() })
	m := &messenger{local: l}
	g := &gossip{messenger: m}
	c := &Coordinator{
		messenger: m, gossip: g,
		mover:  &mover{messenger: m, completing: task.NewMutex()},
		target: &target{messenger: m, mu: task.NewMutex()},
		admin:  &admin{gossip: g, mu: task.NewMutex(), secretMu: task.NewMutex()},
	}
	handle(m, topicMap, anyGroup, g.handleMap)
	handle(m, topicReport, anyGroup, c.handleReport)
	handle(m, topicJoin, anyGroup, c.admin.handleJoin)
	handle(m, topicChange, membersOnly, c.admin.handleChange)
	handle(m, topicIsOpen, membersOnly, c.mover.handleIsOpen)
	handle(m, topicResend, membersOnly, c.mover.handleResend)
	handle(m, topicUpgrade, membersOnly, c.admin.handleUpgrade)
	handle(m, topicSupport, membersOnly, c.admin.handleSupport)
	handle(m, topicRaise, anyGroup, c.admin.handleRaise)
	handle(m, topicSecrets, anyGroup, c.admin.handleSecrets)
	handle(m, topicRotate, membersOnly, c.admin.handleRotate)
	c.mover.gate = &gate{local: l, freezing: task.NewMutex()}
	handle(m, topicHold, membersOnly, c.mover.gate.handleHold)
	handle(m, topicStop, membersOnly, c.mover.gate.handleStop)
	handle(m, topicSurvey, anyGroup, c.handleSurvey)
	handle(m, topicDown, membersOnly, g.liveness.handleDown)
	handle(m, topicUsers, anyGroup, c.admin.handleUsers)
	m.Handle(topicStep, c.target.handleStep)
	return c
}

// Run runs the background tasks of a group's leader in each term in which this node leads, until ctx is
// done. Followers only measure their kept copies. In an unsharded cluster it stays idle.
func (c *Coordinator) Run(ctx context.Context) {
	var measuring sync.WaitGroup
	defer measuring.Wait()
	measuring.Go(func() { c.measureKept(ctx) })
	if len(c.Home) > 0 { // a single node bootstraps at its first proposal
		c.await(ctx, func() bool { _, _, known := c.Replica.Leader(); return known })
		if _, self, _ := c.Replica.Leader(); self {
			_ = c.becomeGroup(ctx) // admin.run tries again and logs the error
		}
	}
	for ctx.Err() == nil {
		var term uint64
		c.await(ctx, func() bool { term = c.activeTerm(); return term != 0 })
		termCtx, endTerm := context.WithCancel(ctx)
		var wg sync.WaitGroup
		for _, run := range []func(context.Context){c.gossip.run, c.mover.run, c.mover.releaseKept, c.target.run, c.admin.run} {
			wg.Go(func() { run(termCtx) })
		}
		c.await(ctx, func() bool { return c.activeTerm() != term })
		endTerm()
		wg.Wait()
	}
}

// activeTerm returns the term in which this node leads a group, or 0.
func (c *Coordinator) activeTerm() uint64 {
	if term, ok := c.Replica.Serving(); ok && (c.Name != "" || c.Machine.Shards() != nil) {
		return term
	}
	return 0
}

// local gives the parts of a Coordinator access to this node's own group.
type local struct {
	Config
	changed task.Signal // the sharding state has changed
}

// state returns the applied sharding state, which is never nil.
func (l *local) state() *shard.State {
	if s := l.Machine.Shards(); s != nil {
		return s
	}
	return shard.Initial(l.Machine.ClusterID())
}

func (l *local) commit(ctx context.Context, step shard.Step) error {
	version := l.Machine.Version()
	step.Shorten(l.state(), version)
	step.Map.Peers, step.Packed = l.storablePeers(step.Map.Peers), version >= feature.PackedTables
	if faults.Enabled {
		return l.commitWithFaults(ctx, step)
	}
	return l.Replica.Propose(ctx, step.Command())
}

// becomeGroup commits Config.Name as this group's name, unless the bootstrap entry has already set it.
func (l *local) becomeGroup(ctx context.Context) error {
	if l.Name == "" || l.state().Self == l.Name {
		return nil
	}
	return l.commit(ctx, shard.Step{Op: shard.Await, Name: l.Name})
}

// await checks cond after each change to the replica or the sharding state, and reports whether it became
// true before ctx was done.
func (l *local) await(ctx context.Context, cond func() bool) bool {
	for ctx.Err() == nil {
		replica, state := l.Replica.Changed(), l.changed.C()
		if cond() {
			return true
		}
		select {
		case <-replica:
		case <-state:
		case <-ctx.Done():
		}
	}
	return false
}
