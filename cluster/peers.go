package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// peers polls the other members for their progress and reports this node's own.
type peers struct {
	state    *core
	tasks    *taskGroup
	log      *slog.Logger
	machine  *fsm.Machine
	trans    *transport.Transport
	watchdog *poison.Watchdog
	network  Network
	ports    api.Ports

	disk          *diskHealth
	divergence    *divergence
	lifecycle     *lifecycle
	snapshotState func() snapshotState
	cloneGuard    *cloneguard.Claims
	// dropFeeds releases what the leader holds on behalf of nodes for which gone returns true.
	dropFeeds func(gone func(id string) bool)

	liveness  liveness
	referrals referrals
}

// progress is the status that a node reports to its peers. It is encoded as JSON.
type progress struct {
	Role        api.Role
	Term        uint64
	Last        uint64  // last log index; a leader may still be writing it
	Commit      uint64  // highest stored index known to be committed
	LastContact int64   // milliseconds since the leader's last contact; 0 on the leader
	Short       bool    // the disk is nearly full or hung
	Diverged    bool    // the state differs from the rest of the cluster
	Ending      bool    // the node is shutting down
	Network     Network // empty from older binaries
	Knows       uint64  // newest supported cluster version; 0 if unreported
	Snapshot    snapshotState
	Waits       bool       `json:",omitempty"` // the clone guard has not yet allowed the node to vote
	Ports       *api.Ports `json:",omitempty"` // nil from older binaries
	// Busy indicates that the node is applying a slow entry or replaying its log.
	Busy bool `json:",omitempty"`
	// Unreachable maps the members that the node cannot connect to, to the errors.
	Unreachable map[string]string `json:",omitempty"`
}

// progressRequest is the optional body of a progress RPC. Older binaries send nothing, or only
// their progress.
type progressRequest struct {
	progress
	Referral *referral `json:",omitempty"`
}

// progress returns this node's own progress.
func (p *peers) progress() progress {
	r := p.state.raft.Load()
	if r == nil {
		return progress{Role: p.role(), Network: p.network, Knows: p.state.maxVersion, Ports: &p.ports}
	}
	own := progress{
		Ports: &p.ports, Ending: p.liveness.shuttingDown.Load(), Role: p.role(), Network: p.network, Knows: p.state.maxVersion,
		Waits: !p.cloneGuard.Votes(), Snapshot: p.snapshotState(), Short: p.disk.Short() || p.disk.hung(), Diverged: p.divergence.isDiverged(),
		Term: r.CurrentTerm(), Last: r.LastIndex(), Commit: min(r.CommitIndex(), r.LastIndex()),
	}
	own.Busy = p.watchdog.Slow().Index != 0 || p.state.applied.index.Load() < p.state.applied.boot.Load()
	own.Unreachable = p.liveness.unreachable(p.state.servers())
	if own.Role != api.Leader {
		if at := r.LastContact(); !at.IsZero() {
			own.LastContact = time.Since(at).Milliseconds()
		}
	}
	return own
}

// role returns this node's current role.
func (p *peers) role() api.Role {
	if p.state.identity().State == datadir.Left {
		return api.Removed
	}
	r := p.state.raft.Load()
	if r == nil {
		if p.lifecycle.standalone() {
			return api.Leader // a cluster of one
		}
		return api.Follower
	}
	switch state := r.State(); {
	case p.divergence.isDiverged():
		return api.Diverged
	case state == raft.Leader:
		return api.Leader
	case state == raft.Candidate:
		return api.Candidate
	}
	servers := p.state.servers()
	for _, s := range servers {
		if string(s.ID) == p.state.id && s.Suffrage != raft.Voter {
			return api.Learner
		}
	}
	if len(servers) == 0 && p.state.identity().State == datadir.Pledged && r.State() != raft.Shutdown {
		return api.Learner // just joined; no configuration received yet
	}
	return api.Follower
}

// fetchProgress requests a node's progress. If the node's binary is too old to apply the log, the
// result comes with an *OldBinaryError.
func (p *peers) fetchProgress(ctx context.Context, id string) (its progress, err error) {
	if id == p.state.id {
		return p.progress(), nil
	}
	text, err := p.trans.Call(ctx, id, kindProgress, nil)
	if err == nil {
		err = json.Unmarshal(text, &its)
	}
	if knows, cluster := max(its.Knows, feature.First), p.machine.Version(); err == nil && knows < cluster {
		err = &oldBinaryError{knows, cluster}
	}
	return its, err
}

