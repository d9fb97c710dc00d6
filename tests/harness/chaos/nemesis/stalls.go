//go:build linux

package nemesis

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/volume"
)

// stallAnywhere blocks a node's file system calls at a random third or sixth of all places; see volume.Place.
func stallAnywhere(_ *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	return stall(n, somePlaces(r, []int{3, 3, 6}[r.IntN(3)]))
}

// stallOutputs blocks half of the places outside a node's data directory. The node remains a healthy voter.
func stallOutputs(_ *Env, n *fleet.Node, r *rand.Rand) (*Fault, error) {
	drawn := somePlaces(r, 2)
	return stall(n, func(p volume.Place) bool { return strings.HasPrefix(p.File, fleet.Outputs) && drawn(p) })
}

// somePlaces returns a predicate that matches about one in n places. It decides by a salted hash, so it also covers the
// places that no node has used yet.
func somePlaces(r *rand.Rand, n int) func(volume.Place) bool {
	salt := r.Uint64()
	return func(p volume.Place) bool { return int(sha256.Sum256(fmt.Append(nil, salt, p))[0])%n == 0 }
}

func stall(n *fleet.Node, matches func(volume.Place) bool) (*Fault, error) {
	s := n.Stalls.Begin(matches)
	return &Fault{effect: s, heal: func() error {
		s.Heal()
		return nil
	}}, nil
}
