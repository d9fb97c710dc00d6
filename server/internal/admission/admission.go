// Package admission checks writes against maxmemory before they are proposed, so that a rejected
// write costs no disk I/O.
//
// A command flagged DenyOOM is rejected while the keyspace size plus the predicted growth of
// in-flight writes exceeds the limit, unless maxmemory-policy can evict keys. The check is an
// estimate. The exact limit is enforced when the write is applied, by a memory budget stored in its
// log entry.
//
// Such a command is also rejected while a member is short of memory (see package memory).
package admission

import (
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/settings"
)

// A Controller tracks the memory reserved by in-flight writes. It is safe for concurrent use.
type Controller struct {
	Machine  *fsm.Machine
	Settings *settings.Settings
	Evictor  *eviction.Evictor

	reserved atomic.Int64
}

// Reserved returns the bytes that in-flight writes may still add to the keyspace.
func (c *Controller) Reserved() int64 { return c.reserved.Load() }

func (c *Controller) limit() int64 { return c.Settings.MaxMemory.Load() }

func (c *Controller) full() bool {
	limit := c.limit()
	return limit != 0 && c.Machine.Bytes() > limit
}

func (c *Controller) tryReserve(n int64) bool {
	limit := c.limit()
	// Reserve before reading the size, so a write applied in between is counted twice, not missed.
	others := c.reserved.Add(n) - n
	if limit == 0 || c.Machine.Bytes()+others <= limit {
		return true
	}
	c.reserved.Add(-n)
	return false
}

// A Batch holds a session's commands that are admitted but have not run.
type Batch interface {
	// Flush runs the commands, which may free memory.
	Flush()
}

// A Gate admits the writes of one session and holds their reservations.
type Gate struct {
	c     *Controller
	route *route.Route
	batch Batch
	held  int64
}

// NewGate returns a Gate for a session.
func (c *Controller) NewGate(r *route.Route, b Batch) Gate { return Gate{c: c, route: r, batch: b} }

// Admit checks a data command, flushing the batch first if that could change the result. It
// returns the bytes reserved, which the caller must pass to Hold once the command is batched.
func (g *Gate) Admit(db int, decl *spec.Command, args [][]byte) (reserved int64, err error) {
	if catalog.RunsScript(decl) && g.OutOfMemory() {
		g.batch.Flush()
	}
	if decl.Flags&spec.DenyOOM == 0 {
		return 0, nil
	}
	if g.short() {
		return 0, resp.ErrOOM
	}
	copies := decl.ReadsSourceKey()
	if g.c.limit() == 0 && !copies || copies && !g.route.ProposesWrites() {
		return 0, nil
	}
	if g.oversized(Size(args)) {
		return 0, resp.ErrGrowth
	}
	if copies && g.enforced() { // an earlier write in the batch may change the source
		g.batch.Flush()
	}
	return g.admit(g.c.Machine.Growth(db, args))
}

// AdmitTransaction is like Admit, for a transaction that contains a DenyOOM command. size is the
// total size of its arguments, and growth predicts the bytes that it adds to the keyspace.
func (g *Gate) AdmitTransaction(size int, growth func() int64) (reserved int64, err error) {
	switch {
	case g.short():
		return 0, resp.ErrOOM
	case g.oversized(size):
		return 0, resp.ErrGrowth
	}
	return g.admit(growth())
}

// admit checks a write that adds up to growth bytes. One that exceeds a member's memory must not reach
// the log: Apply would reject only part of a transaction, and nothing below feature.Capacity.
func (g *Gate) admit(growth int64) (reserved int64, err error) {
	if growth > fsm.MaxGrowth(1) && g.route.ProposesWrites() {
		if g.batch.Flush(); growth > g.c.Evictor.Room() {
			return 0, resp.ErrOOM
		}
	}
	if !g.enforced() {
		return 0, nil
	}
	return g.reserve(growth)
}

// OutOfMemory reports whether a member is short of memory, or the keyspace is above maxmemory and
// eviction cannot help.
func (g *Gate) OutOfMemory() bool {
	return g.exhausted() || g.enforced() && g.c.full() && !g.c.Evictor.CanEvict()
}

// Hold keeps a reservation until the next Release.
func (g *Gate) Hold(reserved int64) { g.held += reserved }

// Release returns the held reservations, once the outcome of their writes is known.
func (g *Gate) Release() {
	if g.held != 0 {
		g.c.reserved.Add(-g.held)
		g.held = 0
	}
}

// exhausted reports whether this node proposes the session's writes and a member is short of memory.
func (g *Gate) exhausted() bool { return g.c.Evictor.Room() < 0 && g.route.ProposesWrites() }

// short is like exhausted, but first runs the batch, whose deletes may make room.
func (g *Gate) short() bool {
	if !g.exhausted() {
		return false
	}
	g.batch.Flush()
	return g.exhausted()
}

// enforced reports whether this node may have to reject the session's writes.
func (g *Gate) enforced() bool {
	return g.c.limit() != 0 && !g.c.Evictor.EvictsAny() && g.route.ProposesWrites()
}

// oversized reports whether a write's arguments alone exceed the growth allowed under maxmemory.
// Such a write must not enter the Raft log, because every node would hold it in memory.
func (g *Gate) oversized(size int) bool {
	limit := g.c.limit()
	return limit != 0 && int64(size) > fsm.MaxGrowth(limit) && g.route.ProposesWrites()
}

func (g *Gate) reserve(n int64) (int64, error) {
	for range 2 {
		if g.c.tryReserve(n) {
			return n, nil
		}
		if g.c.Evictor.CanEvict() {
			return 0, nil
		}
		g.batch.Flush()
	}
	return 0, resp.ErrOOM
}

// Size estimates the bytes that a command's arguments take up, including overhead.
func Size(args [][]byte) int {
	n := 0
	for _, a := range args {
		n += len(a) + 16
	}
	return n
}
