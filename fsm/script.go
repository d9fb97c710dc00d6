package fsm

import (
	"bytes"
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// scripting is the Machine's state for logged scripts. It is guarded by Machine.mu.
type scripting struct {
	known  *script.Known
	runner script.Runner
	host   host
	// usageHash hashes the steps and bytes that entries and scripts have used. Tests compare it
	// across replicas, because the state itself would diverge only at a limit.
	used uint64
}

// host implements script.Host for one script, either in a log entry or in a read.
type host struct {
	a      *applier // nil in a read
	r      *reader  // nil in a log entry
	cmd    *entry.Command
	rights callerRights
	db     int
	now    int64  // result of TIME, in microseconds
	seed   uint64 // for the script's math.random
	calls  uint64 // commands run so far; gives each a distinct seed
	wrote  bool
	finder finder

	written   int       // bytes of writes and messages charged so far
	published int       // bytes of published messages
	messages  []message // collected only if there is an observer
}

func (h *host) begin(cmd *entry.Command, db int, seed uint64, now int64) {
	h.cmd, h.db, h.seed, h.now, h.calls, h.wrote = cmd, db, seed, now, 0, false
	h.written, h.published = 0, 0
	h.rights.of(cmd.Caller)
}

// permissionCache holds the decoded permissions of the last caller, to avoid decoding them for
// every script.
type callerRights struct {
	form []byte
	may  *permission.Rights
}

func (r *callerRights) of(c *entry.Caller) {
	var form []byte
	if c != nil {
		form = c.Rights
	}
	if !bytes.Equal(form, r.form) {
		r.form, r.may = bytes.Clone(form), permission.Decode(form)
	}
}

// canRead reports whether a scripting command may run as a read.
func (c *command) canRead() bool { return c.Kind != spec.Write || c.Turns != nil }

// script runs a scripting command in a log entry.
func (a *applier) script(c *command, db int, cmd *entry.Command, w *resp.Writer) error {
	if cmd.Read && !c.canRead() {
		return errNotARead
	}
	// A local read must not trip the breaker for logged commands.
	fuse := &a.fuses.logged
	if cmd.Read {
		fuse = &a.fuses.local
	}
	if fuse.stops(c) {
		return errAfterLimit
	}
	s, t := &a.m.scripts, a.in(db)
	s.host.a = a
	s.host.begin(cmd, db, t.Seed, t.Wall()*1000)
	ctx := script.Context{Host: &s.host, Runner: &s.runner, Known: s.known, At: a.at, ReadOnly: cmd.Read, Full: s.host.full(), ClusterVersion: t.ClusterVersion}
	ctx.Limits = a.scriptLimits()
	if !cmd.Read {
		s.host.now = s.known.Moment(s.host.now)
		a.m.keys.Begin()
		a.m.changes.beginScript()
		s.runner.Steps, s.runner.Bytes = 0, 0 // some scripting commands run no script
	}
	libraries := s.known.Libraries
	err := c.Script(&ctx, cmd.Args, w)
	if c.Container == "FUNCTION" && !c.canRead() {
		a.m.changes.libraries(db, libraries, s.known.Libraries)
	}
	fuse.note(err)
	if !cmd.Read {
		a.settle(err)
		a.budget.steps += int64(s.runner.Steps)
		s.used = seed(s.used, uint64(s.runner.Steps)<<32^uint64(s.runner.Bytes))
	}
	s.host.a, s.host.cmd = nil, nil
	if a.txn != nil {
		a.txn.Uses = a.m.uses
	}
	return err
}

// finishScript rolls back a script that hit a limit. Otherwise it commits the writes and publishes
// the messages.
func (a *applier) settle(err error) {
	h := &a.m.scripts.host
	if isLimit(err) {
		a.m.keys.Undo()
		a.m.changes.undoScript()
		a.txn = nil
	} else {
		a.m.keys.Keep()
		for _, m := range h.messages {
			h.witness().Published(m.shard, m.channel, m.payload)
		}
	}
	h.messages = nil
}

func isLimit(err error) bool {
	_, is := errors.AsType[lua.Limit](err)
	return is
}

// breaker rejects the remaining scripts of a transaction once one has hit a limit. Without it, a
// transaction of a thousand infinite loops would stall every node for an hour.
type fuse struct{ armed, blown bool }

const errAfterLimit resp.Error = "ERR script was not run: an earlier one of this transaction has reached a limit"

func (f *fuse) stops(c *command) bool { return f.blown && c.HasKeys() } // only the commands that run a script take keys

func (f *fuse) note(err error) { f.blown = f.blown || f.armed && isLimit(err) }

// full reports whether the script began while the keyspace was full and nothing could be evicted.
func (h *host) full() bool {
	return h.cmd.Caller != nil && h.cmd.Caller.Full || h.a != nil && h.a.budget.full
}

// Errors for commands that a script cannot run. Source: redis/src/script.c (7.2).
const (
	errNotInScripts  resp.Error = "ERR Unknown Redis command called from script"
	errScriptArity   resp.Error = "ERR Wrong number of args calling Redis command from script"
	errNotFromScript resp.Error = "ERR This Redis command is not allowed from script"
	errReadScript    resp.Error = "ERR Write commands are not allowed from read-only scripts."
)

// Call implements script.Host.
func (h *host) Call(m *lua.Meter, args [][]byte, f script.Flags, w *resp.Writer) error {
	c, err := h.find(args)
	if err == nil {
		err = h.refuses(c, args, f)
	}
	if err != nil {
		return err
	}
	v := h.view()
	if c.walk != nil {
		if err := m.Step(c.walk(v, args)); err != nil {
			return err
		}
	}
	if h.a != nil {
		if err := h.a.checkScriptGrowth(m, c, v, args); err != nil {
			return err
		}
	}
	v.StepsLeft = m.StepsLeft()
	h.wrote = h.wrote || c.Kind == spec.Write
	h.calls++
	witness, timed := h.witness(), entry.Command{Args: args}
	began := int64(0)
	if witness != nil {
		began = h.machine().timer.start(c, &timed)
	}
	exhausted := h.run(c, v, args, w)
	if witness != nil && !w.Over() && !exhausted {
		h.machine().timer.stop(&timed, began)
		h.tell(witness, args, w, timed.Took)
	}
	if c.Kind == spec.Write {
		if err := h.payWrites(m); err != nil {
			return err
		}
	}
	return m.Step(v.Searched)
}

// chargeWrites charges the script for what its last command wrote.
func (h *host) payWrites(m *lua.Meter) error {
	before := h.written
	h.written = h.a.m.keys.Written() + h.published
	if err := h.a.m.scripts.runner.CheckWritten(h.written); err != nil {
		return err
	}
	if h.version() >= feature.Prices {
		h.written -= h.a.m.keys.Shared()
	}
	return m.Step((h.written - before) / 16)
}

// view returns a view of the script's selected database.
func (h *host) view() *keyspace.View {
	if h.r == nil {
		return &h.a.in(h.db).View
	}
	if h.r.view.DB() != h.db {
		h.r.done()
		h.r.look(h.db)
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
		return nil, errNotFromScript
	case err == nil:
		return c, nil
	case c == nil:
		return findOwn(args)
	case c.sub != nil && len(args) > 1:
		return nil, errNotInScripts
	}
	return nil, errScriptArity
}

// checkAllowed returns an error if the script may not run c now.
func (h *host) refuses(c *command, args [][]byte, f script.Flags) error {
	if h.rights.may != nil {
		if d := h.rights.may.Check(&c.Command.Command, args); d.Reason != permission.Allowed {
			if w := h.witness(); w != nil {
				w.Refused(args)
			}
			return h.rights.may.InScript(d, &c.Command.Command, args)
		}
	}
	if f&script.NoWrites != 0 && (c.Kind == spec.Write || c.Name == "PFCOUNT") { // Redis treats PFCOUNT as a write
		return errReadScript
	}
	if h.a != nil && h.a.shutOut(c) {
		return resp.ErrImporting
	}
	if c.Flags&spec.DenyOOM != 0 && h.full() && !h.wrote && f&script.AllowOOM == 0 {
		return resp.ErrOOM
	}
	if c.Group == spec.Stream && c.Waits != nil {
		if _, waits := c.Waits(args, math.MaxInt64); waits {
			return resp.Error("ERR " + string(args[0]) + " command is not allowed with BLOCK option from scripts")
		}
	}
	return nil
}

// run runs c against v, and reports whether it exhausted the script's steps.
func (h *host) run(c *command, v *keyspace.View, args [][]byte, w *resp.Writer) (exhausted bool) {
	if h.a != nil {
		v.Seed, v.Given, v.Uses = seed(h.seed, h.calls), 0, nil
		v.Expect(nil, -1)
	}
	v.Scripted, v.Searched = true, 0
	var err error
	switch {
	case c.own != nil:
		err = c.own(h, args, w)
	case c.Write == nil || h.a == nil:
		err = c.read(v, args, w)
	default:
		err = c.write(h.a.txn, args, w)
	}
	exhausted = v.Exhausted()
	v.Scripted = false // the entry's next command reuses the view
	if err != nil {
		writeError(w, 0, err)
	}
	return exhausted
}

// report passes a finished command to the observer.
func (h *host) tell(witness entry.Witness, args [][]byte, w *resp.Writer, took uint32) {
	failure := ""
	if reply := w.Bytes(); reply[0] == '-' {
		failure = string(bytes.TrimSpace(reply[1:]))
	}
	witness.Ran(h.db, args, failure, took)
}

// observer returns the script's observer, or nil.
func (h *host) witness() entry.Witness {
	if h.cmd.Caller == nil {
		return nil
	}
	return h.cmd.Caller.Witness
}

// Permits implements script.Host.
func (h *host) Permits(args [][]byte) (ok, known bool) {
	c, _ := find(args, h.version()) // older binaries do not know newer commands
	if c == nil {
		var err error
		if c, err = findOwn(args); err != nil {
			return false, errors.Is(err, errNotFromScript)
		}
	}
	reason := h.rights.may.Check(&c.Command.Command, args).Reason
	return reason == permission.Allowed || reason == permission.DeniedPattern, true
}

// Log implements script.Host. Only the proposing node logs the line.
func (h *host) Log(level int, text string) {
	if w := h.witness(); w != nil {
		w.Logged(level, text)
	}
}

// Seed implements script.Host.
func (h *host) Seed() uint64 { return h.seed }
