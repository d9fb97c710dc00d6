package fsm

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/shard/local"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// runSystemCommand runs one command of a system proposal.
func (a *applier) runSystemCommand(cmd *entry.Command, w *resp.Writer) {
	var err error
	args, before, libraries := cmd.Args, a.system, a.m.scripts.Cache.Libraries
	switch is := func(name string) bool { return len(args) > 0 && string(args[0]) == name }; {
	case is(system.CmdEvict) && a.version() >= feature.Eviction:
		a.evict(args[1:])
	case is(shard.CommandName) && a.version() >= feature.Sharding:
		var arrived int64
		a.system, arrived, err = a.m.group.Apply(a.system, args, a.groupEnv())
		a.budget.Exempt(arrived)
	case is(system.CmdCommon) && a.system.Shards() != nil:
		err = a.changeSystem(a.m.group.ApplyCommon(a.system, args, a.groupEnv()))
	default:
		err = a.changeSystem(a.system.Apply(args))
	}
	if a.progress.Actions.Enabled() && (a.system != before || cmd.Origin() != nil) {
		a.progress.Actions.Add(cmd, Action{
			Kind: SystemAction, Args: args, Err: err, Before: before, After: a.system, Libraries: [2]script.Libraries{libraries, a.m.scripts.Cache.Libraries},
		})
	}
	if err != nil {
		dispatch.WriteError(w, w.Mark(), err)
	} else {
		w.OK()
	}
}

func (a *applier) groupEnv() *local.Env {
	return &local.Env{Term: a.at.Term, Now: a.now, ReplyCache: a.m.replies, Scripts: a.m.scripts.Cache, ResetKeys: a.resetKeyspace}
}

// changeSystem takes the results of a system command. It adopts the next state, or returns the error reply.
func (a *applier) changeSystem(next *system.State, err error) error {
	if errors.Is(err, entry.ErrVersion) { // continuing would diverge from nodes that support the version
		panic("fsm: " + err.Error())
	}
	if err != nil {
		return resp.Error("ERR " + err.Error())
	}
	settings := settingsDiffer(next, a.system)
	if settings || next.Users() != a.system.Users() {
		next = global.Revise(next)
	}
	if next.ClusterID() != a.system.ClusterID() { // the UUID determines the hash key
		if a.m.keys.Counter() != 0 {
			return resp.Error("ERR a cluster cannot be founded on existing keys")
		}
		a.resetKeyspace(next)
	}
	if settings {
		a.m.keys.Configure(next)
		a.m.observers.AttachNotifications(a.m.keys, next)
	}
	if next.Version() != a.system.Version() {
		a.txn = nil // the cached Txn has the old version
		a.m.keys.SetSpillsExpiring(next.Effective() >= feature.ReservedMemory)
		a.m.keys.SetSignalsVersion(next.Effective())
		a.m.keys.SetInlineSizes(next.Effective() >= feature.InlineSizes)
	}
	a.system = next
	return nil
}

// resetKeyspace installs an empty keyspace with the hash key of next.
func (a *applier) resetKeyspace(next *system.State) {
	a.m.replace(keyspace.New(a.m.types.Storage(), next.HashKey()), next)
	a.m.prefetch.Drop() // the probes point into the old keyspace
	a.m.keys.SetSignals(a.m.observers.Signals())
	a.m.changes.Attach(a.m.keys)
	a.budget.SetKeys(a.m.keys)
	a.txn = nil
}
