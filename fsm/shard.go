package fsm

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/shard/move"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Shards returns the sharding state, or nil if the cluster was never sharded. It never waits for
// Apply.
func (m *Machine) Shards() *shard.State { return m.status.load().system.Shards() }

// ShardsOrWaiting is like Shards. If group names a group that this node is configured to bootstrap, it reports
// that group as waiting even before the first entry is applied.
func (m *Machine) ShardsOrWaiting(group string) *shard.State {
	if group != "" && m.ClusterID() == "" {
		return &shard.State{Self: group, Status: shard.Waiting}
	}
	return m.Shards()
}

// Shards returns the sharding state of the snapshot.
func (s *Snapshot) Shards() *shard.State { return s.state.System.Shards() }

// SelectSlots makes later RDB files hold exactly the stored keys of the given slots, even if they are hidden.
// The snapshot must be of a sharded cluster, and the spans must name its group.
func (s *Snapshot) SelectSlots(slots shard.Table) {
	s.state.Keys.SelectSlots(&shard.State{Self: s.Shards().Self, Status: shard.Active, Map: shard.Map{Owners: slots}})
}

// ArrivingBytes returns the part of Bytes that does not count against maxmemory. It never waits for Apply.
func (m *Machine) ArrivingBytes() int64 {
	if s := m.Shards(); s != nil && s.In != nil {
		return s.In.Stored
	}
	return 0
}

// HasGarbage reports whether log entries are still deleting hidden keys. It never waits for Apply.
func (m *Machine) HasGarbage() bool { return m.status.load().hasGarbage }

// HidesKeys reports whether Bytes includes hidden keys that Apply would delete to make room for a write. If
// so, only Apply can tell whether a write fits. HidesKeys never waits for Apply.
func (m *Machine) HidesKeys() bool {
	p := m.status.load()
	s := p.system.Shards()
	return s != nil && p.system.Effective() >= feature.KeptCopies && (p.hasGarbage || len(s.Kept) > 0 || s.In != nil)
}

// MeasureSlots returns the longest prefix of r whose keys take about limit bytes or less, but at least one
// slot, and its estimated size. It never delays Apply for long.
func (m *Machine) MeasureSlots(r shard.Range, limit int64) (prefix shard.Range, bytes int64) {
	return move.Measure(func(fn func(*keyspace.Space)) {
		m.mu.RLock()
		defer m.mu.RUnlock()
		fn(m.keys)
	}, r, limit)
}

// ExportKeys returns a stream of the keys in r, from all databases. The stream fails after a flush, a restored
// snapshot, or another call of ExportKeys.
func (m *Machine) ExportKeys(r shard.Range) *move.Sender {
	s := m.Shards()
	patches := s != nil && s.Out != nil && s.Out.Slots == r && s.Out.Version >= feature.MoveEdits
	return move.NewSender(func(fn func(*keyspace.Space)) {
		m.mu.Lock()
		defer m.mu.Unlock()
		fn(m.keys)
	}, r, patches)
}

// ExportReplies returns a stream of the stored exactly-once replies that belong to the slots in r.
func (m *Machine) ExportReplies(r shard.Range) shard.Stream {
	sel := replycache.Selection{Slots: r, Untagged: true}
	if s := m.Shards(); s != nil && s.Out != nil && s.Out.Slots == r {
		// Replies stored before the cluster was sharded have no slot, so each group receives all of them
		// with its first slots.
		target, _ := s.Group(s.Out.Target)
		sel.Untagged = target.Replacement || len(s.Owners.Of(target.Name)) == 0
	}
	return replycache.NewSender(func(fn func(*replycache.Store, int64)) {
		m.mu.Lock()
		defer m.mu.Unlock()
		fn(m.replies, m.status.load().now)
	}, sel)
}

// ReadSessions calls fn with the sessions and the log time. fn must be brief and must change nothing.
func (m *Machine) ReadSessions(fn func(s *replycache.Store, now int64)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	fn(m.replies, m.status.load().now)
}

// Common returns the state that this group has in common with the other groups.
func (m *Machine) Common() *global.State {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := &global.State{Term: m.status.load().at.Term, System: m.status.load().system, Libraries: m.scripts.Cache.Libraries, Catalog: m.keys.Catalog()}
	m.scripts.Cache.Each(func(sc *script.Script) {
		if sc.Loaded {
			s.Scripts = append(s.Scripts, sc)
		}
	})
	return s
}

// UsersPatch returns the patch for a group whose common state has the given revision and the users from. m must
// belong to the home group. The result is nil if anything but users has changed since that revision.
func (m *Machine) UsersPatch(revision uint64, from *system.Users, term uint64) *global.Patch {
	s := m.status.load().system
	if s.Shards().Common-revision != s.Users().Rev()-from.Rev() { // a change to the users raises both revisions by one
		return nil
	}
	return global.UsersPatch(s, from, term)
}

// HasLoadedScript reports whether SCRIPT LOAD has stored a script with the given text.
func (m *Machine) HasLoadedScript(text []byte) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	sc := m.scripts.Cache.FindText(text)
	return sc != nil && sc.Loaded
}

// CursorsPerSlot is the number of SCAN cursors in each slot. SCAN visits the slots in order, and a key has the
// same cursor in every group.
const CursorsPerSlot = keyspace.PositionsPerSlot

// ReadHeld runs one read command at log time, and returns the slots whose keys it could see.
func (m *Machine) ReadHeld(db int, args [][]byte, w *resp.Writer) (shard.Table, error) {
	r := newReader(m, w)
	defer r.release()
	err := r.schedule(&entry.Proposal{DB: db, Commands: []entry.Command{{Args: args, Read: true}}}, 0)
	if s := r.guard.Shards(); err != nil || s != nil && s.Status != shard.Active {
		return nil, err
	}
	return r.guard.Shards().Held(), nil
}

// ScriptText returns the source of the cached script with the given SHA-1.
func (m *Machine) ScriptText(name []byte) (text []byte, ok bool) {
	sc := m.status.load().scripts.Find(name)
	if sc == nil {
		return nil, false
	}
	return []byte(sc.Text), true
}
