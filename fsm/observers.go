package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
)

// observers holds the node-local callbacks of a Machine, and collects what each entry has to report
// to them. It is guarded by Machine.mu.
type observers struct {
	onUsers    []func(*system.Users)
	onSettings []func(*system.State)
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

// systemChanged runs the OnUsers and OnSettings callbacks that the change from old to next affects.
func (o *observers) systemChanged(old, next *system.State) {
	if next.Users() != old.Users() {
		for _, fn := range o.onUsers {
			fn(next.Users())
		}
	}
	if settingsDiffer(next, old) || next.Version() != old.Version() || next.Importing() != old.Importing() {
		for _, fn := range o.onSettings {
			fn(next)
		}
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
