package fsm

import (
	"sync"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// KeepChanges has the effects of all later entries kept in a journal of size bytes, or in none
// if size is 0. Call it before the log is replayed, so that the journal has those entries, too.
// Readers of an earlier journal fail.
func (m *Machine) KeepChanges(size int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	applied := m.look().at.Index
	m.changes.gap(applied)
	var j *backlog.Journal
	if m.changes = (changes{}); size > 0 {
		j, m.changes.log = backlog.New(size, applied, new(sync.Mutex), new(sync.Mutex))
		m.changes.effects = keyspace.NewEffects(m.changes.log)
	}
	m.brief.Lock()
	m.journal = j
	m.brief.Unlock()
}

// Journal returns the journal of changes. It is nil if none is kept, and its methods say so then.
// It stays the same one when a snapshot replaces the state. Journal never waits.
func (m *Machine) Journal() *backlog.Journal {
	m.brief.Lock()
	defer m.brief.Unlock()
	return m.journal
}

// Follow returns the current state, and a reader of all changes after it. Applied to the
// snapshot's RDB, they keep that equal to the data here. The caller releases the one and closes
// the other. The error is journal.ErrOff.
func (m *Machine) Follow(o backlog.Options) (*Snapshot, *backlog.Reader, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, err := m.Journal().Open(backlog.After(m.look().at.Index), o)
	if err != nil {
		return nil, nil, err
	}
	return m.snapshotLocked(), r, nil
}

// changes is the writing end of the journal. Without a journal its methods do nothing.
type changes struct {
	log     *backlog.Writer
	effects *keyspace.Effects
	depth   int          // of steps within steps, such as a script in a transaction
	step    backlog.Mark // where the outermost one began
	script  backlog.Mark // where the running script did
}

// beginChanges begins the entry in the journal.
func (a *applier) beginChanges() {
	c := &a.m.changes
	a.m.keys.Record(c.effects)
	if c.log == nil {
		return
	}
	ahead := a.m.keys.Ahead()
	if a.hasWall() {
		ahead = a.batch.Ahead
	}
	c.log.Begin(a.at, a.now+ahead)
}

// open begins a step: changes that nobody may see a part of.
func (c *changes) open() {
	if c.depth++; c.depth == 1 && c.log != nil {
		c.step = c.log.Mark()
	}
}

// close ends the step.
func (c *changes) close() {
	if c.depth--; c.depth == 0 && c.log != nil {
		c.log.Join(c.step)
	}
}

func (c *changes) beginScript() {
	if c.log != nil {
		c.script = c.log.Mark()
	}
}

func (c *changes) undoScript() {
	if c.log != nil {
		c.log.Undo(c.script)
	}
}

// commit shows readers the entries up to index.
func (c *changes) commit(index uint64) {
	if c.log != nil {
		c.effects.End()
		c.log.Commit(index)
	}
}

// gap tells readers that the state after the entry at index does not follow from the changes.
func (c *changes) gap(index uint64) {
	if c.log != nil {
		c.log.Reset(index)
	}
}
