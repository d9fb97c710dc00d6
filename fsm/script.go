package fsm

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/base/prng"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/luahost"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// ErrNoScript is the reply to an EVALSHA whose script is not cached.
const ErrNoScript = script.ErrNoScript

// MayPublish reports whether a call that runs a script may publish a message. It misses only a script that assembles the
// command's name from parts, or reads it from a key. It never blocks.
func (m *Machine) MayPublish(decl *spec.Command, args [][]byte) bool {
	_, skip := decl.Bare()
	ref, scripts := args[skip+1], m.status.load().scripts
	isName := func(arg []byte) bool { return len(arg) <= len("SPUBLISH") && script.MentionsPublish(arg) }
	switch {
	case slices.ContainsFunc(args[skip+2:], isName):
		return true
	case decl.Runs == spec.BySHA:
		return scripts.Find(ref).MayPublish()
	case decl.Runs == spec.ByFunction:
		return scripts.Libraries.Function(ref).MayPublish()
	}
	return script.MentionsPublish(ref)
}

// maxCountedArgs is how many of a script's keys and arguments ScriptChannels considers.
const maxCountedArgs = 32

// ScriptChannels returns the distinct names that the scripts of ps are likely to publish to: the first keys and arguments
// of each script that may publish. The likeliest come first: keys before arguments, and short names before long ones.
// It never blocks.
func (m *Machine) ScriptChannels(ps []entry.Proposal) [][]byte {
	var keys, others [][]byte
	for i := range ps {
		p := &ps[i]
		if p.Whole != nil {
			p = p.Whole
		}
		for j := range p.Commands {
			if cmd := &p.Commands[j]; !p.System && !cmd.Read {
				k, o := m.channelArgs(cmd.Args)
				keys, others = append(keys, k...), append(others, o...)
			}
		}
	}
	keys = sortNames(keys)
	others = slices.DeleteFunc(sortNames(others), func(name []byte) bool {
		_, isKey := slices.BinarySearchFunc(keys, name, compareNames)
		return isKey
	})
	return append(keys, others...)
}

// channelArgs returns the first keys and other arguments of a command, if it runs a script that may publish.
func (m *Machine) channelArgs(args [][]byte) (keys, others [][]byte) {
	const first = 3 // after the command's name, the script and the number of keys
	if len(args) <= first {
		return nil, nil
	}
	decl, err := m.Lookup(args)
	if err != nil || decl.Runs == spec.NoScriptRef {
		return nil, nil
	}
	_, skip := decl.Bare()
	if len(args) <= skip+first || !m.MayPublish(decl, args) {
		return nil, nil
	}
	numKeys, _ := strconv.Atoi(string(args[skip+first-1])) // the script does not run if this is invalid
	args = args[skip+first : min(len(args), skip+first+maxCountedArgs)]
	numKeys = min(max(numKeys, 0), len(args))
	return args[:numKeys], args[numKeys:]
}

// sortNames sorts names by length, and removes duplicates and those that are too long to count.
func sortNames(names [][]byte) [][]byte {
	names = slices.DeleteFunc(names, func(name []byte) bool { return len(name) > entry.MaxCountedName })
	slices.SortFunc(names, compareNames)
	return slices.CompactFunc(names, bytes.Equal)
}

func compareNames(a, b []byte) int { return cmp.Or(cmp.Compare(len(a), len(b)), bytes.Compare(a, b)) }

