package fsm

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
)

// observers holds the node-local callbacks of a Machine, and collects what each entry has to report
// to them. It is guarded by Machine.mu.
type observers struct {
	onUsers    []func(*system.Users)
	onSettings []func(*system.State)
	onNotice   []func(*Notice)
	onShards   []func(before, after *shard.State)
	listeners  []*listener
	waiters    Waiters // may be nil

	onNotify func(Class, []Notification) // may be nil
	fallback Class                       // used until notify-keyspace-events is set cluster-wide
	isReplay func(index uint64) bool     // may be nil

	// events and signals are empty between entries.
	events  keyspace.Events
	signals keyspace.Signals
}

type listener struct{ fn func([]Event) }

// OnUsers calls fn with the current users, and again after each change, before the change is
// acknowledged. fn must not block or call the Machine.
func (m *Machine) OnUsers(fn func(*system.Users)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.onUsers = append(m.observers.onUsers, fn)
	fn(m.status.load().system.Users())
}

// OnSettings is like OnUsers for the cluster's settings, version and import mode.
func (m *Machine) OnSettings(fn func(*system.State)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.onSettings = append(m.observers.onSettings, fn)
	fn(m.status.load().system)
}

// systemChanged runs the callbacks that the change from old to next affects.
func (o *observers) systemChanged(old, next *system.State) {
	if next.Users() != old.Users() {
		for _, fn := range o.onUsers {
			fn(next.Users())
		}
	}
	if next.Shards() != old.Shards() {
		if WakesBlocked(old.Shards(), next.Shards()) {
			o.signalAll()
		}
		for _, fn := range o.onShards {
			fn(old.Shards(), next.Shards())
		}
	}
	if settingsDiffer(next, old) || next.Version() != old.Version() || next.Importing() != old.Importing() {
		for _, fn := range o.onSettings {
			fn(next)
		}
	}
}

// Notice describes an entry that ran a destructive command or changed the system state.
type Notice struct {
	Index         uint64
	Time          int64 // wall-clock time in Unix milliseconds; 0 before the first timestamp
	Flushes       []Flush
	Before, After *system.State
	Replayed      bool // an earlier process may have applied the entry; see SuppressReplay
}

// Flush is a FLUSHALL, FLUSHDB or SWAPDB that took effect, a command that removed functions, or the start
// of an import's deletions.
type Flush struct {
	Text string
	// Args is the client's command, which may be a script or a prefix such as RAFT.ONCE.
	Args [][]byte
	// Position counts the entry's logged commands that precede the client's command or, inside a
	// transaction, the transaction. It is the same on every replica.
	Position int
}

// maxFlushes limits the Flushes of one entry, because a script can run them in a loop.
const maxFlushes = 16

// OnNotice registers fn to receive m's notices, before the entry's replies are sent. fn must not
// block, call the Machine or retain Flush.Args.
func (m *Machine) OnNotice(fn func(*Notice)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.onNotice = append(m.observers.onNotice, fn)
}

// progress is the client's command that an applier is running, and the flushes so far.
type progress struct {
	proposal, index int
	command         *entry.Command
	flushes         []Flush
}

// noteWrite records a write that has succeeded, if it is destructive.
func noteWrite(a *applier, c *command, t *keyspace.Txn, args [][]byte) {
	if c.Categories&spec.CatDangerous == 0 {
		return
	}
	text := c.Name
	switch c.Name {
	case "FLUSHALL":
	case "FLUSHDB":
		text += " of database " + strconv.Itoa(t.DB())
	case "SWAPDB":
		text += " " + string(args[1]) + " " + string(args[2])
	default:
		return
	}
	if t.Scripted {
		text += " in a script"
	}
	noteFlush(a, text)
}

// noteFunctions records a FUNCTION command that has changed existing libraries, if it is destructive.
func noteFunctions(a *applier, c *command, args [][]byte) {
	switch {
	case c.Name == "FLUSH":
		noteFlush(a, "FUNCTION FLUSH")
	case c.Name == "DELETE":
		noteFlush(a, fmt.Sprintf("FUNCTION DELETE %.64q", args[2]))
	case c.Name == "RESTORE" && isKeyword(args[len(args)-1], "FLUSH"):
		noteFlush(a, "FUNCTION RESTORE FLUSH")
	}
}

// noteClear records the first of the steps with which an import deletes keys one by one.
func noteClear(a *applier, slots shard.Range, prefix []byte) {
	switch held := a.system.Shards().Held(); {
	case a.activeImport.Step > 0 && (len(held) == 0 || slots.First != held[0].Slots.First):
	case len(prefix) > 0:
		noteFlush(a, fmt.Sprintf("deletion of the keys with prefix %.64q by an import or restore", prefix))
	case slots != shard.All(): // otherwise the step runs FLUSHDB
		noteFlush(a, "deletion of the keys of some slots by an import")
	}
}

func noteFlush(a *applier, text string) {
	p, b := &a.progress, a.batch
	if len(a.m.observers.onNotice) == 0 || len(p.flushes) == maxFlushes {
		return
	}
	f := Flush{Text: text, Args: p.command.Args}
	for i := range b.Proposals[:p.proposal+1] {
		q := &b.Proposals[i]
		for j := range q.Commands {
			if i == p.proposal && (q.Atomic || q.System || j == p.index) { // a chunked proposal is a system command
				break
			}
			if !q.Commands[j].Read {
				f.Position++
			}
		}
	}
	p.flushes = append(p.flushes, f)
}

