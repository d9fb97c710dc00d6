package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// scripting is the Machine's state for logged scripts. It is guarded by Machine.mu.
type scripting struct {
	cache   *script.Cache
	runner  script.Runner
	host    host
	logMark uint64 // see trackScripts
	// usageHash is a running hash of the steps and bytes that entries and scripts have used. Tests
	// compare it across replicas, because an accounting difference would otherwise show only when a
	// limit is reached.
	usageHash uint64
}

// host implements script.Host for one script, either in a log entry or in a read.
type host struct {
	a      *applier // nil in a read
	r      *reader  // nil in a log entry
	cmd    *entry.Command
	perms  permissionCache
	db     int
	now    int64  // result of TIME, in microseconds
	seed   uint64 // for the script's math.random
	calls  uint64 // commands run so far; gives each a distinct seed
	wrote  bool
	finder finder
	scope  scriptScope

	written   int // bytes of writes and messages charged so far
	published int // bytes of published messages
}

func (h *host) begin(cmd *entry.Command, db int, seed uint64, now int64) {
	h.cmd, h.db, h.seed, h.now, h.calls, h.wrote = cmd, db, seed, now, 0, false
	h.written, h.published = 0, 0
	h.perms.load(cmd.Caller)
}

// permissionCache holds the decoded permissions of the last caller, to avoid decoding them for
// every script.
type permissionCache struct {
	encoded []byte
	decoded *permission.Permissions
}

func (r *permissionCache) load(c *entry.Caller) {
	var encoded []byte
	if c != nil {
		encoded = c.Permissions
	}
	if !bytes.Equal(encoded, r.encoded) {
		r.encoded, r.decoded = bytes.Clone(encoded), permission.Decode(encoded)
	}
}

// canRead reports whether a scripting command may run as a read.
func (c *command) canRead() bool { return c.Kind != spec.Write || c.FlipsKind != nil }

// runScript runs a scripting command in a log entry.
func (a *applier) runScript(c *command, db int, cmd *entry.Command, w *resp.Writer) error {
	if cmd.Read && !c.canRead() {
		return errNotARead
	}
	atHome := a.system.Shards().Sharded() && RunsAtHome(&c.Command.Command)
	if atHome && !a.system.Shards().IsHome() {
		return errNotHome
	}
	// A local read must not trip the breaker for logged commands.
	brk := &a.breakers.logged
	if cmd.Read {
		brk = &a.breakers.local
	}
	if brk.rejects(c) {
		a.noteRollback(w)
		return errSkippedAfterLimit
	}
	s, t := &a.m.scripts, a.txnFor(db)
	s.host.a, s.host.scope = a, a.guard.scriptScope(c, cmd.Args)
	s.host.begin(cmd, db, t.Seed, t.Wall()*1000)
	ctx := script.Context{Host: &s.host, Runner: &s.runner, Cache: s.cache, Index: a.index, ReadOnly: cmd.Read, Full: s.host.full(), ClusterVersion: t.ClusterVersion}
	isUnit := !cmd.Read && !a.unit.open
	if isUnit {
		a.beginUnit()
	} else if !cmd.Read {
		a.trackScripts()
	}
	ctx.Limits, ctx.Repeatable = a.scriptLimits(), atHome
	ctx.Limits.Meter = &a.m.memory
	if !cmd.Read {
		s.host.now = s.cache.NextTime(s.host.now)
		a.m.keys.ResetWritten()
		s.runner.Steps, s.runner.Bytes = 0, 0 // some scripting commands run no script
	}
	libraries, pinned := s.cache.Libraries, s.cache.PinnedBytes()
	err := c.Script(&ctx, cmd.Args, w)
	if atHome && (pinned != s.cache.PinnedBytes() || !slices.Equal(libraries.List(), s.cache.Libraries.List())) {
		a.system = global.Revise(a.system)
	}
	if c.Container == "FUNCTION" && !c.canRead() {
		a.m.changes.addLibraryChanges(db, libraries, s.cache.Libraries)
		if err == nil && len(libraries.List()) > 0 {
			noteFunctions(a, c, cmd.Args)
		}
	}
	if brk.observe(err); isLimitError(err) {
		a.noteRollback(w)
	}
	if s.cache.Untrack(); isUnit {
		a.finishScript(err)
	}
	if !cmd.Read {
		a.budget.steps += int64(s.runner.Steps)
		s.usageHash = seed(s.usageHash, uint64(s.runner.Steps)<<32^uint64(s.runner.Bytes))
	}
	s.host.a, s.host.cmd = nil, nil
	if a.txn != nil {
		a.txn.Access = a.m.access
	}
	return err
}

