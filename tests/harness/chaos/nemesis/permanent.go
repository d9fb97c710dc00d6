//go:build linux

package nemesis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
)

// nodeKind is a kind of fault that hits a given node and its links, and can last forever.
type nodeKind struct {
	name  string
	group group
	// outsideOnly is set if the fault cannot end at once, so it never hits the majority.
	outsideOnly bool
	inject      func(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error)
}

// nodeKinds lists the faults that can be permanent. To add a fault, add a row.
var nodeKinds = []*nodeKind{
	{"cut", networks, false, cutLinks},
	{"cut-one-way", networks, false, cutOneWay},
	{"no-connect", networks, false, noConnect},
	{"refuse", networks, false, refuseLinks},
	{"flap-link", networks, false, flapLinks},
	{"mtu", networks, false, smallMTU},
	{"slow-link", networks, false, slowLinks},
	{"lossy-link", networks, false, lossyLinks},
	{"slow-disk", disks, false, slowDisk},
	{"hung-disk", disks, false, hungDisk},
	{"full-disk", disks, false, fullDisk},
	{"pause", restarts, false, func(e *Env, n *fleet.Node, _ *rand.Rand) (*Fault, error) { return e.paused([]*fleet.Node{n}), nil }},
	{"pause-loop", restarts, false, pauseLoop},
	{"kill", restarts, false, func(e *Env, n *fleet.Node, _ *rand.Rand) (*Fault, error) { return e.killed([]*fleet.Node{n}), nil }},
	{"crash-loop", restarts, false, crashLoop},
	{"diverge", restarts, true, diverge},
	{"priority", restarts, true, highPriority},
	{"catch-up", restarts, true, catchUp},
	{"replace-loop", restarts, true, replaceLoop},
	{"transfer-loop", requests, true, transferLoop},
}

// PermanentNames returns the kinds of faults that can be permanent.
func PermanentNames() (names []string) {
	for _, k := range nodeKinds {
		names = append(names, k.name)
	}
	return names
}

func findNodeKind(name string) *nodeKind {
	if i := slices.IndexFunc(nodeKinds, func(k *nodeKind) bool { return k.name == name }); i >= 0 {
		return nodeKinds[i]
	}
	return nil
}

// A Hit is a fault for one node.
type Hit struct {
	Kind string
	Node *fleet.Node
	// Permanent is false inside the majority, where the fault is healed.
	Permanent bool
}

// A Plan is a majority of a group, and the faults in the order of their injection.
type Plan struct {
	Majority []*fleet.Node
	Hits     []Hit
	// Router, which the caller may set, is a healthy node of another group that must reach the majority.
	Router *fleet.Node
}

// Spared returns a member of the majority that gets no fault.
func (p Plan) Spared() *fleet.Node {
	return p.Majority[slices.IndexFunc(p.Majority, func(n *fleet.Node) bool {
		return !slices.ContainsFunc(p.Hits, func(h Hit) bool { return h.Node == n })
	})]
}

// A Planner draws plans. Every kind is the first permanent fault of a node once before any repeats.
type Planner struct{ kinds Schedule }

// NewPlanner returns the planner of a seed. names are the kinds to use; none means all.
func NewPlanner(seed uint64, names []string) (*Planner, error) {
	if len(names) == 0 {
		names = PermanentNames()
	}
	for _, name := range names {
		if findNodeKind(name) == nil {
			return nil, fmt.Errorf("unknown permanent fault %q; choose from %s", name, strings.Join(PermanentNames(), ", "))
		}
	}
	p := &Planner{Schedule{rnd: rand.New(rand.NewPCG(seed, 0x11fe)), names: names}}
	// A run has only a few plans, so consecutive seeds start at different kinds.
	first := int(seed % uint64(len(names)))
	p.kinds.deck = slices.Concat(names[first:], names[:first])
	p.kinds.rnd.Shuffle(len(names)-1, func(i, j int) { p.kinds.deck[i], p.kinds.deck[j] = p.kinds.deck[j], p.kinds.deck[i] })
	return p, nil
}

// Next draws a plan for a group. The leader is outside the majority three times out of four. Each node outside gets one
// or two faults, and in a third of the plans a node inside gets one.
func (p *Planner) Next(e *Env) (Plan, error) {
	r := p.kinds.rnd
	leader, nodes, err := e.roles(r)
	if err != nil {
		return Plan{}, err
	}
	if nodes = append(nodes, leader); r.IntN(4) > 0 {
		slices.Reverse(nodes)
	}
	plan := Plan{Majority: nodes[e.minority():]}
	other := func() *nodeKind { return findNodeKind(p.kinds.names[r.IntN(len(p.kinds.names))]) }
	for _, n := range nodes[:e.minority()] {
		kinds := []*nodeKind{findNodeKind(p.kinds.draw())}
		if second := other(); r.IntN(2) == 0 && mayShareNode(kinds[0], second) {
			kinds = append(kinds, second)
		}
		for _, k := range kinds {
			plan.Hits = append(plan.Hits, Hit{k.name, n, true})
		}
	}
	if k := other(); r.IntN(3) == 0 && !k.outsideOnly {
		plan.Hits = append(plan.Hits, Hit{k.name, plan.Majority[r.IntN(len(plan.Majority))], false})
	}
	r.Shuffle(len(plan.Hits), func(i, j int) { plan.Hits[i], plan.Hits[j] = plan.Hits[j], plan.Hits[i] })
	// A backlog needs a cluster that still takes writes.
	slices.SortStableFunc(plan.Hits, func(a, b Hit) int { return boolToInt(b.Kind == "catch-up") - boolToInt(a.Kind == "catch-up") })
	return plan, nil
}

// mayShareNode reports whether one node can have both faults. A process on a hung disk cannot be killed.
func mayShareNode(a, b *nodeKind) bool {
	if a.group > b.group {
		a, b = b, a
	}
	return a != b && (a.group != b.group || a.group == networks) && !(a.group == restarts && b.name == "hung-disk")
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Hit injects a fault into a node, using r for its random choices. The fleet must have volumes.
func (e *Env) Hit(h Hit, r *rand.Rand) (*Fault, error) {
	return e.start(h.Kind, func() (*Fault, error) {
		f, err := findNodeKind(h.Kind).inject(e, h.Node, r)
		if err == nil {
			f.Nodes = []string{h.Node.Name}
		}
		return f, err
	})
}
