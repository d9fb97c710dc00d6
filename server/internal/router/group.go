package router

import (
	"bufio"
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/tunnel"
)

const (
	// The chosen node is probed every probeInterval, and must pass a read barrier within probeTimeout.
	probeInterval = 500 * time.Millisecond
	probeTimeout  = 500 * time.Millisecond
	// searchInterval replaces probeInterval while no node answers.
	searchInterval = 100 * time.Millisecond
	// followerGrace is how much longer than the leader a follower may take to answer, and still be chosen.
	followerGrace = 50 * time.Millisecond
	// dialTimeout limits a connection attempt, which may outlast the probe that began it.
	dialTimeout = 3 * time.Second
	// A node that has failed commands is avoided for minPenalty, and twice as long after each further failure.
	minPenalty, maxPenalty = 10 * time.Second, 5 * time.Minute
	// idleTimeout is how long a tunnel without clients stays open.
	idleTimeout = 30 * time.Second
)

// fitness ranks the nodes of a group.
type fitness uint8

const (
	unreachable fitness = iota
	slow                // its tunnel is alive, but it has not answered in time
	reachable           // it has no leader or is behind, but can serve local reads and wait for an election
	stopping            // it still serves, but is about to shut down
	avoided             // it passes barriers, but has failed commands
	leading
	// following is best: a follower hides the death of its leader from the commands in flight, and takes work from it.
	following
)

// A group chooses the node that serves the routed commands of one other group.
type group struct {
	router  *Router
	name    string
	recheck chan struct{} // capacity 1; asks for a probe now

	// These are guarded by Router.mu.
	chosen  *tunnel.Link  // nil if no node answers
	changed chan struct{} // closed and replaced after each round of probes
	wanted  bool          // a client has asked for a link since the last round
	down    time.Time     // since when no node has answered, or zero
	failed  *tunnel.Link  // commands have failed on it since the last round began; may be nil

	// Only watch uses these.
	nodes   map[nodeID]*node
	current *node
}

type nodeID struct{ group, id, addr string }

// A node is the tunnel to one node of a group.
type node struct {
	dial func(context.Context) (*tunnel.Link, error)

	// Only watch uses these.
	used       time.Time     // when it was last needed
	penalty    time.Duration // the length of the last penalty
	avoidUntil time.Time

	mu      sync.Mutex
	link    *tunnel.Link  // guarded by mu; may be nil or closed
	dialing chan struct{} // guarded by mu; closed when the attempt in progress ends, or nil
	retired bool          // guarded by mu
}

func newGroup(r *Router, name string) *group {
	return &group{router: r, name: name, recheck: make(chan struct{}, 1), changed: make(chan struct{}), nodes: make(map[nodeID]*node)}
}

// watch keeps a fit node chosen, until no client has needed the group for idleTimeout.
func (g *group) watch() {
	for wanted := time.Now(); ; {
		g.penalize()
		link := g.choose()
		if !g.publish(link, &wanted) {
			break
		}
		g.closeIdle()
		var lost <-chan struct{}
		interval := searchInterval
		if link != nil {
			lost, interval = link.Done(), probeInterval
		}
		select {
		case <-time.After(interval):
		case <-g.recheck:
		case <-lost:
		case <-g.router.ctx.Done():
		}
	}
	for _, n := range g.nodes {
		n.retire()
	}
}

// publish makes link the chosen one, and reports whether the group is still needed. wanted is the time of the last need.
func (g *group) publish(link *tunnel.Link, wanted *time.Time) bool {
	busy := false
	for _, n := range g.nodes {
		busy = busy || n.busy()
	}
	r := g.router
	r.mu.Lock()
	defer r.mu.Unlock()
	if g.wanted || busy {
		*wanted = time.Now()
	}
	if link != nil {
		g.down = time.Time{}
	} else if g.down.IsZero() {
		g.down = time.Now()
	}
	close(g.changed)
	g.chosen, g.changed, g.wanted = link, make(chan struct{}), false
	if time.Since(*wanted) > idleTimeout || r.ctx.Err() != nil {
		delete(r.groups, g.name)
		return false
	}
	return true
}

// penalize avoids the current node for a while if commands have failed there, or its tunnel has ended. A probe does not
// show every fault: a follower with a full disk passes barriers, and a link may drop only large packets.
func (g *group) penalize() {
	g.router.mu.Lock()
	failed := g.chosen != nil && (g.failed == g.chosen || g.chosen.Closed())
	g.failed = nil
	g.router.mu.Unlock()
	n, now := g.current, time.Now()
	if !failed || now.Before(n.avoidUntil) {
		return
	}
	if now.Sub(n.avoidUntil) > maxPenalty {
		n.penalty = 0
	}
	n.penalty = min(max(2*n.penalty, minPenalty), maxPenalty)
	n.avoidUntil = now.Add(n.penalty)
}

// rank lowers the fitness of a node that is being avoided.
func (n *node) rank(f fitness) fitness {
	if time.Now().Before(n.avoidUntil) {
		return min(f, avoided)
	}
	return f
}

