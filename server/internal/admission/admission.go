// Package admission checks writes against maxmemory before they are proposed, so that a rejected
// write costs no disk I/O.
//
// A command flagged DenyOOM is rejected while the keyspace exceeds the limit and maxmemory-policy
// cannot evict keys, while a member is short of memory (see package memory), or if its arguments alone
// do not fit. What it really adds is checked when it is applied, by a budget stored in its log entry.
//
// Older cluster versions need predictions. Below feature.ExactLimits, Apply would run a part of a
// transaction that does not fit, so a write whose predicted growth exceeds a member's memory must not
// reach the log. Below feature.Budgets, Apply checks nothing, so writes in flight reserve their growth.
package admission

import (
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/settings"
)

const (
	// minCheckedCopy is the size from which a shared copy is compared with the members' memory.
	minCheckedCopy = 4 << 20
	// Such a copy may exceed their capacity by 1/slackDivisor of it.
	slackDivisor = 16
	// pacedShortages is how many writes may be rejected for lack of memory between two checks of the heap.
	pacedShortages = 64
)

// A Controller tracks the memory reserved by in-flight writes. It is safe for concurrent use.
type Controller struct {
	Machine  *fsm.Machine
	Settings *settings.Settings
	Evictor  *eviction.Evictor

	reserved  atomic.Int64
	shortages atomic.Uint64 // writes that found a member short of memory
}

// Reserved returns the bytes that in-flight writes may still add to the keyspace.
func (c *Controller) Reserved() int64 { return c.reserved.Load() }

func (c *Controller) limit() int64 { return c.Settings.MaxMemory.Load() }

// measured reports whether Apply measures the growth of a write, and rolls back one that does not fit.
func (c *Controller) measured() bool { return c.Machine.Version() >= feature.ExactLimits }

func (c *Controller) full() bool {
	limit := c.limit()
	return limit != 0 && c.Machine.Bytes() > limit && !c.Machine.HidesKeys()
}

func (c *Controller) tryReserve(n int64) bool {
	limit := c.limit()
	// Reserve before reading the size, so a write applied in between is counted twice, not missed.
	others := c.reserved.Add(n) - n
	if limit == 0 || c.Machine.Bytes()+others <= limit || c.Machine.HidesKeys() {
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
	if g.c.limit() == 0 && !copies || !g.route.ProposesWrites() {
		return 0, nil
	}
	size := Size(args)
	if g.oversized(size) {
		return 0, resp.ErrGrowth
	}
	if g.c.measured() && decl.Container != "RAFT.IMPORT" { // Apply does not limit an import
		return g.admit(int64(size), false)
	}
	if copies && g.enforced() { // an earlier write in the batch may change the source
		g.batch.Flush()
	}
	return g.admit(g.c.Machine.Growth(db, args), SharesMemory(decl))
}

// A Transaction describes a transaction that contains a DenyOOM command.
type Transaction struct {
	Size    int  // of all arguments
	Largest int  // the size of the largest command's arguments
	Shares  bool // see SharesMemory
	// Commands returns the data commands.
	Commands func() *api.Content
}

// AdmitTransaction is like Admit, for a transaction.
func (g *Gate) AdmitTransaction(t Transaction) (reserved int64, err error) {
	switch measured := g.c.measured(); {
	case g.short():
		return 0, resp.ErrOOM
	case measured && g.c.limit() == 0 && t.Size < minCheckedCopy, !g.route.ProposesWrites():
		return 0, nil
	case g.oversized(t.Largest), !measured && g.oversized(t.Size):
		return 0, resp.ErrGrowth
	case measured:
		return g.admit(int64(t.Size), false)
	}
	return g.admit(g.c.Machine.TransactionGrowth(t.Commands(), g.c.limit()), t.Shares)
}

// SharesMemory reports whether a command's result takes no memory until a node loads it from a
// snapshot, so that no member would notice a shortage.
func SharesMemory(decl *spec.Command) bool {
	for decl.Inner != nil {
		decl = decl.Inner
	}
	return decl.Name == "COPY"
}

// admit checks a write that needs up to the given bytes on every member.
func (g *Gate) admit(need int64, shares bool) (reserved int64, err error) {
	if large := need > fsm.MaxGrowth(1); large || shares && need > minCheckedCopy {
		g.batch.Flush()
		room, slack := g.c.Evictor.Room(), int64(0)
		if !large { // a full cache has no room, but must take ordinary writes
			slack = g.c.Machine.Bytes()/slackDivisor + room/slackDivisor
		}
		if need-slack > room {
			return 0, resp.ErrOOM
		}
	}
	if !g.enforced() {
		return 0, nil
	}
	if g.c.Machine.Version() >= feature.Budgets {
		need = 0 // Apply enforces maxmemory exactly, so a reservation could only reject writes that fit
	}
	return g.reserve(need)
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
	if g.c.shortages.Add(1)%pacedShortages == 0 { // no commit slows a client whose writes are rejected
		g.c.Machine.PaceAllocations()
	}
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
	return limit != 0 && int64(size) > fsm.MaxGrowth(limit)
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