// finishScript rolls back a script that hit a limit. Otherwise it commits the writes and publishes
// the messages.
func (a *applier) finishScript(err error) {
	if isLimitError(err) {
		a.unit.limit = err
	}
	if a.endUnit() == nil {
		a.unit.publish(math.MaxInt)
	}
}

// noteRollback marks the client's command, which may be a prefix of the one that hit a limit. w receives
// its reply.
func (a *applier) noteRollback(w *resp.Writer) {
	if w != nil {
		a.progress.command.RolledBack = true
	}
}

// breaker rejects the remaining scripts of an import step, or of a transaction that is not aborted, once
// one has hit a limit. Without it, a thousand infinite loops would stall every node for an hour.
type breaker struct{ armed, tripped bool }

const errSkippedAfterLimit resp.Error = "ERR script was not run: an earlier one of this transaction has reached a limit"

func (f *breaker) rejects(c *command) bool { return f.tripped && c.HasKeys() } // only the commands that run a script take keys

func (f *breaker) observe(err error) { f.tripped = f.tripped || f.armed && isLimitError(err) }

// full reports whether the script began while the keyspace was full and nothing could be evicted.
func (h *host) full() bool {
	return h.cmd.Caller != nil && h.cmd.Caller.Full || h.a != nil && h.a.budget.full
}

// Errors for commands that a script cannot run. Source: redis/src/script.c (7.2).
const (
	errUnknownScriptCommand  resp.Error = "ERR Unknown Redis command called from script"
	errScriptArity           resp.Error = "ERR Wrong number of args calling Redis command from script"
	errForbiddenInScript     resp.Error = "ERR This Redis command is not allowed from script"
	errWriteInReadOnlyScript resp.Error = "ERR Write commands are not allowed from read-only scripts."
)

// Call implements script.Host.
func (h *host) Call(m *lua.Meter, args [][]byte, f script.Flags, w *resp.Writer) error {
	if h.cmd.Caller != nil && h.cmd.Caller.Abort {
		return lua.LimitError("script reached a limit when it first ran")
	}
	c, err := h.find(args)
	if err == nil {
		err = h.checkAllowed(c, args, f)
	}
	if err != nil {
		return err
	}
	v := h.view()
	if c.estimateSteps != nil {
		if err := m.Step(c.estimateSteps(v, args)); err != nil {
			return err
		}
	}
	if h.a != nil {
		if c.Kind == spec.Write && h.a.countsMemory() && h.a.chargeUndoLog(h.a.m.keys.Bytes()) < 0 {
			return errScriptMemory
		}
		if err := h.a.checkScriptGrowth(m, c, v, args); err != nil {
			return err
		}
	}
	v.StepsLeft = m.StepsLeft()
	h.wrote = h.wrote || c.Kind == spec.Write
	h.calls++
	observer, timed := h.observer(), entry.Command{Args: args}
	began := int64(0)
	if observer != nil {
		began = h.machine().timer.start(c, &timed)
	}
	exhausted, err := h.run(c, v, args, w)
	if err != nil && h.version() >= feature.AtomicLimits && exceedsLimit(err) {
		return cmp.Or(m.Step(v.Steps), abortScript(err))
	}
	if observer != nil && !w.Over() && !exhausted {
		h.machine().timer.stop(&timed, began)
		h.report(observer, args, w, timed.Took)
	}
	if c.Kind == spec.Write {
		if err := h.chargeWrites(m); err != nil {
			return err
		}
	}
	return m.Step(v.Steps)
}

const errScriptMemory lua.LimitError = "script needs more memory than a node has free (see memory_capacity in INFO)"

// abortScript converts a command's limit error to one that the script cannot catch.
func abortScript(err error) error {
	if errors.Is(err, resp.ErrOOM) {
		return errScriptCapacity
	}
	return lua.LimitError(strings.TrimPrefix(err.Error(), "ERR "))
}

// chargeWrites charges the script for what its last command wrote.
func (h *host) chargeWrites(m *lua.Meter) error {
	h.a.m.relievePressure()
	if h.a.countsMemory() {
		m.LowerMemory(h.a.scriptMemory(), freeMemoryHint)
	}
	before := h.written
	h.written = h.a.m.keys.Written() + h.published
	if err := h.a.m.scripts.runner.CheckWritten(h.written); err != nil {
		return err
	}
	if h.version() >= feature.FullStepCosts {
		h.written -= h.a.m.keys.Shared()
	}
	return m.Step((h.written - before) / 16)
}