// deliverNotice runs the OnNotice callbacks, if the entry warrants it.
func (o *observers) deliverNotice(a *applier, before *system.State) {
	if len(a.progress.flushes) == 0 && a.system == before {
		return
	}
	n := &Notice{
		Index: a.index, Time: a.now + a.m.keys.WallOffset(), Flushes: a.progress.flushes, Before: before, After: a.system,
		Replayed: o.isReplay != nil && o.isReplay(a.index),
	}
	for _, fn := range o.onNotice {
		fn(n)
	}
}

// Event describes a change to one key or to many.
type Event = keyspace.Event

// Event kinds; see package keyspace.
const (
	Changed  = keyspace.Changed
	Removed  = keyspace.Removed
	Expired  = keyspace.Expired
	Flushed  = keyspace.Flushed
	Replaced = keyspace.Replaced
)

// Listen registers fn to receive key events in log order, after each entry that has any and before
// its replies are sent. A read that starts afterwards observes the changes. fn must not block, call
// the Machine, retain the events or call stop.
func (m *Machine) Listen(fn func([]Event)) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := &listener{fn}
	m.observers.listeners = append(m.observers.listeners, l)
	m.observers.attachEvents(m.keys)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.observers.listeners = slices.DeleteFunc(m.observers.listeners, func(other *listener) bool { return other == l })
		m.observers.attachEvents(m.keys)
	}
}

// attachEvents makes keys collect events if there are listeners.
func (o *observers) attachEvents(keys *keyspace.Space) {
	if len(o.listeners) > 0 {
		keys.SetEvents(&o.events)
	} else {
		keys.SetEvents(nil)
	}
}

// deliverEvents passes an entry's events and notifications to the callbacks.
func (o *observers) deliverEvents(at Position, s *system.State) {
	o.events.Take(func(events []Event, notified []Notification) {
		for _, l := range o.listeners {
			if len(events) > 0 {
				l.fn(events)
			}
		}
		if len(notified) > 0 && o.onNotify != nil && (o.isReplay == nil || !o.isReplay(at.Index)) {
			o.onNotify(o.classes(s), notified)
		}
	})
}

// Notification is a Redis keyspace notification.
type Notification = keyspace.Notification

// Class is a set of notification classes: the value of notify-keyspace-events.
type Class = keyspace.Class

// The classes that select the __keyspace__ and __keyevent__ channels.
const (
	ByKey   = keyspace.ByKey
	ByEvent = keyspace.ByEvent
)

// ParseClasses parses a value of notify-keyspace-events.
func ParseClasses(text string) (c Class, ok bool) { return keyspace.ParseClasses(text) }

// OnNotifications registers fn to receive the keyspace notifications enabled by
// notify-keyspace-events, along with the value of that setting. fallback is used until a
// cluster-wide value is configured.
//
// fn is called after each entry, before its replies are sent, and after reads that miss a key,
// possibly concurrently. It must not block, call the Machine or retain the keys.
func (m *Machine) OnNotifications(fallback Class, fn func(Class, []Notification)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.fallback, m.observers.onNotify = fallback, fn
	m.observers.attachNotifications(m.keys, m.status.load().system)
}

// SuppressReplay suppresses the notifications of entries for which isReplay returns true, because
// an earlier process may already have sent them.
func (m *Machine) SuppressReplay(isReplay func(index uint64) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.isReplay = isReplay
}

// attachNotifications makes keys collect the enabled notifications if there is a callback.
func (o *observers) attachNotifications(keys *keyspace.Space, s *system.State) {
	classes := Class(0)
	if o.onNotify != nil {
		classes = o.classes(s)
	}
	keys.SetNotifications(classes, &o.events)
}

// classes returns the notify-keyspace-events value in effect.
func (o *observers) classes(s *system.State) Class {
	if value, ok := s.Override(system.NotifyKeyspaceEvents); ok {
		return Class(value)
	}
	return o.fallback
}

// NotifyClasses returns the notify-keyspace-events value in effect.
func (m *Machine) NotifyClasses() Class {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.observers.classes(m.status.current.system)
}

// Signal names a key, or a whole database, that may have data for blocked clients.
type Signal = keyspace.Signal

// Waiters represents this node's blocked clients.
type Waiters interface {
	// Any reports whether a client is blocked. If not, no signals are collected.
	Any() bool
	// Signal receives an entry's signals before its replies are sent. It must not block, call the
	// Machine or retain the signals.
	Signal(signals []Signal)
}

// OnSignals registers w to receive signals.
func (m *Machine) OnSignals(w Waiters) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.waiters = w
}

// collectSignals makes keys collect signals for one entry if a client is blocked.
func (o *observers) collectSignals(keys *keyspace.Space) {
	if o.waiters != nil && o.waiters.Any() {
		keys.SetSignals(&o.signals)
	}
}

// deliverSignals stops collecting and passes the entry's signals to the waiters.
func (o *observers) deliverSignals(keys *keyspace.Space) {
	keys.SetSignals(nil)
	if signals := o.signals.List(); len(signals) > 0 {
		if o.waiters != nil {
			o.waiters.Signal(signals)
		}
		o.signals.Reset()
	}
}

// signalAll signals every database. It is called when the keyspace is replaced.
func (o *observers) signalAll() {
	if o.waiters == nil || !o.waiters.Any() {
		return
	}
	for db := range keyspace.Databases {
		o.waiters.Signal([]Signal{{DB: db}})
	}
}
