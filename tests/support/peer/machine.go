// Package peer provides an in-memory Machine with its own log, for tests that compare it with a
// real Redis.
package peer

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Machine is a Machine with its own log. It encodes, decodes and applies every write as an entry.
type Machine struct {
	m      *fsm.Machine
	index  uint64
	spills float64    // see Tiering.Chance
	random *rand.Rand // nil without tiering
}

// NewMachine returns a Machine bootstrapped at the newest cluster version.
func NewMachine() (*Machine, error) {
	m := &Machine{m: fsm.New()}
	return m, m.bootstrap()
}

func (m *Machine) bootstrap() error {
	found := entry.Proposal{System: true, Commands: []entry.Command{
		system.ClusterInit("peer"), system.ClusterVersion(feature.Newest),
	}}
	_, err := m.apply(2, 0, found)
	return err
}

// Call is a command with the connection's state.
type Call struct {
	Proto int   // 2 or 3
	DB    int   // selected database
	Now   int64 // the clock, Unix milliseconds
	Args  [][]byte
}

// Do runs a command and returns its reply as RESP.
func (m *Machine) Do(c Call) ([]byte, error) {
	if _, err := m.m.Lookup(c.Args); err != nil {
		w := resp.NewWriter(c.Proto, nil)
		w.Error(resp.Error(err.Error()))
		return w.Bytes(), nil
	}
	return m.Run(c.Proto, c.Now, &entry.Proposal{DB: c.DB, Commands: []entry.Command{{Args: c.Args}}})
}

// Lookup resolves a command line, or returns the error that a client would receive.
func (m *Machine) Lookup(args [][]byte) (*spec.Command, error) { return m.m.Lookup(args) }

// Run runs commands resolved by Lookup and returns the reply. If any command writes, the proposal
// goes through the log.
func (m *Machine) Run(proto int, now int64, p *entry.Proposal) ([]byte, error) {
	writes := false
	for i := range p.Commands {
		decl, err := m.m.Lookup(p.Commands[i].Args)
		if err != nil {
			return nil, err
		}
		p.Commands[i].Read = decl.Kind != spec.Write
		writes = writes || decl.Kind == spec.Write
	}
	if writes {
		return m.apply(proto, now, *p)
	}
	return m.read(proto, now, *p)
}

// Watch returns the current versions of keys, for a conditional EXEC.
func (m *Machine) Watch(db int, now int64, keys [][]byte) ([]entry.Watch, error) {
	watches := make([]entry.Watch, len(keys))
	for i, key := range keys {
		watches[i] = entry.Watch{DB: db, Key: key}
	}
	if _, err := m.read(2, now, entry.Proposal{Atomic: true, Watches: watches}); err != nil {
		return nil, err
	}
	for i, version := range m.m.Versions(db, keys) {
		watches[i].Version = version
	}
	return watches, nil
}

// Set changes a cluster setting.
func (m *Machine) Set(name string, n int64, now int64) error {
	return m.SetValue(system.Value{Name: name, N: n}, now)
}

// SetValue is Set for a setting of any kind.
func (m *Machine) SetValue(v system.Value, now int64) error {
	_, err := m.apply(2, now, entry.Proposal{System: true, Commands: []entry.Command{system.SettingsSet(v)}})
	return err
}

// apply logs a proposal as an entry, which it encodes and decodes.
func (m *Machine) apply(proto int, now int64, p entry.Proposal) ([]byte, error) {
	w := resp.NewWriter(proto, nil)
	err := m.log(now, []entry.Proposal{p}, []*resp.Writer{w})
	return w.Bytes(), err
}

func (m *Machine) log(now int64, ps []entry.Proposal, replies []*resp.Writer) error {
	m.index++
	b := &entry.Batch{Version: feature.Newest, ID: m.index * 0x9E3779B97F4A7C15, Now: now, Proposals: ps}
	decoded, err := entry.Decode(entry.Append(nil, b))
	if err != nil {
		return err
	}
	if slices.ContainsFunc(ps, mixed) { // the encoding cannot mix reads with writes; the proposer runs its own reads
		decoded = b
	}
	m.m.Apply(fsm.Position{Index: m.index, Term: 1}, decoded, replies)
	m.spill()
	return nil
}

func mixed(p entry.Proposal) bool {
	return slices.ContainsFunc(p.Commands, func(c entry.Command) bool { return c.Read })
}

func (m *Machine) read(proto int, now int64, p entry.Proposal) ([]byte, error) {
	w := resp.NewWriter(proto, nil)
	for m.m.Read(&p, now, w) != nil {
		if err := m.log(now, nil, nil); err != nil { // the tick that the read requires
			return nil, err
		}
	}
	return w.Bytes(), nil
}

// Reload replaces the Machine with a copy restored from its snapshot.
func (m *Machine) Reload() error {
	var buf bytes.Buffer
	s := m.m.Snapshot()
	if _, err := s.WriteTo(&buf); err != nil {
		return err
	}
	fresh := m.m.NewEmpty()
	if err := fresh.Restore(&buf); err != nil {
		return err
	}
	m.m = fresh
	return nil
}

// WriteRDB writes the keys as an RDB file.
func (m *Machine) WriteRDB(w io.Writer) error {
	snap := m.m.Snapshot()
	defer snap.Release()
	file, err := snap.RDB(rdbfile.Options{Content: rdbfile.Keys})
	if err == nil {
		_, err = file.WriteTo(w)
	}
	return err
}

// Specs returns the declarations of all data commands.
func (m *Machine) Specs() []spec.Command { return m.m.Specs() }
