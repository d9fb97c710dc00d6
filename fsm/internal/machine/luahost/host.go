package luahost

import (
	"bytes"
	"cmp"
	"errors"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/fieldset"
	"github.com/raftkv/raftkv/fsm/internal/base/prng"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Errors for commands that a script cannot run. Source: redis/src/script.c (7.2).
const (
	errUnknownScriptCommand  resp.Error = "ERR Unknown Redis command called from script"
	errScriptArity           resp.Error = "ERR Wrong number of args calling Redis command from script"
	errForbiddenInScript     resp.Error = "ERR This Redis command is not allowed from script"
	errWriteInReadOnlyScript resp.Error = "ERR Write commands are not allowed from read-only scripts."
)

// call is an alias, so that host can embed Call and have a method of that name.
type call = Call

// host implements script.Host for one script, either in a log entry or in a read.
type host struct {
	call          // SELECT changes DB
	viewer Viewer // nil in a log entry
	entry  Entry  // zero in a read
	runner *script.Runner

	txn       *keyspace.Txn // of the running command, in a log entry
	calls     uint64        // commands run so far; gives each a distinct seed
	wrote     bool
	written   int   // bytes of writes and messages charged so far
	published int   // bytes of published messages
	refusal   error // the error, such as OOM, with which a command of the script was last refused
	fieldsets fieldset.Table

	// These caches are reused across scripts.
	finder dispatch.Finder
	perms  permissionCache
}

func (h *host) begin(c *Call) {
	h.call, h.calls, h.wrote, h.written, h.published, h.refusal = *c, 0, false, 0, 0, nil
	h.fieldsets.Clear() // the last script may have panicked
	h.finder.Use(c.Table)
	h.perms.load(c.Client.Caller)
}

func (h *host) inEntry() bool { return h.viewer == nil }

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

// full reports whether the script began while the keyspace was full and nothing could be evicted.
func (h *host) full() bool {
	return h.Client.Caller != nil && h.Client.Caller.Full || h.inEntry() && h.entry.Budget.Full()
}

// Call implements script.Host.
func (h *host) Call(m *lua.Meter, args [][]byte, f script.Flags, w *resp.Writer) error {
	if h.Client.Caller != nil && h.Client.Caller.Abort {
		return lua.LimitError("script reached a limit when it first ran")
	}
	c, conn, err := h.find(args)
	if err == nil {
		err = h.checkAllowed(c, args, f)
	}
	if err != nil {
		h.refusal = err
		return err
	}
	if c.FieldsetAt != 0 {
		args = h.fieldsets.Resolve(args, c.FieldsetAt)
	}
	v := h.view()
	if c.EstimateSteps != nil {
		if err := m.Step(c.EstimateSteps(v, args)); err != nil {
			return err
		}
	}
	if h.inEntry() {
		if err := h.entry.checkMemory(m, c, v, args); err != nil {
			return err
		}
		v.Seed, v.OwnedBytes, v.Access = prng.Seed(h.call.Seed, h.calls+1), 0, nil
		v.Expect(nil, -1)
	}
	v.StepsLeft = m.StepsLeft()
	h.wrote = h.wrote || c.Kind == spec.Write
	h.calls++
	o, timed := h.observer(), entry.Command{Args: args}
	began := int64(0)
	if o != nil {
		began = h.Timer.Start(c, &timed)
	}
	v.Scripted, v.Steps = true, 0
	w.SetGuard(v.Memory)
	fieldsetBytes := h.fieldsets.Bytes()
	if conn != nil {
		err = conn(h, args, w)
	} else {
		err = h.run(c, v, args, w)
	}
	exhausted := v.Exhausted()
	v.Scripted = false // the entry's next command reuses the view
	if err != nil {
		if dispatch.WriteError(w, 0, err); dispatch.Aborts(err, h.Version) {
			return cmp.Or(m.Step(v.Steps), abortScript(err))
		}
	}
	if o != nil && !w.Over() && !exhausted {
		h.Timer.Stop(&timed, began)
		h.report(o, args, w, timed.Took)
	}
	if grown := h.fieldsets.Bytes() - fieldsetBytes; grown > 0 {
		if err := m.Allocate(grown); err != nil {
			return err
		}
	}
	if c.Kind == spec.Write {
		if err := h.chargeWrites(m); err != nil {
			return err
		}
	}
	return m.Step(v.Steps)
}

// passesOnRefusal reports whether failure, the error text of a script, merely repeats the error with which one of its
// commands was refused, such as OOM. It reports false if the script has written.
func (h *host) passesOnRefusal(failure string) bool {
	return !h.wrote && h.refusal != nil && strings.HasPrefix(failure, h.refusal.Error())
}

// view returns a view of the script's selected database.
func (h *host) view() *keyspace.View {
	if !h.inEntry() {
		return h.viewer.View(h.DB)
	}
	h.txn = h.entry.Writer.Txn(h.DB)
	return &h.txn.View
}

// find resolves a command that scripts may call. The handler is nil for a data command.
func (h *host) find(args [][]byte) (*dispatch.Command, connHandler, error) {
	c, err := h.finder.Find(args, h.Version)
	switch {
	case err == nil && c.Flags&spec.NoScript != 0 && c.Waits == nil: // blocking commands run without blocking
		return nil, nil, errForbiddenInScript
	case err == nil:
		return c, nil, nil
	case c == nil:
		return findConn(args, h.Version)
	}
	switch sub := findFieldsetCommand(c, args); {
	case sub != nil && sub.Accepts(len(args)):
		return &sub.Command, sub.run, nil
	case sub == nil && c.Children != nil && len(args) > 1:
		return nil, nil, errUnknownScriptCommand
	}
	return nil, nil, errScriptArity
}

// checkAllowed returns an error if the script may not run c now.
func (h *host) checkAllowed(c *dispatch.Command, args [][]byte, f script.Flags) error {
	if h.perms.decoded != nil {
		if d := h.perms.decoded.Check(c.Spec(), args); d.Reason != permission.Allowed {
			if o := h.observer(); o != nil {
				o.Refused(args)
			}
			return h.perms.decoded.InScript(d, c.Spec(), args)
		}
	}
	if c.FindsKeys() {
		if err := c.CheckPrefixes(h.view(), args, h.perms.decoded); err != nil {
			if dispatch.Aborts(err, h.Version) {
				return abortScript(err)
			}
			if o := h.observer(); o != nil {
				o.Refused(args)
			}
			return err
		}
	}
	if f&script.NoWrites != 0 && (c.Kind == spec.Write || c.WritesInRedis) {
		return errWriteInReadOnlyScript
	}
	if h.entry.Locked && c.ChangesData() {
		return resp.ErrImporting
	}
	if c.Flags&spec.DenyOOM != 0 && h.full() && !h.wrote && f&script.AllowOOM == 0 {
		h.Client.SawOOM = true
		return resp.ErrOOM
	}
	if c.Group == spec.Stream && h.Version < feature.ScriptStreams && c.WouldBlock(args, h.Version) {
		return resp.Error("ERR " + string(args[0]) + " command is not allowed with BLOCK option from scripts")
	}
	return h.Scope.Check(c, args)
}

// run runs a data command against v.
func (h *host) run(c *dispatch.Command, v *keyspace.View, args [][]byte, w *resp.Writer) error {
	if c.Write == nil || !h.inEntry() {
		return c.RunRead(v, args, w)
	}
	err := h.entry.Unit.Write(c, h.txn, args, w)
	if err == nil {
		h.entry.Progress.NoteWrite(c, h.txn, args)
		h.chargeKeyNames(c, args)
	}
	return err
}

// report passes a finished command to the observer.
func (h *host) report(o entry.Observer, args [][]byte, w *resp.Writer, took uint32) {
	failure := ""
	if reply := w.Bytes(); reply[0] == '-' {
		failure = string(bytes.TrimSpace(reply[1:]))
	}
	o.Ran(h.DB, args, failure, took)
}

// observer returns the script's observer, or nil.
func (h *host) observer() entry.Observer {
	if h.Client.Caller == nil {
		return nil
	}
	return h.Client.Caller.Observer
}

// Permits implements script.Host.
func (h *host) Permits(args [][]byte) (ok, known bool) {
	c, _ := h.Table.Find(args, h.Version) // use the cluster version, because older binaries lack newer commands
	if c == nil {
		var err error
		if c, _, err = findConn(args, h.Version); err != nil {
			return false, errors.Is(err, errForbiddenInScript)
		}
	} else if sub := findFieldsetCommand(c, args); sub != nil {
		c = &sub.Command
	}
	reason := h.perms.decoded.Check(c.Spec(), args).Reason
	return reason == permission.Allowed || reason == permission.DeniedPattern, true
}

// Log implements script.Host. Only the proposing node logs the line.
func (h *host) Log(level int, text string) {
	if o := h.observer(); o != nil {
		o.Logged(level, text)
	}
}

// Seed implements script.Host.
func (h *host) Seed() uint64 { return h.call.Seed }
