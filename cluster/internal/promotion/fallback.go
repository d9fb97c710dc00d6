package promotion

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

// fallBackTimeout is how long a node without data waits for a silent new cluster.
const fallBackTimeout = 3 * time.Second

// mayFallBack reports whether the node may return to its old data while it has no new data. After a failed
// switch it may not, because each attempt restarts the node.
func (p *Promoter) mayFallBack() bool {
	id := p.Replica.Identity()
	return p.Failure == "" && id.Fallback != nil && id.State == datadir.Joiner
}

// WatchNewCluster makes the node a standby if the new cluster falls silent before the node has received its
// snapshot. The node can then be promoted, or follow the next notice.
func (p *Promoter) WatchNewCluster(ctx context.Context) {
	heard, received := time.Now(), int64(0)
	for r := p.Replica.Raft.Load(); r != nil && p.mayFallBack(); {
		if metas, _ := r.Snaps.List(); len(metas) > 0 || r.LastIndex() > 0 { // FallBack checks again
			return
		}
		// Raft records no contact while it receives a snapshot.
		size, _ := r.Snaps.Bytes()
		if size > received || time.Since(r.LastContact()) < noticeInterval || p.seedAnswers(ctx) {
			heard = time.Now()
		}
		if received = size; ctx.Err() == nil && time.Since(heard) > fallBackTimeout {
			p.mu.Lock()
			defer p.mu.Unlock()
			_ = p.switchLocked(api.Switch{FallBack: true}) // fails only if the node is switching already
			return
		}
		if !sleep.For(ctx, noticeInterval) {
			return
		}
	}
}

// seedAnswers reports whether a node that this node has joined through is a running member of its cluster.
func (p *Promoter) seedAnswers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	id := p.Replica.Identity()
	for _, seed := range id.Seeds {
		if peer, _ := p.Trans.Identify(ctx, seed); peer.Cluster == id.Cluster && !p.hasLeft(ctx, seed) {
			return true
		}
	}
	return false
}
