package membership

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
)

// An empty data directory may belong to a member whose disk was not mounted or was lost. Such a
// node must not bootstrap a second cluster. It cannot detect the situation locally, but its peers
// keep trying to contact it. An uninitialized node therefore waits briefly before it serves, and
// joins any cluster that contacts it.

const (
	// ListenTime is how long an uninitialized node waits to be contacted by an existing cluster.
	// Each peer tries four times a second; in measurements, the first attempt arrived within 31 ms.
	ListenTime = 500 * time.Millisecond
	// maxCallers caps the caller addresses stored on disk, so unauthenticated peers cannot grow the
	// file.
	maxCallers = 16
)

// discovery is what an uninitialized node learns about other nodes before it bootstraps.
type discovery struct {
	Listened atomic.Bool // the listening period is over
	// peers are the uninitialized nodes with which this node may bootstrap a cluster. The list is
	// empty if another node should bootstrap it instead.
	peers           atomic.Pointer[[]string]
	unproved        atomic.Bool // a peer that could not prove anything has claimed this node since Listen last checked
	warnUnproved    sync.Once
	loggedDuplicate atomic.Bool // set after logging that another cluster has a member with this node's ID
}

// Listen makes an uninitialized node wait for ListenTime, in case an existing cluster contacts it.
// A node with a join list asks to join meanwhile, but does not bootstrap either.
func (l *Lifecycle) Listen() {
	if l.State.Identity().State == datadir.Uninitialized && !l.NewAddress {
		for sleep.For(l.Tasks.Ctx, ListenTime) && l.Discovery.unproved.Swap(false) && l.State.Identity().State == datadir.Uninitialized {
		}
	}
	l.Discovery.Listened.Store(true)
	l.State.Changed.Broadcast()
}

// ClaimedWithoutProof is called when a peer addresses this uninitialized node as a member, but does not know its
// password. The peer may be of a cluster with another password or an older binary, so the node does not bootstrap
// while such calls continue. The peer may also be anyone, so the node stores nothing and does not call it.
func (l *Lifecycle) ClaimedWithoutProof(remote net.Addr) {
	if l.Discovery.Listened.Load() {
		return
	}
	l.Discovery.unproved.Store(true)
	l.Discovery.warnUnproved.Do(func() {
		l.Log.Warn("data directory is empty, and a peer that does not know this node's password lists it as a member; the node waits instead of bootstrapping; "+
			"mount its disk, or start it with that cluster's password", "remote", remote)
	})
}

// AwaitDiscovery waits until this node has decided whether to serve standalone or as part of a
// cluster.
func (l *Lifecycle) AwaitDiscovery() {
	_ = l.State.Changed.Until(l.Tasks.Ctx, func() bool {
		id := l.State.Identity()
		return id.State != datadir.Uninitialized || l.shouldJoin(id) || l.Discovery.Listened.Load()
	})
}

// mayBootstrapWith reports whether this uninitialized node may bootstrap a cluster with the given
// node.
func (l *Lifecycle) mayBootstrapWith(id string) bool {
	ids := l.Discovery.peers.Load()
	return ids != nil && slices.Contains(*ids, id)
}

// Claimed is called when a node of another cluster addresses this node as a member. An
// uninitialized node persists the caller as a seed, so it joins that cluster even after a restart.
// A node that has already bootstrapped can only log the conflict.
func (l *Lifecycle) Claimed(by transport.Peer) {
	id := l.State.Identity()
	switch {
	case by.Cluster == "" || by.Addr == "" || by.Cluster == id.UUID || slices.Contains(id.Former, by.Cluster):
		// Ignore the caller. In particular, a cluster whose ID came from this data directory could
		// only have been bootstrapped here, so it has no other members.
	case id.State == datadir.Uninitialized:
		if !slices.Contains(id.Seeds, by.Addr) && !l.wasRemoved(by) {
			l.recordCaller(by)
		}
	case l.State.Machine.Promotion() != nil, len(l.State.Machine.PendingNotices()) > 0: // the old members call until they get their notice
	case id.State == datadir.Bootstrapper && !l.Discovery.loggedDuplicate.Swap(true):
		l.Log.Error("this node's ID is in use in two clusters; clients may write to both, so stop the cluster whose data you do not need",
			"cluster", id.Cluster, "other-cluster", by.Cluster, "called-by", by.ID, "at", by.Addr)
	}
}

// wasRemoved reports whether the caller says it was removed from its cluster; removed nodes keep
// polling their former peers. A caller that does not respond counts as a member.
func (l *Lifecycle) wasRemoved(by transport.Peer) bool {
	ctx, cancel := context.WithTimeout(l.Tasks.Ctx, ListenTime/2)
	defer cancel()
	_, caller, err := cloneguard.Who(ctx, l.Trans, by.Addr)
	return err == nil && caller.Left
}

func (l *Lifecycle) recordCaller(by transport.Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := l.Dir.Identity()
	if id.State != datadir.Uninitialized || slices.Contains(id.Seeds, by.Addr) || len(id.Seeds) == maxCallers {
		return
	}
	if len(id.Seeds) == 0 {
		l.Log.Info("data directory is empty, but a peer lists this node as a member; joining instead of bootstrapping",
			"cluster", by.Cluster, "called-by", by.ID, "at", by.Addr)
	}
	id.Seeds = append(slices.Clone(id.Seeds), by.Addr)
	if err := l.Dir.Save(id); err != nil {
		l.Log.Warn("cannot save the address of the member that contacted this node; it will be lost on restart", "error", err)
		l.Dir.SetUnsaved(id)
	}
	l.report(id)
	l.State.Changed.Broadcast()
}
