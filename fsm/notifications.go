package fsm

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
)

// Notification tells what a command did to a key, in the words of Redis's keyspace
// notifications.
type Notification = keyspace.Notification

// Class is a kind of notifications, or several: the value of notify-keyspace-events.
type Class = keyspace.Class

// The classes that say where messages go.
const (
	ByKey   = keyspace.ByKey
	ByEvent = keyspace.ByEvent
)

// ParseClasses reads the value of notify-keyspace-events.
func ParseClasses(text string) (c Class, ok bool) { return keyspace.ParseClasses(text) }

// notifier hands out notifications.
type notifier struct {
	tell func(Class, []Notification) // nil if nobody listens
	own  Class                       // until the cluster has its own setting
	old  func(index uint64) bool     // nil: no entry is
}

// OnNotifications has a function told what commands do to keys, as far as the cluster's
// setting notify-keyspace-events asks for it; the function gets that setting. It is called
// after each entry, before anybody gets a reply, and after reads that did not find a key,
// perhaps by several goroutines at once. It must not wait, nor call the Machine, nor keep the
// keys. own is what counts until the cluster has a setting.
func (m *Machine) OnNotifications(own Class, tell func(Class, []Notification)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notifier.own, m.notifier.tell = own, tell
	m.notifyFrom(m.keys, m.look().system)
}

// ReplaysWhile says which entries an earlier process of this node may have applied already.
// Nobody is notified again of what they do. old gets an entry's index.
func (m *Machine) ReplaysWhile(old func(index uint64) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notifier.old = old
}

// notifyFrom has a keyspace's notifications gathered if somebody listens. Callers hold mu.
func (m *Machine) notifyFrom(keys *keyspace.Space, s *system.State) {
	classes := Class(0)
	if m.notifier.tell != nil {
		classes = m.notifier.classes(s)
	}
	keys.Notifies(classes, &m.events)
}

// classes are those that somebody wants to know about.
func (n *notifier) classes(s *system.State) Class {
	if chosen, ever := s.Chosen(system.NotifyKeyspaceEvents); ever {
		return Class(chosen)
	}
	return n.own
}

// Notifies returns the notify-keyspace-events that counts.
func (m *Machine) Notifies() Class {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.notifier.classes(m.shown.system)
}

// hear has a View tell of the keys that it does not find, if somebody listens.
func (r *reader) hear() {
	if r.m.notifier.tell == nil || r.m.notifier.classes(r.m.shown.system)&keyspace.Misses == 0 {
		return
	}
	r.view.Missed = func(db int, key []byte) {
		r.missed = append(r.missed, Notification{Class: keyspace.Misses, Event: "keymiss", DB: db, Key: key, Client: r.client})
	}
}

// tellMissed notifies of the keys that a read did not find.
func (r *reader) tellMissed() {
	if len(r.missed) > 0 {
		r.m.notifier.tell(r.m.notifier.classes(r.m.shown.system), r.missed)
	}
}
