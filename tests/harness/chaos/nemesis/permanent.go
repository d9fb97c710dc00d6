//go:build linux

package nemesis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
)

// An injector starts a fault in a node.
type injector func(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error)

// nodeKind is a kind of fault that hits a given node and its links, and can last forever.
type nodeKind struct {
	name   string
	group  group
	inject injector
	// mild, if set, injects a form of the fault that leaves the node a healthy voter.
	mild injector
	// outsideOnly is set if the fault cannot end at once, so it never hits the majority.
	outsideOnly bool
	// blocks is set if the node cannot be killed during the fault.
	blocks bool
	varies bool // see Fault.Varies
}

// stallKind covers many different faults, one for each volume.Place, so it is drawn more often than the other kinds.
var stallKind = &nodeKind{name: "stall", group: disks, inject: stallAnywhere, mild: stallOutputs, blocks: true}

// nodeKinds lists the faults that can be permanent. To add a fault, add a row.
var nodeKinds = []*nodeKind{
	{name: "cut", group: networks, inject: cutLinks},
	{name: "cut-one-way", group: networks, inject: cutOneWay},
	{name: "no-connect", group: networks, inject: noConnect},
	{name: "refuse", group: networks, inject: refuseLinks},
	{name: "flap-link", group: networks, inject: flapLinks, varies: true},
	{name: "mtu", group: networks, inject: smallMTU},
	{name: "slow-link", group: networks, inject: slowLinks},
	{name: "lossy-link", group: networks, inject: lossyLinks},
	{name: "slow-disk", group: disks, inject: slowDisk, mild: sluggishDisk},
	{name: "hung-disk", group: disks, inject: hungDisk, blocks: true},
	{name: "full-disk", group: disks, inject: fullDisk},
	stallKind,
	{name: "pause", group: restarts, inject: func(e *Env, n *fleet.Node, _ *rand.Rand) (*Fault, error) { return e.paused([]*fleet.Node{n}), nil }},
	{name: "pause-loop", group: restarts, inject: pauseLoop, varies: true},
	{name: "kill", group: restarts, inject: func(e *Env, n *fleet.Node, _ *rand.Rand) (*Fault, error) { return e.killed([]*fleet.Node{n}), nil }},
	{name: "crash-loop", group: restarts, inject: crashLoop, varies: true},
	{name: "diverge", group: restarts, inject: diverge, outsideOnly: true},
	{name: "priority", group: restarts, inject: highPriority, outsideOnly: true},
	{name: "catch-up", group: restarts, inject: catchUp, outsideOnly: true, varies: true},
	{name: "replace-loop", group: restarts, inject: replaceLoop, outsideOnly: true, varies: true},
	{name: "transfer-loop", group: requests, inject: transferLoop, outsideOnly: true, varies: true},
}

// PermanentNames returns the kinds of faults that can be permanent.
func PermanentNames() (names []string) {
	for _, k := range nodeKinds {
		names = append(names, k.name)
	}
	return append(names, distance)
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
	// Permanent is false if the fault is healed before the majority must serve.
	Permanent bool
	// Mild is set for a permanent fault inside the majority.
	Mild bool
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

// A Planner draws plans. It draws each node's first permanent fault from a shuffled deck, so every kind occurs once
// before any kind repeats. The exception is stallKind, which gets extra draws.
type Planner struct {
	kinds     Schedule // without distance
	distances bool
}

// NewPlanner returns the planner of a seed. names are the kinds to use; none means all.
func NewPlanner(seed uint64, names []string) (*Planner, error) {
	if len(names) == 0 {
		names = PermanentNames()
	}
	p := &Planner{distances: slices.Contains(names, distance)}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == distance })
	for _, name := range names {
		if findNodeKind(name) == nil {
			return nil, fmt.Errorf("unknown permanent fault %q; choose from %s", name, strings.Join(PermanentNames(), ", "))
		}
	}
	if p.kinds = (Schedule{rnd: rand.New(rand.NewPCG(seed, 0x11fe)), names: names}); len(names) == 0 {
		return p, nil
	}
	// A run has only a few plans, so consecutive seeds start at different kinds.
	first := int(seed % uint64(len(names)))
	p.kinds.deck = slices.Concat(names[first:], names[:first])
	p.kinds.rnd.Shuffle(len(names)-1, func(i, j int) { p.kinds.deck[i], p.kinds.deck[j] = p.kinds.deck[j], p.kinds.deck[i] })
	return p, nil
}

