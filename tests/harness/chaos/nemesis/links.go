//go:build linux

package nemesis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
)

// Directions of the traffic between a node and its peers.
const (
	outgoing = iota
	incoming
	bothDirections
)

// peers returns all nodes but n.
func (e *Env) peers(n *fleet.Node) []*fleet.Node {
	return slices.DeleteFunc(slices.Clone(e.Fleet.Nodes), func(other *fleet.Node) bool { return other == n })
}

// links returns the paths between n and its peers, or in half of the calls only some of its peers.
func (e *Env) links(n *fleet.Node, direction int, r *rand.Rand) (paths []network.Path, peers []*fleet.Node, note string) {
	self, peers := []*fleet.Node{n}, e.peers(n)
	if r.IntN(2) == 0 {
		r.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
		peers = peers[:1+r.IntN(len(peers)-1)]
	}
	note = strings.Join(names(peers), ",")
	switch direction {
	case outgoing:
		return between(self, peers), peers, "to " + note
	case incoming:
		return between(peers, self), peers, "from " + note
	}
	return bothWays(self, peers), peers, "to and from " + note
}

// onLinks injects a fault into random links of n.
func (e *Env) onLinks(n *fleet.Node, direction int, r *rand.Rand, inject func([]*fleet.Node, []network.Path) (*Fault, error)) (*Fault, error) {
	paths, peers, note := e.links(n, direction, r)
	f, err := inject([]*fleet.Node{n}, paths)
	if err == nil {
		f.Note = strings.TrimSpace(f.Note + " " + note)
		if len(peers) < len(e.peers(n)) {
			f.Peers = names(peers)
		}
	}
	return f, err
}

// impair impairs random links of n, in one direction or both.
func (e *Env) impair(n *fleet.Node, r *rand.Rand, im network.Impairment, note string) (*Fault, error) {
	return e.onLinks(n, r.IntN(bothDirections+1), r, func(_ []*fleet.Node, paths []network.Path) (*Fault, error) {
		heal, err := e.Fleet.Net.Impair(paths, im)
		return &Fault{Note: note, heal: heal}, err
	})
}

func cutLinks(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	return e.onLinks(n, bothDirections, r, e.cut)
}

func cutOneWay(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	return e.onLinks(n, r.IntN(incoming+1), r, e.cut)
}

func refuseLinks(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	return e.onLinks(n, r.IntN(incoming+1), r, e.refuse)
}

func flapLinks(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	return e.onLinks(n, r.IntN(bothDirections+1), r, func(nodes []*fleet.Node, paths []network.Path) (*Fault, error) {
		return e.flapping(nodes, paths, r)
	})
}

// noConnect lets the existing connections live, like a firewall rule that was added later.
func noConnect(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	return e.impair(n, r, network.Impairment{NoConnect: true}, "")
}

func smallMTU(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	mtu := []int{576, 1280, 1400}[r.IntN(3)]
	return e.impair(n, r, network.Impairment{MTU: mtu}, fmt.Sprint(mtu))
}

// slowLinks adds latency or limits the rate.
func slowLinks(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	if delay := millis(r, 20, 600); r.IntN(2) == 0 {
		return e.impair(n, r, network.Impairment{Delay: delay}, delay.String())
	}
	kb := 8 << r.IntN(7)
	return e.impair(n, r, network.Impairment{Rate: kb << 10}, fmt.Sprint(kb, " KiB/s"))
}

func lossyLinks(e *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	percent := 5 + r.IntN(45)
	return e.impair(n, r, network.Impairment{Loss: float64(percent) / 100}, fmt.Sprint(percent, "%"))
}
