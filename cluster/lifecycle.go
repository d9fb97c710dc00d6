package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// lifecycle moves the data directory through its states: from uninitialized to bootstrapped (its
// own cluster) or joining (another cluster), and finally to left.
type lifecycle struct {
	*core
	disk      *diskState
	former    *formerCluster
	startRaft func() error // called with mu held

	mu       sync.Mutex    // held during state transitions
	inviting string        // guarded by mu; the node that this uninitialized node is inviting
	pledges  atomic.Uint64 // accepted invitations, including repeats
	outset   outset
	hearsay  hearsay
}

// transition persists a new identity and passes it to the transport. The caller must hold mu.
func (l *lifecycle) step(id datadir.Identity) error {
	if err := l.dir.Save(id); err != nil {
		return fmt.Errorf("data dir: %w", err)
	}
	l.changed.Broadcast()
	l.trans.SetIdentity(l.wireIdentity())
	return nil
}

// requireVersion records version in the data directory, so that older binaries refuse to open it.
func (l *lifecycle) requireVersion(version uint64) error {
	if id := l.identity(); id.WithVersion(version).ClusterVersion == id.ClusterVersion {
		return nil
	}
	if err := l.tooOld(version); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dir.Save(l.dir.Identity().WithVersion(version))
}

// standalone reports whether this node is uninitialized and serving as a cluster of one.
func (l *lifecycle) alone() bool {
	id := l.identity()
	return id.State == datadir.Pristine && !l.joins(id) && l.outset.listened.Load()
}

// shouldJoin reports whether an uninitialized node should join a cluster instead of bootstrapping.
func (l *lifecycle) joins(id datadir.Identity) bool { return len(l.cfg.Join) > 0 || len(id.Seeds) > 0 }

// seeds returns the unresolved join addresses, excluding this node's own.
func (l *lifecycle) seeds(id datadir.Identity) []string {
	var all []string
	for _, seed := range append(slices.Clone(l.cfg.Join), id.Seeds...) {
		if seed != l.trans.Addr() && !slices.Contains(all, seed) {
			all = append(all, seed)
		}
	}
	return all
}

// checkBootstrap returns an error if an uninitialized node must not bootstrap. ErrNoLeader means
// not yet, and callers retry.
func (l *lifecycle) mayFound() error {
	id := l.identity()
	switch {
	case id.State != datadir.Pristine:
		return nil
	case len(id.Seeds) > 0:
		return refusedf("%s has no data, but members of a cluster (%s) take it for one of theirs: it waits to join them", id.NodeID, id.Seeds[0])
	case !l.outset.listened.Load():
		return api.ErrNoLeader
	}
	return nil
}

// bootstrap durably turns an uninitialized node into a cluster of one and starts Raft.
func (l *lifecycle) foundCluster() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return api.ErrShutdown
	}
	if l.dir.Identity().State != datadir.Pristine {
		return nil
	}
	if err := l.mayFound(); err != nil {
		return err
	}
	id := l.dir.Identity()
	id.State, id.Cluster = datadir.Founded, id.UUID
	if err := l.step(id.WithVersion(l.cfg.knows)); err != nil {
		return err
	}
	l.log.Info("founding a cluster of one", "cluster", id.Cluster)
	if err := l.startRaft(); err != nil {
		// The new state is already on disk, so only a restart can recover.
		l.fail(err)
		return err
	}
	return nil
}

// invitation asks a node to commit to joining a cluster.
type pledgeRequest struct {
	Cluster string
	Inviter string   // ID of the sender
	ID      string   // expected ID of the receiver
	Seeds   []string // Raft addresses of members
	// Known indicates that ID is already a member. A receiver that is still uninitialized has lost
	// its data and must not take the old member's place.
	Known bool
	// Learner keeps the node a non-voter, even if it has to repeat the join.
	Learner bool
	// Version is the cluster version.
	Version uint64
	// Incarnation distinguishes this node from earlier nodes with the same ID.
	Incarnation uint64 `json:",omitempty"`
}