// choose returns the link to the fittest node, or nil. It keeps the current node among equals, because a change flushes
// client-side caches.
func (g *group) choose() *tunnel.Link {
	candidates, best := g.candidates(), unreachable
	if !slices.Contains(candidates, g.current) {
		g.current = nil
	} else if best = g.current.rank(g.current.probe(g.router.ctx)); best == unreachable {
		g.current = nil
	}
	if best < following {
		if n, f := g.fittest(slices.DeleteFunc(candidates, func(n *node) bool { return n == g.current })); f > best {
			g.current = n
			g.router.Log.Debug("routing to another node", "group", g.name, "fitness", f)
		}
	}
	if g.current == nil {
		return nil
	}
	g.current.used = time.Now()
	return g.current.open()
}

// candidates returns the nodes that the group has announced, except learners in other regions.
func (g *group) candidates() (nodes []*node) {
	r := g.router
	peer, _ := r.state().Peer(g.name)
	for _, member := range peer.Nodes {
		if member.Distant || r.Tunnels == nil {
			continue
		}
		id := nodeID{peer.ID, member.ID, member.Raft}
		if g.nodes[id] == nil {
			g.nodes[id] = &node{dial: r.dialer(peer.ID, member)}
		}
		nodes = append(nodes, g.nodes[id])
	}
	return nodes
}

func (r *Router) dialer(groupID string, n shard.Node) func(context.Context) (*tunnel.Link, error) {
	return func(ctx context.Context) (*tunnel.Link, error) {
		nc, err := r.Tunnels.Dial(ctx, groupID, n)
		if err != nil {
			return nil, err
		}
		return tunnel.NewLink(nc), nil
	}
}

// fittest probes the nodes at once. Among equals it takes the first to answer, which is the nearest.
func (g *group) fittest(nodes []*node) (best *node, f fitness) {
	type result struct {
		node    *node
		fitness fitness
	}
	results := make(chan result, len(nodes))
	for _, n := range nodes {
		n.used = time.Now()
		go func() { results <- result{n, n.probe(g.router.ctx)} }()
	}
	var grace <-chan time.Time
	for range nodes {
		select {
		case r := <-results:
			if ranked := r.node.rank(r.fitness); ranked > f {
				best, f = r.node, ranked
			}
		case <-grace:
			return best, f
		}
		if f == following {
			break
		}
		if f == leading && grace == nil {
			grace = time.After(followerGrace)
		}
	}
	return best, f
}

// closeIdle closes the tunnels to the nodes that are no longer needed.
func (g *group) closeIdle() {
	for id, n := range g.nodes {
		if time.Since(n.used) > idleTimeout && !n.busy() {
			n.retire()
			delete(g.nodes, id)
		}
	}
}

// probe asks the node for its role, and has it run a read barrier.
func (n *node) probe(ctx context.Context) fitness {
	link := n.connect(ctx)
	if link == nil {
		return unreachable
	}
	c, err := link.Open(tunnel.Origin{Addr: "router"})
	if err != nil {
		return unreachable
	}
	defer c.Discard()
	_ = c.SetDeadline(time.Now().Add(probeTimeout))
	w := resp.NewWriter(2, nil)
	writeOp(w, OpRole)
	writeOp(w, OpSync)
	_, _ = c.Write(w.Bytes()) // the reads fail too
	r := bufio.NewReaderSize(c, 64)
	role, err := r.ReadBytes('\n')
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return slow
	case err != nil || role[0] != ':':
		return unreachable
	}
	switch synced, err := r.ReadBytes('\n'); {
	case err != nil || synced[0] != '+':
		return reachable
	case role[1] == '0'+RoleStopping:
		return stopping
	case role[1] == '0'+RoleLeader:
		return leading
	}
	return following
}

// connect returns the link, or nil if it cannot be opened within probeTimeout.
func (n *node) connect(ctx context.Context) *tunnel.Link {
	if link := n.open(); link != nil {
		return link
	}
	n.mu.Lock()
	if n.dialing == nil {
		n.dialing = make(chan struct{})
		go n.redial(ctx)
	}
	dialing := n.dialing
	n.mu.Unlock()
	wait(ctx, dialing, probeTimeout)
	return n.open()
}

func (n *node) redial(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	link, _ := n.dial(ctx) // the next probe tries again
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.dialing)
	n.dialing = nil
	if link != nil && (n.retired || n.link != nil && !n.link.Closed()) {
		go link.Close()
	} else if link != nil {
		n.link = link
	}
}

// open returns the link if it is open.
func (n *node) open() *tunnel.Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.link == nil || n.link.Closed() {
		return nil
	}
	return n.link
}

// busy reports whether any client has a connection to the node.
func (n *node) busy() bool {
	link := n.open()
	return link != nil && link.Clients() > 0
}

func (n *node) retire() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.retired = true; n.link != nil {
		go n.link.Close()
	}
}
