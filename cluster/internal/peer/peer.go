// Package peer polls the other members for their progress, caches which of them are alive, and logs
// outages. Its answers are advisory: consistency never depends on them.
package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Monitor polls the other members for their progress and reports this node's own.
type Monitor struct {
	State    *replica.State
	Tasks    *task.Group
	Log      *slog.Logger
	Machine  *fsm.Machine
	Trans    *transport.Transport
	Watchdog *poison.Watchdog
	Network  replica.Network
	Ports    api.Ports
	Priority atomic.Int64 // for leadership

	Book          *datadir.AddressBook
	Disk          *replica.DiskHealth
	Divergence    Divergence
	Lifecycle     Lifecycle
	SnapshotState func() SnapshotState
	CloneGuard    *cloneguard.Guard
	Members       func() []system.Member   // the newest known, even while the log is replayed; read-only
	RecoveryPoint func() api.RecoveryPoint // this node's own
	ColdIOWait    func() time.Duration     // see Pace.Blocked
	// DropFeeds closes the leader's proposal and pub/sub streams to the nodes that match the
	// predicate.
	DropFeeds func(gone func(id string) bool)

	Liveness   Liveness
	Commits    CommitHealth
	Capacities Capacities
	points     recoveryPoints
	pace       paceSamples
	memory     atomic.Pointer[api.Memory] // see ReportMemory
	retries    sync.Map                   // the IDs of the members that PollAll is polling in the background
}

// Progress is the status that a node reports to its peers. It is encoded as JSON.
type Progress struct {
	Role        api.Role
	Term        uint64
	Last        uint64          // last log index; a leader may still be writing it
	Commit      uint64          // highest stored index known to be committed
	LastContact int64           // milliseconds since the leader's last contact; 0 on the leader
	Short       bool            // the disk is nearly full or hung
	DiskFull    bool            `json:",omitempty"` // the disk is nearly full
	Diverged    bool            // the state differs from the rest of the cluster
	Ending      bool            // the node is shutting down
	Network     replica.Network // empty from older binaries
	Knows       uint64          // newest supported cluster version; 0 if unreported
	Snapshot    SnapshotState
	Waits       bool       `json:",omitempty"` // the clone guard has not yet allowed the node to vote
	Ports       *api.Ports `json:",omitempty"` // nil from older binaries
	Priority    int        `json:",omitempty"` // for leadership
	// Busy indicates that the node is applying a slow entry, is overtaken, hangs in a read, or is replaying its log.
	Busy bool `json:",omitempty"`
	// Rebuilding indicates that the node still replays its log or rebuilds its search indexes after a start or a snapshot.
	Rebuilding bool `json:",omitempty"`
	// Idle indicates that the node is not writing its log, term or vote. It is false from older binaries.
	Idle bool `json:",omitempty"`
	// SlowDisk indicates that the node's latest log writes were slow, however long ago they were.
	SlowDisk bool `json:",omitempty"`
	// WriteTime is the median duration of those writes, if SlowDisk is set.
	WriteTime time.Duration `json:",omitempty"`
	// LastWrites is the longer duration of the node's last two writes. It is 0 from older binaries.
	LastWrites time.Duration `json:",omitempty"`
	// Unreachable holds the connection error for each member that the node cannot connect to.
	Unreachable map[string]string `json:",omitempty"`
	// Memory is nil from older binaries, and from a node that does not know its limit.
	Memory *api.Memory `json:",omitempty"`
	// Data is the size of the node's keyspace and Used its footprint, if Memory is set. They are 0 from older binaries.
	Data, Used int64 `json:",omitempty"`
	// Down holds the capacities of the members that do not respond. A node that has never reached those members learns
	// their capacities from this field.
	Down map[string]api.MemberCapacity `json:",omitempty"`
	// DeleteAllowance is the bytes of deletes that the node can still store, if DiskFull is set.
	DeleteAllowance int64 `json:",omitempty"`
	// LogFull indicates that the node rejects the leader's entries for lack of space.
	LogFull bool `json:",omitempty"`
	// RecoveryAges holds the age of each recovery point that the node knows, by system.Member.Dir.
	RecoveryAges map[string]time.Duration `json:",omitempty"`
	// Stalled and GaveWay are described in CommitHealth.
	Stalled bool `json:",omitempty"`
	GaveWay bool `json:",omitempty"`
	// Starved lists the voters in CommitHealth.Stuck that have not failed to install a snapshot.
	Starved []string `json:",omitempty"`
	// Intake is nil from older binaries.
	Intake *transport.Intake `json:",omitempty"`
	Pace   Pace              `json:",omitzero"`

	appended  int64         // the polling node's Disk.Appended before the poll
	roundTrip time.Duration // how long the poll took; 0 if it had to connect first
}

