//go:build linux

package nemesis

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
)

// distance is the kind of fault that adds network latency between the voters. They all remain healthy.
const distance = "distance"

// roundTrips lists the round trips between the two most distant voters. The manual promises up to 500 ms, and the
// harness and the nodes need some of that time themselves.
var roundTrips = []time.Duration{30 * time.Millisecond, 120 * time.Millisecond, 250 * time.Millisecond, 480 * time.Millisecond}

// Spread moves one or two voters away from the others. The round trip between two voters is the sum of their distances.
func (e *Env) Spread(r *rand.Rand) (*Fault, error) {
	distances := []time.Duration{roundTrips[r.IntN(len(roundTrips))]}
	if r.IntN(3) == 0 {
		distances = []time.Duration{distances[0] * 4 / 5, distances[0] / 5}
	}
	return e.start(distance, func() (*Fault, error) {
		var heals []func() error
		f := &Fault{heal: func() (err error) {
			for _, heal := range heals {
				err = errors.Join(err, heal())
			}
			return err
		}}
		var notes []string
		for i, at := range r.Perm(len(e.Fleet.Nodes))[:len(distances)] {
			n := e.Fleet.Nodes[at]
			heal, err := e.Fleet.Net.Impair(bothWays([]*fleet.Node{n}, e.peers(n)), network.Impairment{Delay: distances[i] / 2})
			if err != nil {
				return nil, errors.Join(err, f.heal())
			}
			f.RoundTrip += distances[i]
			heals, f.Nodes, notes = append(heals, heal), append(f.Nodes, n.Name), append(notes, fmt.Sprint(distances[i]))
		}
		f.Note = strings.Join(notes, ",")
		return f, nil
	})
}
