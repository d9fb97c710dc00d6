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

// lifecycle changes the state of the data directory while its node runs: from pristine to
// founded (a cluster of its own) or pledged (to another node's cluster), and finally to
// left.
type lifecycle struct {
	*core
	disk      *diskState
	former    *formerCluster
	startRaft func() error // launcher.start; mu is held

	mu       sync.Mutex    // held while the state of the data directory changes
	inviting string        // guarded by mu; the node that this fresh node is asking for a pledge
	pledges  atomic.Uint64 // pledges given, including repeated ones
	outset   outset
	hearsay  hearsay
}

// step saves a new state of the data directory durably, and tells the transport. The caller
// holds l.mu.
func (l *lifecycle) step(id datadir.Identity) error {
	if err := l.dir.Save(id); err != nil {
		return fmt.Errorf("data dir: %w", err)
	}
	l.changed.Broadcast()
	l.trans.SetIdentity(l.wireIdentity())
	return nil
}

// requireVersion makes the data directory refuse binaries that do not know a cluster version.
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

// alone reports whether this is a fresh node that serves as a cluster of one.
func (l *lifecycle) alone() bool {
	id := l.identity()
	return id.State == datadir.Pristine && !l.joins(id) && l.outset.listened.Load()
}

// joins reports whether a fresh node should join a cluster instead of founding one.
func (l *lifecycle) joins(id datadir.Identity) bool { return len(l.cfg.Join) > 0 || len(id.Seeds) > 0 }

// seeds say where to ask, without this node's own address. findSeeds looks them up.
func (l *lifecycle) seeds(id datadir.Identity) []string {
	var all []string
	for _, seed := range append(slices.Clone(l.cfg.Join), id.Seeds...) {
		if seed != l.trans.Addr() && !slices.Contains(all, seed) {
			all = append(all, seed)
		}
	}
	return all
}

// mayFound says why a fresh node must not found a cluster. ErrNoLeader means: not yet. Callers
// try again then.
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

// foundCluster makes a pristine node a cluster of one, durably. Raft then elects it.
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
		// The new state is saved; only a restart can continue from it.
		l.fail(err)
		return err
	}
	return nil
}

// pledgeRequest asks a node to promise that it belongs to a cluster.
type pledgeRequest struct {
	Cluster string
	Inviter string   // the id of the node that asks
	ID      string   // the id that the asked node should have
	Seeds   []string // Raft addresses of members
	// Known: the id is already in the configuration. So a node that is still pristine has
	// lost its data, and must not be taken for the old one.
	Known bool
	// Learner: the node should stay without a vote, even if it has to ask again.
	Learner bool
	// Version is the cluster version.
	Version uint64
	// Incarnation counts the nodes that have had this id, if it was used before.
	Incarnation uint64 `json:",omitempty"`
}

// pledge answers a pledgeRequest. It durably promises to belong to that cluster and never to
// found one. It can be repeated.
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
		// Its join was cancelled before it had any data.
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

// diskIsLost says what to do with a member that came back without its data.
func diskIsLost(id string, version uint64) string {
	again := "start this node again"
	if version < feature.ReusedNodeIDs {
		again = "start this node with a new --node-id and --join"
	}
	return fmt.Sprintf("node id %q is in use by a member, and this node has no data of it: if it is a new node, choose another --node-id; if its disk did not come back, mount it and start the node again; if the disk is lost, run RAFT.LEAVE %s at a member, and %s", id, id, again)
}

// release makes a node pristine again if its pledge is void. The node gets a new UUID, so what
// others were told of the old one stays true. Its Raft state must be empty. If it is not, the
// cluster exists after all, and nothing is changed.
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
	// A crash after this step leaves files of the old pledge. They are without state, and the
	// next founding or pledge replaces them.
	if err := l.step(id.Renewed()); err != nil {
		return err
	}
	l.raft.Store(nil)
	l.log.Warn("the cluster that this node had agreed to join was never founded; it is a fresh node again", "cluster", cluster, "invited-by", id.Inviter)
	l.changed.Broadcast()
	return nil
}

// removed notes that this node was removed, and ends its service. pledges is what l.pledges was
// before the node heard of it. If it has changed, the node was invited again, and is a member.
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

// A fresh node serves alone and founds a cluster of its own, unless it was told to join one.
// But its directory may be empty because the disk did not come back. Then the node is a member
// of a cluster that goes on without it, and must not found a second one. It cannot know that by
// itself, but the other members call it all the while. So it listens before its first answer.
// If a member of a cluster calls it, it asks there for admission.

const (
	// listenTime is how long a fresh node waits for calls of members that know it. Each of
	// them calls four times a second; the first call came within 31 ms.
	listenTime = 500 * time.Millisecond
	// maxCallers is how many members' addresses it notes. It needs fewer, and a stranger must
	// not make it write more.
	maxCallers = 16
)

// outset is what a fresh node learns about other nodes before it founds a cluster.
type outset struct {
	listened atomic.Bool // it has waited for calls of members that know it
	// founders are the other fresh nodes with which this one may found a cluster: all of them
	// are told to join each other. It is empty if another one of them is to begin.
	founders atomic.Pointer[[]string]
	twin     atomic.Bool // it was told that another cluster has a node of its name
}

// listen has a fresh node wait for calls from members of a cluster. Then its first answers may
// leave. A node that is told to join need not listen: it asks.
func (l *lifecycle) listen() {
	if id := l.identity(); id.State == datadir.Pristine && !l.joins(id) && !l.cfg.newAddress {
		pause(l.ctx, listenTime)
	}
	l.outset.listened.Store(true)
	l.changed.Broadcast()
}

// awaitSilence returns once this node knows whether it serves alone.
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

// foundsWith reports whether this fresh node, which was told to join, may found a cluster
// with another node that asks it for admission.
func (l *lifecycle) foundsWith(id string) bool {
	ids := l.outset.founders.Load()
	return ids != nil && slices.Contains(*ids, id)
}

// claimed is called if a node of another cluster calls this one as a member of its own. A
// fresh node notes the caller on disk, so that it asks there for admission after a
// restart, too. A node that has founded a cluster can only log it.
func (l *lifecycle) claimed(by transport.Peer) {
	id := l.identity()
	switch {
	case by.Cluster == "" || by.Addr == "" || by.Cluster == id.UUID || slices.Contains(id.Former, by.Cluster):
		// Only this data directory could have founded that cluster, so it has no other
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

// wasRemoved reports whether a caller says that it was removed from its cluster. Its process may
// still run, and ask the nodes that it knew who leads. A caller that says nothing counts as a
// member.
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