// Progress returns this node's own progress.
func (p *Monitor) Progress() Progress {
	r := p.State.Raft.Load()
	if r == nil {
		return Progress{Role: p.Role(), Network: p.Network, Knows: p.State.MaxVersion, Ports: &p.Ports}
	}
	own := Progress{
		Priority: int(p.Priority.Load()), Ports: &p.Ports, Ending: p.Liveness.shuttingDown.Load(), Role: p.Role(), Network: p.Network, Knows: p.State.MaxVersion,
		Waits: !p.CloneGuard.Votes(), Snapshot: p.SnapshotState(), Short: p.Disk.Low() || p.Disk.Hung(), Diverged: p.Divergence.IsDiverged(),
		Term: r.CurrentTerm(), Last: r.LastIndex(), Commit: min(r.CommitIndex(), r.LastIndex()),
	}
	own.Pace = p.Pace()
	own.Starved = slices.DeleteFunc(slices.Clone(p.Commits.Stuck()), func(id string) bool { return p.Trans.SnapshotFailures(id) > 0 })
	own.Busy = p.Watchdog.Slow().Index != 0 || p.State.Applied.Overtaken.Load() || own.Pace.IOHangs() ||
		p.State.Applied.Index.Load() < p.State.Applied.Boot.Load()
	if rebuilding := p.State.Rebuilding.Load(); rebuilding != nil && !own.Diverged { // waiting does not help a diverged node
		own.Rebuilding = (*rebuilding)(p.State.Applied.Index.Load() < own.Commit)
	}
	own.LogFull = p.Disk.RejectsEntries(own.Last)
	own.Short = own.Short || own.LogFull
	if own.DiskFull = p.Disk.Low() || own.LogFull; own.DiskFull {
		own.DeleteAllowance = p.Disk.DeleteAllowance(r.Logs.Unused())
	}
	if writes := p.State.Timings.RecentFsync(time.Now()); writes.IsSlowDisk() {
		own.SlowDisk, own.WriteTime = true, writes.Median
	}
	own.Stalled, own.GaveWay, own.Intake = p.Commits.Stalled.Load(), p.Commits.GaveWay.Load(), new(p.Trans.Intake())
	_, own.LastWrites = p.Disk.LastWrites()
	own.Idle = p.Disk.Idle()
	own.Memory, own.RecoveryAges = p.memory.Load(), p.recoveryAges()
	if own.Memory != nil {
		own.Data, own.Down = p.Machine.Bytes(), p.Capacities.down()
		own.Used = p.Capacities.footprintAt(own.Data)
	}
	own.Unreachable = p.Liveness.unreachable(p.State.Servers())
	if own.Role != api.Leader {
		if at := r.LastContact(); !at.IsZero() {
			own.LastContact = time.Since(at).Milliseconds()
		}
	}
	return own
}

// Role returns this node's current role.
func (p *Monitor) Role() api.Role {
	if id := p.State.Identity(); id.Successor != nil {
		return api.Retired
	} else if id.State == datadir.Left {
		return api.Removed
	}
	r := p.State.Raft.Load()
	if r == nil {
		if p.Lifecycle.Standalone() {
			return api.Leader // a cluster of one
		}
		return api.Follower
	}
	switch state := r.State(); {
	case p.Divergence.IsDiverged():
		return api.Diverged
	case state == raft.Leader:
		return api.Leader
	case state == raft.Candidate:
		return api.Candidate
	}
	servers := p.State.Servers()
	for _, s := range servers {
		if string(s.ID) == p.State.ID && s.Suffrage != raft.Voter {
			return api.Learner
		}
	}
	if len(servers) == 0 && p.State.Identity().State == datadir.Joiner && r.State() != raft.Shutdown {
		return api.Learner // just joined; no configuration received yet
	}
	return api.Follower
}

// FetchProgress requests a node's progress. If the node's binary is too old to apply the log, the
// result comes with an *OldBinaryError.
func (p *Monitor) FetchProgress(ctx context.Context, id string) (progress Progress, err error) {
	if id == p.State.ID {
		return p.Progress(), nil
	}
	progress.appended = p.Disk.Appended()
	connected, start := p.Trans.Connected(id), time.Now()
	text, err := p.Trans.Call(ctx, id, rpc.KindProgress, nil)
	if err == nil && connected { // dialing takes several round trips
		p.State.Timings.RoundTrip(id, start, time.Now())
		progress.roundTrip = time.Since(start)
	}
	if err == nil {
		err = json.Unmarshal(text, &progress)
	}
	if err == nil {
		p.recordRecoveryAges(id, start, progress.RecoveryAges)
	}
	if knows, cluster := max(progress.Knows, feature.First), p.Machine.Version(); err == nil && knows < cluster {
		err = &OldBinaryError{knows, cluster}
	}
	if err == nil {
		p.Capacities.record(id, progress.Memory, progress.Used)
		p.Capacities.Adopt(progress.Down)
	}
	return progress, err
}

// FetchIntake returns a node's intake, or nil if the node does not respond or reports none.
func (p *Monitor) FetchIntake(ctx context.Context, id string) *transport.Intake {
	progress, _ := p.FetchProgress(ctx, id)
	return progress.Intake
}

// FetchAll calls FetchProgress concurrently for each of ids. The results are in the same order.
func (p *Monitor) FetchAll(ctx context.Context, ids []string) ([]Progress, []error) {
	all, errs := make([]Progress, len(ids)), make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { all[i], errs[i] = p.FetchProgress(ctx, id) })
	}
	wg.Wait()
	return all, errs
}