// acceptInvitation durably commits this node to joining the inviter's cluster and never
// bootstrapping its own. It is idempotent.
func (l *lifecycle) pledge(r pledgeRequest) (system.Member, error) {
	if err := l.tooOld(r.Version); err != nil {
		return system.Member{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.dir.Identity()
	switch {
	case l.ctx.Err() != nil:
		return system.Member{}, api.ErrShutdown
	case r.ID != id.NodeID:
		return system.Member{}, refusedf("the node at that address is %q, not %q", id.NodeID, r.ID)
	case id.State != datadir.Pristine && id.Cluster != r.Cluster:
		return system.Member{}, refusedForGood("%s already holds cluster %s; POST /join there", id.NodeID, id.Cluster)
	case id.State == datadir.Left:
		return system.Member{}, refusedf("%s has left this cluster; start it with a fresh --data-dir", id.NodeID)
	case id.State == datadir.Pledged && r.Incarnation > id.Incarnation && untouched(l.raft.Load()):
		// The previous join was canceled before the node received any data.
		id.Incarnation = r.Incarnation
		if err := l.step(id); err != nil {
			return system.Member{}, err
		}
		l.pledges.Add(1)
		return l.self(), nil
	case id.State == datadir.Founded || id.State == datadir.Pledged:
		l.pledges.Add(1)
		return l.self(), nil
	case r.Known:
		return system.Member{}, refusedForGood("%s", diskIsLost(r.ID, r.Version))
	case l.inviting != "" && (l.inviting != r.Inviter || id.NodeID < r.Inviter):
		return system.Member{}, refusedf("%s is inviting a node itself; if two nodes invite each other, the smaller id wins", id.NodeID)
	}
	id.State, id.Cluster, id.Seeds, id.Learner, id.Inviter = datadir.Pledged, r.Cluster, r.Seeds, r.Learner, r.Inviter
	id.Incarnation = r.Incarnation
	if err := l.step(id.WithVersion(r.Version)); err != nil {
		return system.Member{}, err
	}
	l.pledges.Add(1)
	l.log.Info("pledged to a cluster", "cluster", r.Cluster, "inviter", r.Inviter)
	if err := l.startRaft(); err != nil {
		l.fail(err)
		return system.Member{}, err
	}
	return l.self(), nil
}

// lostDiskAdvice returns the remedy for a member that came back without its data.
func diskIsLost(id string, version uint64) string {
	again := "start this node again"
	if version < feature.ReusedNodeIDs {
		again = "start this node with a new --node-id and --join"
	}
	return fmt.Sprintf("node id %q is in use by a member, and this node has no data of it: if it is a new node, choose another --node-id; if its disk did not come back, mount it and start the node again; if the disk is lost, run RAFT.LEAVE %s at a member, and %s", id, id, again)
}

// release cancels a pending join to a cluster that will never exist, making the node uninitialized
// again. The node gets a new UUID, so anything it proved about the old UUID stays true. If it has
// Raft state, the cluster does exist and release fails.
func (l *lifecycle) release(cluster string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id, r := l.dir.Identity(), l.raft.Load()
	if l.ctx.Err() != nil || id.State != datadir.Pledged || id.Cluster != cluster {
		return nil
	}
	if err := r.stop(); err != nil {
		return err
	}
	if !untouched(r) {
		return fmt.Errorf("a node says that cluster %s was never founded, but this node has data of it", cluster)
	}
	l.disk.Arm(false)
	if err := r.close(); err != nil {
		return err
	}
	// A crash after this point leaves empty stores behind, which the next bootstrap or join
	// replaces.
	if err := l.step(id.Renewed()); err != nil {
		return err
	}
	l.raft.Store(nil)
	l.log.Warn("the cluster that this node had agreed to join was never founded; it is a fresh node again", "cluster", cluster, "invited-by", id.Inviter)
	l.changed.Broadcast()
	return nil
}

// markRemoved records this node's removal and stops Raft. invitations is the invitation count from
// before the removal was learned; if it has changed, the node was invited back and remains a
// member.
func (l *lifecycle) removed(o outlook, pledges uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.dir.Identity()
	r := l.raft.Load()
	if l.ctx.Err() != nil || r == nil || id.State == datadir.Left || l.pledges.Load() != pledges {
		return nil
	}
	id.State = datadir.Left
	l.log.Warn("this node was removed from its cluster; stop it, and start it with a fresh --data-dir to join again", "cluster", id.Cluster)
	l.former.hear(o)
	if err := l.dir.Save(id); err != nil {
		return err
	}
	l.changed.Broadcast()
	l.wg.Go(func() { r.stop() })
	return nil
}

// An empty data directory may belong to a member whose disk was not mounted or was lost. Such a
// node must not bootstrap a second cluster. It cannot detect this locally, but its peers keep
// calling it, so an uninitialized node listens briefly before it serves, and joins any cluster that
// calls.

const (
	// listenTime is how long an uninitialized node waits for such calls. Each peer calls four times
	// a second; the first call was measured to arrive within 31 ms.
	listenTime = 500 * time.Millisecond
	// maxCallers caps the caller addresses stored on disk, so unauthenticated peers cannot grow the
	// file.
	maxCallers = 16
)

// discovery is what an uninitialized node learns about other nodes before it bootstraps.
type outset struct {
	listened atomic.Bool // the listening period is over
	// peers are the uninitialized nodes with which this node may bootstrap. It is empty if another
	// node takes precedence.
	founders atomic.Pointer[[]string]
	twin     atomic.Bool // a duplicate of this node's ID in another cluster has been logged
}

// listen holds an uninitialized node back for listenTime. A node that is configured to join skips
// the wait.
func (l *lifecycle) listen() {
	if id := l.identity(); id.State == datadir.Pristine && !l.joins(id) && !l.cfg.newAddress {
		pause(l.ctx, listenTime)
	}
	l.outset.listened.Store(true)
	l.changed.Broadcast()
}

// awaitDiscovery waits until this node knows whether it serves standalone.
func (l *lifecycle) awaitSilence() {
	for {
		changed := l.changed.C()
		if id := l.identity(); id.State != datadir.Pristine || l.joins(id) || l.outset.listened.Load() {
			return
		}
		select {
		case <-changed:
		case <-l.ctx.Done():
			return
		}
	}
}

// mayBootstrapWith reports whether this uninitialized node may bootstrap a cluster with the node
// id.
func (l *lifecycle) foundsWith(id string) bool {
	ids := l.outset.founders.Load()
	return ids != nil && slices.Contains(*ids, id)
}

// claimed is called when a node of another cluster addresses this node as a member. An
// uninitialized node persists the caller as a seed, so it joins that cluster even after a restart.
// A node that has already bootstrapped can only log the conflict.
func (l *lifecycle) claimed(by transport.Peer) {
	id := l.identity()
	switch {
	case by.Cluster == "" || by.Addr == "" || by.Cluster == id.UUID || slices.Contains(id.Former, by.Cluster):
		// Only this data directory could have bootstrapped that cluster, so it has no other
		// members.
	case id.State == datadir.Pristine:
		if !slices.Contains(id.Seeds, by.Addr) && !l.wasRemoved(by) {
			l.noteCaller(by)
		}
	case id.State == datadir.Founded && !l.outset.twin.Swap(true):
		l.log.Error("two clusters have a node of this name: a member of the other one takes this node for one of its own; clients may write to both, so stop the cluster whose data you do not need",
			"cluster", id.Cluster, "other-cluster", by.Cluster, "called-by", by.ID, "at", by.Addr)
	}
}

// wasRemoved reports whether the caller says it was removed from its cluster; removed nodes keep
// polling their former peers. A caller that does not respond counts as a member.
func (l *lifecycle) wasRemoved(by transport.Peer) bool {
	ctx, cancel := context.WithTimeout(l.ctx, listenTime/2)
	defer cancel()
	_, caller, err := cloneguard.Who(ctx, l.trans, by.Addr)
	return err == nil && caller.Left
}

func (l *lifecycle) noteCaller(by transport.Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.dir.Identity()
	if id.State != datadir.Pristine || slices.Contains(id.Seeds, by.Addr) || len(id.Seeds) == maxCallers {
		return
	}
	if len(id.Seeds) == 0 {
		l.log.Info("this node has no data, but a member of a cluster takes it for one of its own: it founds no cluster and asks to join that one",
			"cluster", by.Cluster, "called-by", by.ID, "at", by.Addr)
	}
	id.Seeds = append(slices.Clone(id.Seeds), by.Addr)
	if err := l.dir.Save(id); err != nil {
		l.log.Warn("cannot save which member called this node; it is forgotten at the next start", "error", err)
		l.dir.Assume(id)
	}
	l.changed.Broadcast()
}
