package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/tests/support/memnet"
)

// A faultKind is something that can go wrong at a node or on its links.
type faultKind struct {
	name   string
	inject func(fault)
}

// A fault is one occurrence of a faultKind.
type fault struct {
	*simulation
	kind string
	node *simNode
}

// An effect is the part of a fault that concerns one node or one path.
type effect struct {
	kind  string
	nodes []*simNode
	undo  func() // nil if it cannot be healed
}

func (e *effect) within(nodes []*simNode) bool {
	return !slices.ContainsFunc(e.nodes, func(n *simNode) bool { return !slices.Contains(nodes, n) })
}

const ms = time.Millisecond

var (
	transfers      = faultKind{"transfers", repeatTransfers}
	leaderPriority = faultKind{"leader priority", func(f fault) { f.add(f.node.raisePriority()) }}
)

var faultKinds = append(stallKinds(), []faultKind{
	{"partition", func(f fault) { f.impair(f.others(), both, memnet.Impairment{Cut: true}) }},
	{"partial partition", func(f fault) { f.impair(f.somePeers(), both, memnet.Impairment{Cut: true}) }},
	{"one-way cut", func(f fault) { f.impair(f.somePeers(), pick(f.rand, outbound, inbound), memnet.Impairment{Cut: true}) }},
	{"no new connections", func(f fault) {
		f.impairSome(pick(f.rand, memnet.Impairment{DropSYN: true}, memnet.Impairment{RejectSYN: true}))
	}},
	{"loss of large packets", func(f fault) { f.impairSome(memnet.Impairment{MaxPacket: pick(f.rand, 500, 1400)}) }},
	{"lossy link", func(f fault) { f.impairSome(memnet.Impairment{Loss: pick(f.rand, 0.05, 0.2, 0.5)}) }},
	{"high latency", func(f fault) { f.impairSome(memnet.Impairment{Delay: pick(f.rand, 20*ms, 100*ms, 400*ms)}) }},
	{"low bandwidth", func(f fault) { f.impairSome(memnet.Impairment{Rate: pick(f.rand, 10<<10, 100<<10, 1<<20)}) }},
	{"flapping link", flapLinks},
	{"slow disk", func(f fault) { f.breakDisk(diskFault{latency: pick(f.rand, 30*ms, 100*ms, 300*ms, 900*ms)}) }},
	{"hung disk", func(f fault) { f.breakDisk(diskFault{hung: true}) }},
	{"full disk", func(f fault) { f.breakDisk(diskFault{full: true}) }},
	{"pause", func(f fault) { f.add(f.node.host.Pause()) }},
	{"repeated pauses", func(f fault) { f.alternate(f.node.host.Pause) }},
	{"crash", func(f fault) { f.add(f.node.crash()) }},
	{"power loss", func(f fault) {
		f.impair(f.others(), both, memnet.Impairment{Cut: true})
		f.add(f.node.crash())
	}},
	{"crash loop", func(f fault) { f.alternate(f.node.crash) }},
	{"divergence", diverge},
	transfers,
	leaderPriority,
	{"catching up", fallBehind},
	{"membership changes", replaceRepeatedly},
}...)

// stallKinds returns a kind for each place where a node waits for a disk. The place hangs, or is slow.
func stallKinds() (kinds []faultKind) {
	for i, place := range storeNames {
		kinds = append(kinds, faultKind{"stalled " + place, func(f fault) {
			f.breakDisk(diskFault{stores: 1 << i, hung: f.rand.IntN(2) == 0, latency: pick(f.rand, 30*ms, 350*ms, 900*ms, 3*time.Second)})
		}})
	}
	return kinds
}

func (s *simulation) inject(kind faultKind, n *simNode) {
	s.log.Info("fault", "kind", kind.name, "at", n, "leader", s.leader())
	kind.inject(fault{s, kind.name, n})
}

// heal undoes the chosen effects.
func (s *simulation) heal(chosen func(*effect) bool) {
	s.effects = slices.DeleteFunc(s.effects, func(e *effect) bool {
		if !chosen(e) || e.undo == nil {
			return false
		}
		e.undo()
		s.log.Info("healed", "kind", e.kind, "at", e.nodes)
		return true
	})
}