// PollVoters returns the progress of every other voter that responds.
func (p *Monitor) PollVoters(ctx context.Context) map[string]Progress {
	ids := p.State.OtherVoters()
	all, errs := p.FetchAll(ctx, ids)
	answered := map[string]Progress{}
	for i, id := range ids {
		if errs[i] == nil {
			answered[id] = all[i]
		}
	}
	return answered
}

// PollAll polls all other members concurrently and records the results. It does not wait for a member whose last poll
// has timed out.
func (p *Monitor) PollAll() {
	// Allow two round trips to the farthest voter, in case a packet is queued or lost.
	timeout := max(PollTimeout, 2*min(p.Farthest(), PollTimeout))
	var wg sync.WaitGroup
	for _, s := range p.State.Servers() {
		switch id := string(s.ID); {
		case id == p.State.ID:
		case !p.Liveness.timedOut(id):
			wg.Go(func() { p.poll(id, timeout) })
		default:
			if _, inFlight := p.retries.LoadOrStore(id, true); !inFlight {
				p.Tasks.Go(func() {
					defer p.retries.Delete(id)
					p.poll(id, max(timeout, retryTimeout))
				})
			}
		}
	}
	wg.Wait()
	p.State.Timings.Retain(p.State.InConfig)
	p.DropFeeds(func(id string) bool { return p.Liveness.hung(id) || !p.State.InConfig(id) })
}

// poll polls one member and records the result.
func (p *Monitor) poll(id string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(p.Tasks.Ctx, timeout)
	defer cancel()
	progress, err := p.FetchProgress(ctx, id)
	if err == nil && p.Liveness.newMismatch(id, progress.Network, p.Network) {
		p.Log.Warn("member has a different --network setting; use the same value on all members to avoid needless elections",
			"member", id, "network", progress.Network, "here", p.Network)
	}
	p.update(id, func() {
		if err == nil {
			p.Liveness.recordResponse(id, progress)
			p.Liveness.recordMemory(id, progress, p.Machine.Bytes())
		} else {
			p.Liveness.RecordFailure(id, err, ctx.Err() == nil)
		}
	})
}

// MarkDown records that a member's process has exited, without waiting for the next poll.
func (p *Monitor) MarkDown(id string) {
	p.update(id, func() { p.Liveness.RecordFailure(id, transport.ErrConnLost, true) })
}

// allHealthy reports whether a leader is known and every other member responded to the last poll
// and is still connected. It cannot detect a member that has hung since, because its connections
// stay open; a hung leader, however, is soon replaced.
func (p *Monitor) allHealthy() bool {
	if _, known := p.State.LeaderTerm(); !known {
		return false
	}
	for _, s := range p.State.Servers() {
		if id := string(s.ID); id != p.State.ID {
			if m := p.Liveness.Status(id); !m.Alive || m.Missed || !p.Trans.Connected(id) {
				return false
			}
		}
	}
	return true
}

// update runs the record callback and signals a state change if it altered the member's
// client-visible status.
func (p *Monitor) update(id string, record func()) {
	before := p.Liveness.Status(id)
	record()
	after := p.Liveness.Status(id)
	if before.Heard = after.Heard; before != after {
		p.State.Changed.Broadcast()
	}
}

// AnnounceShutdown notifies the other members of a graceful shutdown, so they do not log warnings.
// It waits only briefly for them.
func (p *Monitor) AnnounceShutdown(ctx context.Context) {
	p.Liveness.shuttingDown.Store(true)
	text, err := json.Marshal(p.Progress())
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range p.State.Servers() {
		if id := string(s.ID); id != p.State.ID && p.Liveness.Alive(id) {
			wg.Go(func() { _, _ = p.Trans.Call(ctx, id, rpc.KindProgress, text) }) // best effort
		}
	}
	wg.Wait()
}

// HandleProgress returns this node's progress. The request may carry the sender's progress, as a
// shutdown notice.
func (p *Monitor) HandleProgress(from string, text []byte) ([]byte, error) {
	var q Progress
	if len(text) > 0 && json.Unmarshal(text, &q) == nil && q.Ending {
		p.update(from, func() { p.Liveness.recordResponse(from, q) })
	}
	p.Liveness.recordInbound(from)
	return json.Marshal(p.Progress())
}

// OldBinaryError describes a member that was started with a binary older than the cluster version.
type OldBinaryError struct{ knows, cluster uint64 }

func (e *OldBinaryError) Error() string {
	return fmt.Sprintf("its binary knows cluster versions up to %d, and the cluster is at %d", e.knows, e.cluster)
}

// SnapshotState is what a member reports about its snapshot activity. Members use it to stagger
// their snapshots, which tend to become due at the same time and often share a disk.
type SnapshotState int32

// Snapshot states. The values are part of the wire format.
const (
	NoSnapshot    SnapshotState = iota
	WantsSnapshot               // a snapshot is due and the node is polling its peers
	WritesSnapshot
)