// runScript runs a scripting command in a log entry.
func (a *applier) runScript(c *dispatch.Command, db int, cmd *entry.Command, w *resp.Writer) error {
	if cmd.Read && !c.CanRead() {
		return dispatch.ErrNotARead
	}
	if a.changesCommon(c) && !a.system.Shards().IsHome() {
		return guard.ErrNotHome
	}
	if cmd.Caller != nil && cmd.Caller.Abort && c.ChangesLibraries() {
		return errAbortedBefore
	}
	// A local read must not trip the breaker for logged commands.
	breaker := &a.breakers.logged
	if cmd.Read {
		breaker = &a.breakers.local
	}
	if breaker.Rejects(c) {
		a.noteRollback(w)
		return luahost.ErrSkipped
	}
	var start savepoint
	isUnit := !cmd.Read && !a.unit.Open()
	if isUnit {
		start = a.beginUnit()
	} else if !cmd.Read {
		a.trackScripts()
	}
	err := a.callScript(c, db, cmd, w)
	a.m.scripts.Cache.Untrack()
	if breaker.Observe(err); dispatch.IsScriptLimit(err) {
		if a.noteRollback(w); isUnit {
			a.unit.Fail(err)
		}
	}
	if isUnit && a.endUnit(start) == nil {
		a.unit.Publish(math.MaxInt)
	}
	if r := &a.m.scripts.Runner; !cmd.Read {
		a.budget.Spend(r.Steps)
		a.budget.PaceDefinitions(a.m.definitions())
		a.m.usageHash = prng.Seed(a.m.usageHash, uint64(r.Steps)<<32^uint64(r.Bytes))
	}
	if a.txn != nil {
		a.txn.Access = a.m.access
	}
	return err
}

// callScript passes a scripting command to the engine, and records its changes to the scripts and libraries.
func (a *applier) callScript(c *dispatch.Command, db int, cmd *entry.Command, w *resp.Writer) error {
	m, t := a.m, a.Txn(db)
	call := luahost.Call{
		Command: c, Client: cmd, DB: db, Databases: m.keys.Databases(), Version: a.version(), Seed: t.Seed, Now: t.Wall() * 1000,
		Scope: a.guard.ScriptScope(c, cmd.Args), Limits: scriptLimits(a.system), Table: m.commands, Timer: m.timer,
	}
	in := luahost.Entry{
		Writer: a, Keys: m.keys, Budget: &a.budget, Unit: &a.unit, Pressure: &m.pressure, Progress: &a.progress, Index: a.at.Index,
		Batch: a.batch, Imported: a.step != nil, Locked: a.lockedByImport(), Repeatable: a.changesCommon(c),
		Spiller: m.spiller,
	}
	in.LowerLimits(&call.Limits, a.system)
	call.Limits.Meter = &m.memory
	cache := m.scripts.Cache
	libraries, pinned := cache.Libraries, cache.PinnedBytes()
	err := m.scripts.Apply(&call, &in, w)
	if in.Repeatable && (pinned != cache.PinnedBytes() || !libraries.Same(cache.Libraries)) {
		a.system = global.Revise(a.system)
	}
	if c.ChangesLibraries() {
		if !libraries.Same(cache.Libraries) {
			t.CountLibraryChange()
		}
		m.changes.AddLibraries(db, libraries, cache.Libraries)
		a.progress.Actions.Add(a.progress.Command, Action{
			Kind: FunctionAction, Name: c.Name, Imported: a.step != nil, Err: err, Libraries: [2]script.Libraries{libraries, cache.Libraries},
		})
		if err == nil && libraries.Len() > 0 {
			a.progress.NoteFunctions(c, cmd.Args)
		}
	}
	return err
}

// changesCommon reports whether c changes state that this group shares with others.
func (a *applier) changesCommon(c *dispatch.Command) bool {
	return a.system.Shards().Sharded() && c.Reach == spec.HomeGroup
}

// trackScripts makes the script cache and the function libraries part of the unit, until the caller
// calls Untrack on the cache.
func (a *applier) trackScripts() {
	cache, log := a.m.scripts.Cache, a.m.keys.UndoLog()
	if cache.Track(log.OnUndo); !log.FirstChange(&a.m.scriptMark) {
		return
	}
	restore, before := cache.Save(), a.system
	log.OnUndo(func() {
		if restore(); a.system != before { // it has the revision of the libraries; an aborted move stays aborted
			a.system = before.WithShards(a.system.Shards())
		}
	})
}