// permanentKinds returns the kinds of the faults in force.
func (s *simulation) permanentKinds() (kinds []string) {
	for _, e := range s.effects {
		kinds = append(kinds, e.kind)
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// add records an effect on the fault's node, or on its link to a peer.
func (f fault) add(undo func(), peer ...*simNode) {
	f.effects = append(f.effects, &effect{f.kind, append(peer, f.node), undo})
}

func (f fault) others() []*simNode {
	return slices.DeleteFunc(slices.Clone(f.nodes), func(n *simNode) bool { return n == f.node })
}

// somePeers returns at least one of the other nodes.
func (f fault) somePeers() []*simNode {
	peers := f.shuffle(f.others())
	return peers[:1+f.rand.IntN(len(peers))]
}

type direction string

const (
	outbound direction = "outbound"
	inbound  direction = "inbound"
	both     direction = "both"
)

func (f fault) impairSome(i memnet.Impairment) {
	f.impair(f.somePeers(), pick(f.rand, outbound, inbound, both), i)
}

func (f fault) impair(peers []*simNode, d direction, i memnet.Impairment) {
	f.log.Info("links", "peers", peers, "direction", d, "impairment", fmt.Sprintf("%+v", i))
	for _, peer := range peers {
		if d != inbound {
			f.add(f.fabric.Impair(f.node.host, peer.host, i), peer)
		}
		if d != outbound {
			f.add(f.fabric.Impair(peer.host, f.node.host, i), peer)
		}
	}
}

// rhythm draws how long a recurring fault lasts, and how long the pauses between its occurrences are.
func (f fault) rhythm() (on, off time.Duration) {
	on, off = f.between(100*ms, 2*time.Second), f.between(300*ms, 3*time.Second)
	f.log.Info("rhythm", "on", on, "off", off)
	return on, off
}

// recur switches something on and off until the returned function is called.
func (f fault) recur(on, off time.Duration, start func() (stop func())) (end func()) {
	return f.every(off, func(ctx context.Context) {
		defer start()()
		sleep.For(ctx, on)
	})
}

func (f fault) alternate(start func() (stop func())) {
	on, off := f.rhythm()
	f.add(f.recur(on, off, start))
}

func flapLinks(f fault) {
	on, off := f.rhythm()
	peers := f.somePeers()
	f.log.Info("links", "peers", peers)
	for _, peer := range peers {
		for _, ends := range [][2]*simNode{{f.node, peer}, {peer, f.node}} {
			f.add(f.recur(on, off, func() func() { return f.fabric.Impair(ends[0].host, ends[1].host, memnet.Impairment{Cut: true}) }), peer)
		}
	}
}

func (f fault) breakDisk(d diskFault) {
	if d.stores == 0 {
		d.stores = pick(f.rand, allStores, allStores, logStore, voteStore, snapshotStore)
	}
	f.log.Info("disk", "fault", fmt.Sprintf("%+v", d))
	f.add(f.node.disk.inject(d))
	if node := f.node.running(); node != nil && d.stores&snapshotStore != 0 {
		f.tasks.Go(func() { _ = node.Snapshot(f.ctx) }) // it is expected to fail or hang
	}
}

// diverge marks an outsider as diverged. Only a rebuild heals that, and a rebuild needs a leader.
func diverge(f fault) {
	f.node = pick(f.rand, f.outsiders...)
	if node := f.node.running(); node != nil && node.state.Raft.Load() != nil {
		f.log.Info("diverged", "at", f.node)
		if err := node.divergence.Set(datadir.Divergence{Index: node.state.Applied.Index.Load() + 1}); err == nil {
			f.add(nil)
		}
	}
}

// repeatTransfers keeps asking the leader to transfer leadership to the node, whatever its condition.
func repeatTransfers(f fault) {
	f.add(f.every(f.between(500*ms, 4*time.Second), func(ctx context.Context) {
		if node := f.leader().running(); node != nil {
			f.log.Info("transfer", "to", f.node, "error", node.Transfer(ctx, f.node.id))
		}
	}))
}

// fallBehind makes the node miss writes, and then limits the rate at which it can fetch them.
func fallBehind(f fault) {
	restart := f.missWrites(f.rand.IntN(2) == 0)
	f.impair(f.others(), inbound, memnet.Impairment{Rate: pick(f.rand, 50<<10, 500<<10)})
	restart()
}

// missWrites crashes the node and writes 2 MiB. With compact, the node then needs a snapshot.
func (f fault) missWrites(compact bool) (restart func()) {
	value := make([]byte, 256<<10)
	rand.NewChaCha8([32]byte{}).Read(value)
	restart = f.node.crash()
	ctx, cancel := context.WithTimeout(f.ctx, time.Second)
	defer cancel()
	for i := 0; i < 8 && ctx.Err() == nil; sleep.For(ctx, 20*ms) {
		if node := f.leader().running(); node != nil {
			submit(node, func([]byte, error) {}, [][]byte{[]byte("SET"), fmt.Append(nil, "backlog", i), value})
			i++
		}
	}
	for _, n := range f.others() {
		if node := n.running(); node != nil && compact {
			f.tasks.Go(func() { _ = node.Snapshot(f.ctx) }) // other faults may make it fail
		}
	}
	f.log.Info("backlog", "compacted", compact)
	return restart
}

// replaceRepeatedly keeps removing an outsider and adding it again with an empty disk. The core is a
// majority with and without it.
func replaceRepeatedly(f fault) {
	f.node = pick(f.rand, f.outsiders...)
	if f.node.replaced {
		return
	}
	f.node.replaced = true
	f.log.Info("replacing", "at", f.node)
	removed := false
	f.every(f.between(500*ms, 3*time.Second), func(ctx context.Context) {
		leader := f.leader().running()
		if leader == nil {
			return
		}
		var err error
		if removed {
			err = leader.Join(ctx, api.JoinRequest{ID: f.node.id, Raft: f.node.host.Addr()})
		} else if err = leader.Leave(ctx, f.node.id); err == nil {
			f.node.wipe()
		}
		f.log.Info("membership change", "join", removed, "error", err)
		removed = removed != (err == nil)
	})
	f.add(nil)
}