// view returns a view of the script's selected database.
func (h *host) view() *keyspace.View {
	if h.r == nil {
		return &h.a.txnFor(h.db).View
	}
	if h.r.view.DB() != h.db {
		h.r.closeView()
		h.r.openView(h.db)
	}
	return &h.r.view
}

func (h *host) machine() *Machine {
	if h.r != nil {
		return h.r.m
	}
	return h.a.m
}

func (h *host) version() uint64 {
	if h.r != nil {
		return h.r.version()
	}
	return h.a.version()
}

// find resolves a command that scripts may call.
func (h *host) find(args [][]byte) (*command, error) {
	c, err := h.finder.find(args, h.version())
	switch {
	case err == nil && c.Flags&spec.NoScript != 0 && c.Waits == nil: // blocking commands run without blocking
		return nil, errForbiddenInScript
	case err == nil:
		return c, nil
	case c == nil:
		return h.findConn(args)
	case c.sub != nil && len(args) > 1:
		return nil, errUnknownScriptCommand
	}
	return nil, errScriptArity
}

// checkAllowed returns an error if the script may not run c now.
func (h *host) checkAllowed(c *command, args [][]byte, f script.Flags) error {
	if h.perms.decoded != nil {
		if d := h.perms.decoded.Check(&c.Command.Command, args); d.Reason != permission.Allowed {
			if w := h.observer(); w != nil {
				w.Refused(args)
			}
			return h.perms.decoded.InScript(d, &c.Command.Command, args)
		}
	}
	if f&script.NoWrites != 0 && (c.Kind == spec.Write || c.Name == "PFCOUNT") { // Redis treats PFCOUNT as a write
		return errWriteInReadOnlyScript
	}
	if h.a != nil && h.a.blockedByImport(c) {
		return resp.ErrImporting
	}
	if c.Flags&spec.DenyOOM != 0 && h.full() && !h.wrote && f&script.AllowOOM == 0 {
		return resp.ErrOOM
	}
	if c.Group == spec.Stream && c.WouldBlock(args, h.version()) {
		return resp.Error("ERR " + string(args[0]) + " command is not allowed with BLOCK option from scripts")
	}
	if h.scope.enabled {
		return h.scope.CheckScriptCall(&c.Command.Command, args)
	}
	return nil
}

// run runs c against v, and reports whether it exhausted the script's steps. It writes
// c's error as well as returning it.
func (h *host) run(c *command, v *keyspace.View, args [][]byte, w *resp.Writer) (exhausted bool, err error) {
	if h.a != nil {
		v.Seed, v.OwnedBytes, v.Access = seed(h.seed, h.calls), 0, nil
		v.Expect(nil, -1)
	}
	v.Scripted, v.Steps = true, 0
	w.SetGuard(v.Memory)
	switch {
	case c.conn != nil:
		err = c.conn(h, args, w)
	case c.Write == nil || h.a == nil:
		err = c.read(v, args, w)
	default:
		if err = h.a.write(c, h.a.txn, args, w); err == nil {
			noteWrite(h.a, c, h.a.txn, args)
		}
	}
	exhausted = v.Exhausted()
	v.Scripted = false // the entry's next command reuses the view
	if err != nil {
		writeError(w, 0, err)
	}
	return exhausted, err
}

// report passes a finished command to the observer.
func (h *host) report(observer entry.Observer, args [][]byte, w *resp.Writer, took uint32) {
	failure := ""
	if reply := w.Bytes(); reply[0] == '-' {
		failure = string(bytes.TrimSpace(reply[1:]))
	}
	observer.Ran(h.db, args, failure, took)
}

// observer returns the script's observer, or nil.
func (h *host) observer() entry.Observer {
	if h.cmd.Caller == nil {
		return nil
	}
	return h.cmd.Caller.Observer
}

// Permits implements script.Host.
func (h *host) Permits(args [][]byte) (ok, known bool) {
	c, _ := find(args, h.version()) // use the cluster version, because older binaries lack newer commands
	if c == nil {
		var err error
		if c, err = h.findConn(args); err != nil {
			return false, errors.Is(err, errForbiddenInScript)
		}
	}
	reason := h.perms.decoded.Check(&c.Command.Command, args).Reason
	return reason == permission.Allowed || reason == permission.DeniedPattern, true
}

// Log implements script.Host. Only the proposing node logs the line.
func (h *host) Log(level int, text string) {
	if w := h.observer(); w != nil {
		w.Logged(level, text)
	}
}

// Seed implements script.Host.
func (h *host) Seed() uint64 { return h.seed }
