package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/transport"
)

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
type discovery struct {
	listened atomic.Bool // the listening period is over
	// peers are the uninitialized nodes with which this node may bootstrap. It is empty if another
	// node takes precedence.
	peers     atomic.Pointer[[]string]
	duplicate atomic.Bool // a duplicate of this node's ID in another cluster has been logged
}

// listen holds an uninitialized node back for listenTime. A node that is configured to join skips
// the wait.
func (l *lifecycle) listen() {
	if id := l.state.identity(); id.State == datadir.Pristine && !l.shouldJoin(id) && !l.newAddress {
		sleep(l.tasks.ctx, listenTime)
	}
	l.discovery.listened.Store(true)
	l.state.changed.Broadcast()
}

// awaitDiscovery waits until this node knows whether it serves standalone.
func (l *lifecycle) awaitDiscovery() {
	for {
		changed := l.state.changed.C()
		if id := l.state.identity(); id.State != datadir.Pristine || l.shouldJoin(id) || l.discovery.listened.Load() {
			return
		}
		select {
		case <-changed:
		case <-l.tasks.ctx.Done():
			return
		}
	}
}

// mayBootstrapWith reports whether this uninitialized node may bootstrap a cluster with the node
// id.
func (l *lifecycle) mayBootstrapWith(id string) bool {
	ids := l.discovery.peers.Load()
	return ids != nil && slices.Contains(*ids, id)
}

// claimed is called when a node of another cluster addresses this node as a member. An
// uninitialized node persists the caller as a seed, so it joins that cluster even after a restart.
// A node that has already bootstrapped can only log the conflict.
func (l *lifecycle) claimed(by transport.Peer) {
	id := l.state.identity()
	switch {
	case by.Cluster == "" || by.Addr == "" || by.Cluster == id.UUID || slices.Contains(id.Former, by.Cluster):
		// Only this data directory could have bootstrapped that cluster, so it has no other
		// members.
	case id.State == datadir.Pristine:
		if !slices.Contains(id.Seeds, by.Addr) && !l.wasRemoved(by) {
			l.recordCaller(by)
		}
	case id.State == datadir.Founded && !l.discovery.duplicate.Swap(true):
		l.log.Error("two clusters have a node of this name: a member of the other one takes this node for one of its own; clients may write to both, so stop the cluster whose data you do not need",
			"cluster", id.Cluster, "other-cluster", by.Cluster, "called-by", by.ID, "at", by.Addr)
	}
}

// wasRemoved reports whether the caller says it was removed from its cluster; removed nodes keep
// polling their former peers. A caller that does not respond counts as a member.
func (l *lifecycle) wasRemoved(by transport.Peer) bool {
	ctx, cancel := context.WithTimeout(l.tasks.ctx, listenTime/2)
	defer cancel()
	_, caller, err := cloneguard.Who(ctx, l.trans, by.Addr)
	return err == nil && caller.Left
}

func (l *lifecycle) recordCaller(by transport.Peer) {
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
	l.state.changed.Broadcast()
}