// pollVoters returns the progress of every other voter that responds.
func (p *peers) pollVoters(ctx context.Context) map[string]progress {
	type reply struct {
		id string
		p  progress
		ok bool
	}
	others := p.state.otherVoters()
	replies := make(chan reply, len(others))
	for _, id := range others {
		go func() {
			its, err := p.fetchProgress(ctx, id)
			replies <- reply{id, its, err == nil}
		}()
	}
	answered := map[string]progress{}
	for range others {
		if r := <-replies; r.ok {
			answered[r.id] = r.p
		}
	}
	return answered
}

// bestSuccessor returns the best voter to transfer leadership to, and its progress. id is "" if no
// eligible voter responds.
func (p *peers) bestSuccessor(ctx context.Context) (id string, its progress) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	return pickSuccessor(p.pollVoters(ctx))
}

// pickSuccessor picks a voter that has not diverged, preferring free disk space and then the
// longest log.
func pickSuccessor(voters map[string]progress) (best string, of progress) {
	for id, p := range voters {
		better := best == "" || of.Short && !p.Short || of.Short == p.Short && p.Last > of.Last
		if !p.Diverged && better {
			best, of = id, p
		}
	}
	return best, of
}

// pollAll polls all other members concurrently and records the results.
func (p *peers) pollAll() {
	ctx, cancel := context.WithTimeout(p.tasks.ctx, pollTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range p.state.servers() {
		if id := string(s.ID); id != p.state.id {
			wg.Go(func() {
				its, err := p.fetchProgress(ctx, id)
				if err == nil && p.liveness.newMismatch(id, its.Network, p.network) {
					p.log.Warn("a member runs with another --network; start all of them with the same one, or leaders may change without need",
						"member", id, "network", its.Network, "here", p.network)
				}
				p.update(id, func() {
					if err == nil {
						p.liveness.recordResponse(id, its)
					} else {
						p.liveness.recordFailure(id, err, ctx.Err() == nil)
					}
				})
			})
		}
	}
	wg.Wait()
	p.dropFeeds(func(id string) bool { return p.liveness.hung(id) || !p.state.inConfig(id) })
}

// allHealthy reports whether a leader is known and every other member answered the last poll and is
// still connected. A hung member keeps its connections, but a hung leader is soon deposed.
func (p *peers) allHealthy() bool {
	if _, known := p.state.leaderTerm(); !known {
		return false
	}
	for _, s := range p.state.servers() {
		if id := string(s.ID); id != p.state.id {
			if m := p.liveness.status(id); !m.Alive || m.Missed || !p.trans.Connected(id) {
				return false
			}
		}
	}
	return true
}

// update calls record and signals a change if the member's client-visible status differs afterward.
func (p *peers) update(id string, record func()) {
	before := p.liveness.status(id)
	record()
	after := p.liveness.status(id)
	if before.Heard = after.Heard; before != after {
		p.state.changed.Broadcast()
	}
}

// announceShutdown notifies the other members of a graceful shutdown, so they do not log warnings.
// It waits only briefly for them.
func (p *peers) announceShutdown(ctx context.Context) {
	p.liveness.shuttingDown.Store(true)
	text, err := json.Marshal(p.progress())
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range p.state.servers() {
		if id := string(s.ID); id != p.state.id && p.liveness.alive(id) {
			wg.Go(func() { _, _ = p.trans.Call(ctx, id, kindProgress, text) }) // best effort
		}
	}
	wg.Wait()
}

// handleProgress returns this node's progress. The request may carry a shutdown notice or a
// referral.
func (p *peers) handleProgress(from string, text []byte) ([]byte, error) {
	var q progressRequest
	if len(text) > 0 && json.Unmarshal(text, &q) == nil {
		if q.Ending {
			p.update(from, func() { p.liveness.recordResponse(from, q.progress) })
		}
		if q.Referral != nil {
			p.referrals.add(*q.Referral, time.Now())
		}
	}
	return json.Marshal(p.progress())
}

// oldBinaryError describes a member that was started with a binary older than the cluster version.
type oldBinaryError struct{ knows, cluster uint64 }

func (e *oldBinaryError) Error() string {
	return fmt.Sprintf("its binary knows cluster versions up to %d, and the cluster is at %d", e.knows, e.cluster)
}

// snapshotState lets members stagger their snapshots, which fall due at about the same time and
// often share a disk.
type snapshotState int32

// Snapshot states. The values are part of the wire format.
const (
	noSnapshot    snapshotState = iota
	wantsSnapshot               // a snapshot is due and the node is polling its peers
	writesSnapshot
)
