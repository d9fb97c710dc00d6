package peer

import (
	"math/rand/v2"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// Tiering makes Machines keep their values on disk. A nil *Tiering means no tiering.
type Tiering struct {
	Config *fsm.Tiering
	// Chance is the probability that all values go cold after an entry.
	Chance float64
}

// NewMachine is like the function NewMachine.
func (t *Tiering) NewMachine() (*Machine, error) {
	if t == nil {
		return NewMachine()
	}
	m := &Machine{m: fsm.New(), spills: t.Chance, random: rand.New(rand.NewPCG(1, 1))}
	m.m.SetTiering(t.Config)
	if err := m.bootstrap(); err != nil {
		return nil, err
	}
	return m, m.Set(system.ColdValues, 1, 0)
}

// spill follows each entry. Its choices depend only on the number of entries, so a sequence can be repeated.
func (m *Machine) spill() {
	if m.random != nil && m.random.Float64() < m.spills {
		for m.m.Spiller().Step() {
		}
	}
}
