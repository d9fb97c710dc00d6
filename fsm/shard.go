package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/system"
)

// Shards returns the sharding state of m, or nil if the cluster was never sharded. It never waits for
// Apply.
func (m *Machine) Shards() *shard.State { return m.status.load().system.Shards() }

// ShardsOrWaiting is like Shards, for a node that may be configured to bootstrap the named group. The group
// counts as waiting even before its first entry is applied.
func (m *Machine) ShardsOrWaiting(group string) *shard.State {
	if group != "" && m.ClusterID() == "" {
		return &shard.State{Self: group, Status: shard.Waiting}
	}
	return m.Shards()
}

// OnShards registers fn to be called after each change to the sharding state, before the entry's replies
// are sent. Either state may be nil, and a restored snapshot may skip states. fn must not block or call
// the Machine.
func (m *Machine) OnShards(fn func(before, after *shard.State)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.onShards = append(m.observers.onShards, fn)
}

// Shards returns the sharding state of the snapshot.
func (s *Snapshot) Shards() *shard.State { return s.state.System.Shards() }

// importIdleTime is how long after its last step a shared import keeps slots from moving, in milliseconds.
const importIdleTime = 60_000

// shardApplier applies the steps of package shard to the rest of the state.
type shardApplier struct{ *applier }

// run applies a shard.Step.
func (a shardApplier) run(args [][]byte) error {
	step, err := shard.ParseStep(args)
	if err != nil {
		return err
	}
	before := a.system.Shards()
	after, err := before.Apply(step, a.env())
	if err != nil {
		return err
	}
	switch step.Op {
	case shard.Enroll:
		if before.Status == shard.Waiting { // the hash key changes; a waiting group has no keys
			offset := a.m.keys.WallOffset()
			a.resetKeyspace(a.system.WithShards(after))
			a.m.keys.LoadWallOffset(offset)
		}
	case shard.Copy, shard.Seal:
		if after.In.Seq != before.In.Seq {
			if err = a.storeKeys(after.In, step.Keys); err == nil {
				err = a.m.dedup.Receive(step.Replies, after.In, a.now)
			}
		}
		if err != nil { // part of the payload may be stored
			after = before.AbortMove()
		}
	case shard.Take, shard.Reinstate:
		a.m.dedup.Fence(step.Stamp.Fence)
		a.m.scripts.cache.SetLastTime(max(a.m.scripts.cache.LastTime(), step.Stamp.ScriptTime))
	}
	if a.set(after); step.Op == shard.Configure {
		a.system = global.AfterConfigure(a.system, before, a.now+a.m.keys.WallOffset())
	}
	return err
}

// abortMove ends the group's move, unless it is committing.
func (a shardApplier) abortMove() { a.set(a.system.Shards().AbortMove()) }

// afterFlush forgets the hidden keys, which a flush deletes too.
func (a shardApplier) afterFlush() { a.set(a.system.Shards().AbortMove().Release(shard.All())) }

// set installs a new sharding state.
func (a shardApplier) set(after *shard.State) {
	if before := a.system.Shards(); after != before {
		a.system = a.system.WithShards(after)
		a.m.changes.addHandover(before, after)
		a.reconcileKeys(before, after)
	}
}

func (a shardApplier) env() *shard.Env {
	m := a.m
	return &shard.Env{
		ID: a.system.ClusterID(), Version: a.version(), Term: a.term, Used: m.keys.Counter() != 0,
		Stamp:   shard.Stamp{Now: a.now, Wall: a.now + m.keys.WallOffset(), Fence: m.dedup.LastFence(), ScriptTime: m.scripts.cache.LastTime()},
		OneSlot: a.system.Setting(system.CrossSlot) == system.CrossSlotRefuse,
		Importing: slices.ContainsFunc(a.system.Imports(), func(imp system.Import) bool {
			return imp.Mode != system.SharedImport || a.now < imp.Seen+importIdleTime
		}),
		Stores: a.storesKeys,
	}
}
