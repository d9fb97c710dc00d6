package promotion

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/cloneguard"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	// probeTimeout is how long a node has to answer a probe.
	probeTimeout = 2 * time.Second
	// probeLifetime is how long Commit relies on the probe that the plan was based on.
	probeLifetime = 15 * time.Second
)

// probe is what a learner found out about the other nodes.
type probe struct {
	ended     time.Time
	members   []string // IDs of those that answered
	groups    []string // names of those that serve
	hasLeader bool
}

// probed returns the node's state with the result of a probe, which is repeated if it is older than maxAge.
func (p *Promoter) probed(ctx context.Context, maxAge time.Duration) api.PromotionState {
	p.mu.Lock()
	found := p.lastProbe
	p.mu.Unlock()
	if time.Since(found.ended) >= maxAge {
		if found = p.probe(ctx); ctx.Err() == nil {
			p.mu.Lock()
			p.lastProbe = found
			p.mu.Unlock()
		}
	}
	s := p.describe()
	s.HasLeader = found.hasLeader || p.heardLeader(found.ended)
	for i := range s.Members {
		s.Members[i].Answers = slices.Contains(found.members, s.Members[i].ID)
	}
	for i := range s.Groups {
		s.Groups[i].Serves = slices.Contains(found.groups, s.Groups[i].Name)
	}
	return s
}

func (p *Promoter) probe(ctx context.Context) (found probe) {
	began, members := time.Now(), p.members()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { found.groups = p.Groups.Serving(ctx) })
	for i := range members {
		wg.Go(func() { members[i].Answers = members[i].ID != p.Replica.ID && p.answers(ctx, &members[i]) })
	}
	wg.Wait()
	for _, m := range members {
		if m.Answers {
			found.members = append(found.members, m.ID)
		}
	}
	// A leader that is heard in the first moments may have been cut off since.
	found.ended = time.Now()
	found.hasLeader = p.heardLeader(began.Add(found.ended.Sub(began) / 2))
	return found
}

// answers reports whether m is running. A listener that does not identify itself does not count, because
// proxies accept connections for nodes that they cannot reach.
func (p *Promoter) answers(ctx context.Context, m *api.PromotionMember) bool {
	peer, err := p.Trans.Identify(ctx, m.Raft)
	if refused, ok := errors.AsType[*transport.HandshakeError](err); ok && peer.ID == "" {
		return refused.Reason != transport.RefusedForeign && refused.Reason != transport.RefusedLoginEmpty // such as an expired certificate
	}
	switch {
	case peer.ID != m.ID:
		return false
	case !m.Voter: // a learner in another cluster may have been promoted
		return peer.Cluster != ""
	}
	return peer.Cluster == p.Replica.Identity().Cluster && !p.hasLeft(ctx, m.Raft)
}

// hasLeft reports whether the node at addr says that it is retired or removed.
func (p *Promoter) hasLeft(ctx context.Context, addr string) bool {
	_, process, err := cloneguard.Who(ctx, p.Trans, addr)
	return err == nil && process.Left
}

// heardLeader reports whether a leader has contacted this node after the given time.
func (p *Promoter) heardLeader(after time.Time) bool {
	_, _, known := p.Leadership.Leader()
	r := p.Replica.Raft.Load()
	return known && r != nil && r.LastContact().After(after)
}
