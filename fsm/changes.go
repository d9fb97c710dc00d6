package fsm

import (
	"bytes"
	"sync"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
)

// EnableBacklog records the effects of later entries in a replication backlog of size bytes; 0
// disables it. Call it before replaying the log, so that the backlog includes the replayed entries.
// Readers of a previous backlog fail.
func (m *Machine) EnableBacklog(size int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	applied := m.status.load().at.Index
	m.changes.reset(applied)
	var j *backlog.Backlog
	if m.changes = (changeWriter{}); size > 0 {
		j, m.changes.log = backlog.New(size, applied, new(sync.Mutex), new(sync.Mutex))
		m.changes.effects = keyspace.NewEffects(m.changes.log)
	}
	m.status.mu.Lock()
	m.status.backlog = j
	m.status.mu.Unlock()
}

// Backlog returns the replication backlog, or nil if it is disabled. Restoring a snapshot does not
// replace it. Backlog never waits for Apply.
func (m *Machine) Backlog() *backlog.Backlog {
	m.status.mu.Lock()
	defer m.status.mu.Unlock()
	return m.status.backlog
}

// Follow returns a snapshot of the current state and a reader of all later changes. Applying the
// changes to the snapshot's RDB file keeps a copy in sync. The caller must release the snapshot and
// close the reader. The only error is backlog.ErrOff.
func (m *Machine) Follow(o backlog.Options) (*Snapshot, *backlog.Reader, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, err := m.Backlog().Open(backlog.After(m.status.load().at.Index), o)
	if err != nil {
		return nil, nil, err
	}
	return m.snapshotLocked(), r, nil
}

// changeWriter writes effects to the backlog. Its methods do nothing if the backlog is disabled.
type changeWriter struct {
	log     *backlog.Writer
	effects *keyspace.Effects
	depth   int          // nesting of groups, such as a script inside a transaction
	group   backlog.Mark // start of the outermost group
}

// beginChanges starts the entry in the backlog.
func (a *applier) beginChanges() {
	c := &a.m.changes
	a.m.keys.SetEffects(c.effects)
	if c.log == nil {
		return
	}
	offset := a.m.keys.WallOffset()
	if a.hasWallClock() {
		offset = a.batch.WallOffset
	}
	c.log.Begin(a.index, a.now+offset)
}

// beginGroup starts a group of changes that replicas must apply atomically.
func (c *changeWriter) beginGroup() {
	if c.depth++; c.depth == 1 && c.log != nil {
		c.group = c.log.Mark()
	}
}

func (c *changeWriter) endGroup() {
	if c.depth--; c.depth == 0 && c.log != nil {
		c.log.Join(c.group)
	}
}

func (c *changeWriter) mark() backlog.Mark {
	if c.log == nil {
		return backlog.Mark{}
	}
	return c.log.Mark()
}

func (c *changeWriter) undo(since backlog.Mark) {
	if c.log != nil {
		c.log.Undo(since)
	}
}

// commit makes the entries up to index visible to readers.
func (c *changeWriter) commit(index uint64) {
	if c.log != nil {
		c.effects.End()
		c.log.Commit(index)
	}
}

// reset restarts the backlog and fails all readers. It is called when the state at index cannot be
// derived from the recorded changes.
func (c *changeWriter) reset(index uint64) {
	if c.log != nil {
		c.log.Reset(index)
	}
}

// addLibraryChanges records the difference between two sets of function libraries. FUNCTION RESTORE
// is never propagated, because Redis 7.0 rejects payloads of later versions.
func (c *changeWriter) addLibraryChanges(db int, before, after script.Libraries) {
	if c.log == nil {
		return
	}
	function := func(words ...[]byte) {
		c.log.Add(&backlog.Subject{DB: db}, append([][]byte{[]byte("FUNCTION")}, words...))
	}
	removed, added := subtractLibraries(before, after), subtractLibraries(after, before)
	switch {
	case len(removed) > 1 && len(after.List()) == 0:
		function([]byte("FLUSH"))
	case len(removed) == 1 && len(added) == 1 && removed[0].Name == added[0].Name:
	default: // delete first: a function may move to another library
		for _, l := range removed {
			function([]byte("DELETE"), []byte(l.Name))
		}
	}
	for _, l := range added {
		function([]byte("LOAD"), []byte("REPLACE"), l.Code)
	}
}

// subtractLibraries returns the libraries in a that are absent from b or have different code there.
func subtractLibraries(a, b script.Libraries) (list []*script.Library) {
	rest := b.List()
	for _, l := range a.List() {
		for len(rest) > 0 && rest[0].Name < l.Name {
			rest = rest[1:]
		}
		if len(rest) == 0 || !bytes.Equal(rest[0].Code, l.Code) {
			list = append(list, l)
		}
	}
	return list
}
