package fsm

import (
	"sync"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/internal/machine/changes"
	"github.com/raftkv/raftkv/fsm/internal/machine/observer"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// Types that the callbacks receive.
type (
	// Notice describes an entry that ran a destructive command or changed the system state.
	Notice = observer.Notice
	// Flush is a destructive command in a Notice.
	Flush = observer.Flush
	// Action is an administrative or destructive command that an entry ran.
	Action = observer.Action
	// Waiters represents this node's blocked clients.
	Waiters = observer.Waiters
	// Signal names a key, or a whole database, that may have data for blocked clients.
	Signal = keyspace.Signal
	// Event describes a change to one key or to many.
	Event = keyspace.Event
	// Notification is a Redis keyspace notification.
	Notification = keyspace.Notification
	// Class is a set of notification classes: the value of notify-keyspace-events.
	Class = keyspace.Class
)

// Event kinds; see package keyspace.
const (
	Changed  = keyspace.Changed
	Removed  = keyspace.Removed
	Expired  = keyspace.Expired
	Flushed  = keyspace.Flushed
	Replaced = keyspace.Replaced
)

// Action kinds; see package observer.
const (
	SystemAction   = observer.SystemAction
	FlushAction    = observer.FlushAction
	FunctionAction = observer.FunctionAction
	ImportAction   = observer.ImportAction
	IndexAction    = observer.IndexAction
	OmittedAction  = observer.OmittedAction
)

// The classes that select channels.
const (
	ByKey         = keyspace.ByKey
	ByEvent       = keyspace.ByEvent
	ByKeyFields   = keyspace.ByKeyFields
	ByEventFields = keyspace.ByEventFields
	ByField       = keyspace.ByField
	ByEventAndKey = keyspace.ByEventAndKey
)

// ClassLetters lists the letters that ParseClasses accepts.
const ClassLetters = keyspace.ClassLetters

// ParseClasses parses a value of notify-keyspace-events.
func ParseClasses(text string) (c Class, ok bool) { return keyspace.ParseClasses(text) }

// OnUsers calls fn with the current users, and again after each change, before the change is
// acknowledged. fn must not block or call the Machine.
func (m *Machine) OnUsers(fn func(*system.Users)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.OnUsers = append(m.observers.OnUsers, fn)
	fn(m.status.load().system.Users())
}

// OnSettings is like OnUsers for the cluster's settings, version, import mode and recorded configurations.
func (m *Machine) OnSettings(fn func(*system.State)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.OnSettings = append(m.observers.OnSettings, fn)
	fn(m.status.load().system)
}

// OnShards registers fn to be called after each change to the sharding state, before the entry's replies
// are sent. Either state may be nil, and a restored snapshot may skip states. fn must not block or call
// the Machine.
func (m *Machine) OnShards(fn func(before, after *shard.State)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.OnShards = append(m.observers.OnShards, fn)
}

// OnNotice registers fn to receive notices, before the entry's replies are sent. fn must not
// block, call the Machine or retain Flush.Args.
func (m *Machine) OnNotice(fn func(*Notice)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.OnNotice = append(m.observers.OnNotice, fn)
}

// OnActions sets the function that receives an entry's actions, before its replies are sent. wall is the entry's time in
// Unix milliseconds. fn must not block, call the Machine or retain Action.Args.
func (m *Machine) OnActions(fn func(index uint64, wall int64, actions []Action)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.OnActions = fn
}

// Listen registers fn to receive key events in log order, after each entry that has any and before
// its replies are sent. A read that starts afterwards observes the changes. fn must not block, call
// the Machine, retain the events or call stop. An entry with many events takes several calls.
func (m *Machine) Listen(fn func([]Event)) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.observers.Listen(m.keys, fn)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.observers.Unlisten(m.keys, l)
	}
}

// OnNotifications registers fn to receive the keyspace notifications enabled by
// notify-keyspace-events, along with the value of that setting. fallback is used until a
// cluster-wide value is configured.
//
// fn is called after each entry, before its replies are sent, and after reads that miss a key,
// possibly concurrently. It must not block, call the Machine or retain the keys. An entry with many
// notifications takes several calls.
func (m *Machine) OnNotifications(fallback Class, fn func(Class, []Notification)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.Fallback, m.observers.OnNotify = fallback, fn
	m.observers.AttachNotifications(m.keys, m.status.load().system)
}

// SuppressReplay suppresses the notifications of entries for which isReplay returns true, because
// an earlier process may already have sent them.
func (m *Machine) SuppressReplay(isReplay func(index uint64) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.IsReplay = isReplay
}

// NotifyClasses returns the notify-keyspace-events value in effect.
func (m *Machine) NotifyClasses() Class {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.observers.Classes(m.status.load().system)
}

// OnSignals registers w to receive signals.
func (m *Machine) OnSignals(w Waiters) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.Waiters = w
}

// EnableBacklog records the effects of later entries in a replication backlog of size bytes; 0
// disables it. Call it before replaying the log, so that the backlog includes the replayed entries.
// Readers of a previous backlog fail.
func (m *Machine) EnableBacklog(size int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	applied := m.status.load().at.Index
	m.changes.Reset(applied)
	var j *backlog.Backlog
	if m.changes = (changes.Writer{}); size > 0 {
		var log *backlog.Writer
		j, log = backlog.New(size, applied, new(sync.Mutex), new(sync.Mutex))
		log.HasRoom = func(n int64) bool { return !m.pressure.Lacks(n) }
		m.changes = changes.NewWriter(log)
	}
	m.status.backlog.Store(j)
}

// Backlog returns the replication backlog, or nil if it is disabled. Restoring a snapshot does not
// replace it. Backlog never waits for Apply.
func (m *Machine) Backlog() *backlog.Backlog {
	return m.status.backlog.Load()
}

// Follow returns a snapshot of the current state and a reader of all later changes. Applying the
// changes to the snapshot's RDB file keeps a copy in sync. The caller must release the snapshot and
// close the reader. The only error is backlog.ErrOff.
func (m *Machine) Follow(o backlog.Options) (*Snapshot, *backlog.Reader, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, err := m.Backlog().Open(backlog.After(m.status.load().at.Index), o)
	if err != nil {
		return nil, nil, err
	}
	return m.snapshotLocked(), r, nil
}
