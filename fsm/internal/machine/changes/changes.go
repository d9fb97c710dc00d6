// Package changes writes the effects of log entries to the replication backlog. The keyspace records the
// effects of commands; this package frames them, and adds the changes that involve no key.
package changes

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/shard"
)

// Writer writes to a backlog. The zero value has none, and its methods do nothing.
type Writer struct {
	log     *backlog.Writer
	effects *keyspace.Effects
	depth   int          // nesting of groups, such as a script inside a transaction
	group   backlog.Mark // start of the outermost group
}

// NewWriter returns a Writer that writes to log.
func NewWriter(log *backlog.Writer) Writer {
	return Writer{log: log, effects: keyspace.NewEffects(log)}
}

// Attach makes keys record their effects through c.
func (c *Writer) Attach(keys *keyspace.Space) { keys.SetEffects(c.effects) }

// Begin starts the entry at index, whose wall-clock time is wall.
func (c *Writer) Begin(index uint64, wall int64) {
	if c.log != nil {
		c.log.Begin(index, wall)
	}
}

// BeginGroup starts a group of changes that replicas must apply atomically.
func (c *Writer) BeginGroup() {
	if c.depth++; c.depth == 1 && c.log != nil {
		c.group = c.log.Mark()
	}
}

// EndGroup ends the group that BeginGroup started.
func (c *Writer) EndGroup() {
	if c.depth--; c.depth == 0 && c.log != nil {
		c.log.Join(c.group)
	}
}

// Mark returns the current position, for Undo.
func (c *Writer) Mark() backlog.Mark {
	if c.log == nil {
		return backlog.Mark{}
	}
	return c.log.Mark()
}

// Undo discards the changes since a mark in the current entry.
func (c *Writer) Undo(since backlog.Mark) {
	if c.log != nil {
		c.log.Undo(since)
	}
}

// Commit makes the entries up to index visible to readers.
func (c *Writer) Commit(index uint64) {
	if c.log != nil {
		c.effects.End()
		c.log.Commit(index)
	}
}

// Reset restarts the backlog and fails all readers. It is called when the state at index cannot be
// derived from the recorded changes.
func (c *Writer) Reset(index uint64) {
	if c.log != nil {
		c.log.Reset(index)
	}
}

// AddLibraries records the difference between two sets of function libraries. FUNCTION RESTORE
// is never propagated, because Redis 7.0 rejects payloads of later versions.
func (c *Writer) AddLibraries(db int, before, after script.Libraries) {
	if c.log == nil {
		return
	}
	function := func(words ...[]byte) {
		c.log.Add(&backlog.Subject{DB: db}, append([][]byte{[]byte("FUNCTION")}, words...))
	}
	old, next := before.Unshared(after)
	removed, added := subtractLibraries(old, next), subtractLibraries(next, old)
	switch {
	case len(removed) > 1 && after.Len() == 0:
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

// AddIndexes records the difference between two catalogs.
func (c *Writer) AddIndexes(before, after *schema.Catalog) {
	if c.log == nil {
		return
	}
	for _, command := range before.CommandsTo(after) {
		c.log.Add(new(backlog.Subject), schema.Args(command))
	}
}

// subtractLibraries returns the libraries in a that are absent from b or have different code there.
func subtractLibraries(a, b []*script.Library) (list []*script.Library) {
	rest := b
	for _, l := range a {
		if len(rest) > 0 && rest[0] == l { // nearly all are shared, and need not be read
			rest = rest[1:]
			continue
		}
		for len(rest) > 0 && rest[0].Name < l.Name {
			rest = rest[1:]
		}
		if len(rest) == 0 || !bytes.Equal(rest[0].Code, l.Code) {
			list = append(list, l)
		}
	}
	return list
}

// AddHandover records the GIVE or TAKE, if any, that led from one sharding state to the next.
func (c *Writer) AddHandover(before, after *shard.State) {
	add := func(cause backlog.Cause, m *shard.Move, other string) {
		c.log.AddHandover(backlog.Handover{Cause: cause, Move: m.ID, First: m.Slots.First, Last: m.Slots.Last, Group: other})
	}
	switch {
	case c.log == nil || before.Committing() == after.Committing():
	case after.Out != nil:
		add(backlog.Gave, &after.Out.Move, after.Out.Target)
	case before.In != nil && after.Owners.At(before.In.Slots.First) == before.In.Result().Assignment:
		add(backlog.Took, &before.In.Move, before.In.Source)
	}
}