// Spreads draws whether the next plan's voters are at different distances; see Env.Spread.
func (p *Planner) Spreads() bool {
	return p.distances && (p.kinds.rnd.IntN(2) == 0 || len(p.kinds.names) == 0)
}

// Next draws a plan for a group. The leader is outside the majority three times out of four.
func (p *Planner) Next(e *Env) (Plan, error) {
	leader, nodes, err := e.roles(p.kinds.rnd)
	if err != nil {
		return Plan{}, err
	}
	if nodes = append(nodes, leader); p.kinds.rnd.IntN(4) > 0 {
		slices.Reverse(nodes)
	}
	return p.draw(nodes[:e.minority()], nodes[e.minority():]), nil
}

// draw returns a plan with at least two permanent faults, if the kinds allow that. The plan has one of two forms. In
// the first, each node outside the majority has two permanent faults, and a third of the time a member of the majority
// also gets a temporary fault. In the second, each node outside has one permanent fault, and a member of the majority
// has a mild one.
func (p *Planner) draw(outside, majority []*fleet.Node) Plan {
	r, plan := p.kinds.rnd, Plan{Majority: majority}
	if len(p.kinds.names) == 0 {
		return plan
	}
	pairs := r.IntN(2) == 0
	mild := p.pick(func(k *nodeKind) bool { return k.mild != nil })
	for _, n := range outside {
		first := stallKind
		if !slices.Contains(p.kinds.names, stallKind.name) || r.IntN(3) > 0 {
			first = findNodeKind(p.kinds.draw())
		}
		plan.Hits = append(plan.Hits, Hit{Kind: first.name, Node: n, Permanent: true})
		if second := p.pick(func(k *nodeKind) bool { return mayShareNode(first, k) }); second != nil && (pairs || mild == nil) {
			plan.Hits = append(plan.Hits, Hit{Kind: second.name, Node: n, Permanent: true})
		}
	}
	member := majority[r.IntN(len(majority))]
	if len(plan.Hits) == len(outside) && mild != nil {
		plan.Hits = append(plan.Hits, Hit{Kind: mild.name, Node: member, Permanent: true, Mild: true})
	} else if k := p.pick(func(k *nodeKind) bool { return !k.outsideOnly }); k != nil && r.IntN(3) == 0 {
		plan.Hits = append(plan.Hits, Hit{Kind: k.name, Node: member})
	}
	r.Shuffle(len(plan.Hits), func(i, j int) { plan.Hits[i], plan.Hits[j] = plan.Hits[j], plan.Hits[i] })
	// A backlog needs a cluster that still takes writes.
	slices.SortStableFunc(plan.Hits, func(a, b Hit) int { return boolToInt(b.Kind == "catch-up") - boolToInt(a.Kind == "catch-up") })
	return plan
}

// pick returns one of the planner's kinds that fits, or nil.
func (p *Planner) pick(fits func(*nodeKind) bool) *nodeKind {
	for _, i := range p.kinds.rnd.Perm(len(p.kinds.names)) {
		if k := findNodeKind(p.kinds.names[i]); fits(k) {
			return k
		}
	}
	return nil
}

// mayShareNode reports whether one node can have both faults.
func mayShareNode(a, b *nodeKind) bool {
	if a.group > b.group {
		a, b = b, a
	}
	return a != b && (a.group != b.group || a.group == networks) && !(a.group == restarts && b.blocks)
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Hit injects a fault into a node, using r for its random choices. The fleet must have volumes and stalls.
func (e *Env) Hit(h Hit, r *rand.Rand) (*Fault, error) {
	return e.start(h.Kind, func() (*Fault, error) {
		k := findNodeKind(h.Kind)
		inject := k.inject
		if h.Mild {
			inject = k.mild
		}
		f, err := inject(e, h.Node, r)
		if err == nil {
			f.Nodes, f.Varies = []string{h.Node.Name}, k.varies
		}
		return f, err
	})
}
