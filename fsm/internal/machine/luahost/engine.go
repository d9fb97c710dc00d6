// Package luahost connects scripts and functions to the keyspace. It implements redis.call with the
// ordinary handlers, and charges everything to the script before it is done. Package script provides the
// Lua side. The caller opens and ends the unit that a logged script runs in.
package luahost

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/observer"
	"github.com/raftkv/raftkv/fsm/internal/machine/pressure"
	"github.com/raftkv/raftkv/fsm/internal/machine/spill"
	"github.com/raftkv/raftkv/fsm/internal/machine/unit"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/resp"
)

// Engine runs scripting commands, one at a time.
type Engine struct {
	Cache    *script.Cache
	Unlogged script.Unlogged // used only by Read; may be nil
	Runner   script.Runner
	host     host
}

// Call is one call of a scripting command.
type Call struct {
	Command   *dispatch.Command
	Client    *entry.Command // the arguments and the caller
	DB        int
	Databases int    // how many the cluster has
	Version   uint64 // of the cluster
	Seed      uint64 // for math.random and the script's commands
	Now       int64  // result of TIME, in microseconds
	Scope     guard.ScriptScope
	Limits    script.Limits

	Table *dispatch.Table
	Timer dispatch.Timer
}

// A Viewer provides the databases to a script that runs outside the log.
type Viewer interface {
	View(db int) *keyspace.View
}

// A Writer provides the databases to a script in a log entry.
type Writer interface {
	Txn(db int) *keyspace.Txn
}

// Entry is what a script uses of the log entry that it runs in.
type Entry struct {
	Writer   Writer
	Keys     *keyspace.Space
	Budget   *budget.EntryUsage
	Unit     *unit.Unit
	Pressure *pressure.SnapshotGuard
	Spiller  *spill.Spiller // nil without tiering
	Progress *observer.Progress
	Batch    *entry.Batch // decides the reply to PUBLISH

	Index      uint64
	Imported   bool // the script belongs to an import step, which has no growth limit
	Locked     bool // an exclusive import forbids writes
	Repeatable bool // see script.Context
}

// Read runs a scripting command outside the log.
func (e *Engine) Read(c *Call, v Viewer, w *resp.Writer) error {
	h := &e.host
	h.begin(c)
	h.viewer = v
	return e.run(&script.Context{ReadOnly: true, Unlogged: e.Unlogged}, w)
}

// Apply runs a scripting command in a log entry. Unless the command is a read, it must be inside a unit.
// Afterwards, Runner has the steps and bytes that it used.
func (e *Engine) Apply(c *Call, in *Entry, w *resp.Writer) error {
	h := &e.host
	h.begin(c)
	h.entry = *in
	if !c.Client.Read {
		h.Now = e.Cache.NextTime(h.Now) // applications derive unique names from TIME
		in.Keys.ResetWritten()
		e.Runner.Steps, e.Runner.Bytes = 0, 0 // some scripting commands run no script
	}
	return e.run(&script.Context{Index: in.Index, ReadOnly: c.Client.Read, Full: h.full(), Repeatable: in.Repeatable}, w)
}

func (e *Engine) run(ctx *script.Context, w *resp.Writer) error {
	h := &e.host
	h.runner, e.Runner.Failure = &e.Runner, "" // the command may fail before a script runs
	ctx.Host, ctx.Runner, ctx.Cache, ctx.Limits, ctx.ClusterVersion = h, &e.Runner, e.Cache, h.Limits, h.Version
	err := h.Command.Script(ctx, h.Client.Args, w)
	h.fieldsets.Clear()
	h.Client.ScriptError = e.Runner.Failure != "" && !h.passesOnRefusal(e.Runner.Failure)
	h.Client, h.viewer, h.entry, h.txn = nil, nil, Entry{}, nil // the Engine must not keep a keyspace alive
	return err
}

// Breaker rejects the remaining scripts of an import step, or of a transaction that is not aborted, once
// one has hit a limit. Without it, a thousand infinite loops would stall every node for an hour.
type Breaker struct {
	Armed   bool
	tripped bool
}

// ErrSkipped is the reply to a script that a Breaker rejects.
const ErrSkipped resp.Error = "ERR script was not run: an earlier one of this transaction has reached a limit"

// Rejects reports whether c must not run. Only the scripting commands that run a script take keys.
func (b *Breaker) Rejects(c *dispatch.Command) bool { return b.tripped && c.HasKeys() }

// Observe records the result of a scripting command.
func (b *Breaker) Observe(err error) { b.tripped = b.tripped || b.Armed && dispatch.IsScriptLimit(err) }
