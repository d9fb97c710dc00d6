package typetest

import (
	"bytes"
	"math/rand/v2"
	"sync"

	"github.com/raftkv/raftkv/fsm"
)

// tiering applies to all nodes that the checks create. It is nil for none.
var tiering *tieringMode

type tieringMode struct {
	random           *rand.Rand // nil for all nodes and all entries
	checked, spilled bool
}

func (m *tieringMode) skips() bool { return m == nil || m.random != nil && m.random.IntN(3) == 0 }

func (m *tieringMode) enable(machine *fsm.Machine) *fsm.Machine {
	if !m.skips() {
		machine.SetTiering(&fsm.Tiering{NewFiles: func() fsm.ColdFiles { return new(oneFile) }, Fail: must, PageSize: 512})
	}
	return machine
}

func (m *tieringMode) spill(machine *fsm.Machine) {
	if machine.Spiller() == nil || m.skips() {
		return
	}
	for machine.Spiller().Step() {
	}
	m.checked, m.spilled = true, m.spilled || machine.ColdBytes() > 0
}

// oneFile is an fsm.ColdFiles that never reclaims anything.
type oneFile struct {
	fsm.ColdFiles // the methods that the checks do not reach

	mu     sync.Mutex
	values [][]byte
}

func (f *oneFile) Append(values [][]byte, refs []fsm.ColdRef) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, v := range values {
		refs[i] = fsm.ColdRef{File: 1, Offset: uint32(len(f.values)), Len: uint32(len(v))}
		f.values = append(f.values, bytes.Clone(v))
	}
	return nil
}

func (f *oneFile) Read(ref fsm.ColdRef) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return bytes.Clone(f.values[ref.Offset]), nil
}

func (f *oneFile) NewScanner() func(fsm.ColdRef) ([]byte, error) { return f.Read }
func (f *oneFile) Sealed() fsm.ColdUsage                         { return nil }
func (f *oneFile) Size() int64                                   { return 0 }
func (f *oneFile) Seal()                                         {}
func (f *oneFile) Close()                                        {}
