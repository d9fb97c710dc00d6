// Package observer holds a node's callbacks, and collects what each log entry has to report to them. Nothing
// here is replicated, and an unused callback costs one check per entry.
package observer

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/fsm/system"
)

// Set holds the callbacks of one Machine, whose lock guards it. The zero value has none.
type Set struct {
	OnUsers    []func(*system.Users)
	OnSettings []func(*system.State)
	OnCatalog  func() // may be nil
	OnUnload   func() // may be nil
	OnShards   []func(before, after *shard.State)
	OnNotice   []func(*Notice)
	OnActions  ActionFunc       // may be nil
	Waiters    Waiters          // may be nil
	Watcher    keyspace.Watcher // may be nil

	OnNotify func(keyspace.Class, []keyspace.Notification) // may be nil
	Fallback keyspace.Class                                // used until notify-keyspace-events is set cluster-wide
	IsReplay func(index uint64) bool                       // may be nil

	listeners []*Listener

	// events and signals are empty between entries.
	events  keyspace.Events
	signals keyspace.Signals
}

// A Listener receives key events.
type Listener struct{ fn func([]keyspace.Event) }

// Waiters represents this node's blocked clients.
type Waiters interface {
	// Any reports whether a client is blocked. If not, no signals are collected.
	Any() bool
	// Signal receives an entry's signals before its replies are sent. It must not block, call the
	// Machine or retain the signals.
	Signal(signals []keyspace.Signal)
}

// Replaced attaches the callbacks to a keyspace that replaces another, and wakes all blocked clients.
func (o *Set) Replaced(keys *keyspace.Space, s *system.State) {
	o.signalAll(s)
	if keys.SetWatcher(o.Watcher); o.Watcher != nil {
		o.Watcher.Replaced()
	}
	o.attachEvents(keys)
	o.AttachNotifications(keys, s)
}

// SystemChanged runs the callbacks that the change from old to next affects. settings is true if the
// settings differ.
func (o *Set) SystemChanged(old, next *system.State, settings bool) {
	if next.Users() != old.Users() {
		for _, fn := range o.OnUsers {
			fn(next.Users())
		}
	}
	if next.Shards() != old.Shards() {
		if guard.WakesBlocked(old.Shards(), next.Shards()) {
			o.signalAll(next)
		}
		for _, fn := range o.OnShards {
			fn(old.Shards(), next.Shards())
		}
	}
	if settings || next.Version() != old.Version() || next.Importing() != old.Importing() || next.Configs() != old.Configs() {
		for _, fn := range o.OnSettings {
			fn(next)
		}
	}
}

// Listen registers fn for the events of keys.
func (o *Set) Listen(keys *keyspace.Space, fn func([]keyspace.Event)) *Listener {
	l := &Listener{fn}
	o.listeners = append(o.listeners, l)
	o.attachEvents(keys)
	return l
}

// Unlisten undoes Listen. keys is the current keyspace.
func (o *Set) Unlisten(keys *keyspace.Space, l *Listener) {
	o.listeners = slices.DeleteFunc(o.listeners, func(other *Listener) bool { return other == l })
	o.attachEvents(keys)
}

// attachEvents makes keys collect events if there are listeners.
func (o *Set) attachEvents(keys *keyspace.Space) {
	if len(o.listeners) > 0 {
		keys.SetEvents(&o.events)
	} else {
		keys.SetEvents(nil)
	}
}

// AttachNotifications makes keys collect the enabled notifications if there is a callback.
func (o *Set) AttachNotifications(keys *keyspace.Space, s *system.State) {
	classes := keyspace.Class(0)
	if o.OnNotify != nil {
		classes = o.Classes(s)
	}
	keys.SetNotifications(classes, &o.events)
}

// Classes returns the notify-keyspace-events value in effect.
func (o *Set) Classes(s *system.State) keyspace.Class {
	if value, ok := s.Override(system.NotifyKeyspaceEvents); ok {
		return keyspace.Class(value)
	}
	return o.Fallback
}

// SetClient attributes the following events to a client, or to none if id is 0.
func (o *Set) SetClient(id int64) { o.events.Client = id }

// SetPosition attributes the following events to one of the client's commands, or to none if p is 0.
func (o *Set) SetPosition(p uint16) { o.events.Position = p }

// Client returns the client to which events are attributed.
func (o *Set) Client() int64 { return o.events.Client }

// DeliverEvents passes the events and notifications of the entry at index to the callbacks.
func (o *Set) DeliverEvents(index uint64, s *system.State) {
	o.events.Take(func(events []keyspace.Event, notified []keyspace.Notification) {
		for _, l := range o.listeners {
			if len(events) > 0 {
				l.fn(events)
			}
		}
		if len(notified) > 0 && o.OnNotify != nil && !o.replayed(index) {
			for i := range notified {
				notified[i].Index = index
			}
			o.OnNotify(o.Classes(s), notified)
		}
	})
}

func (o *Set) replayed(index uint64) bool { return o.IsReplay != nil && o.IsReplay(index) }

// Signals returns the buffer for the current entry's signals.
func (o *Set) Signals() *keyspace.Signals { return &o.signals }

// CollectSignals makes keys collect signals for one entry if a client is blocked.
func (o *Set) CollectSignals(keys *keyspace.Space) {
	if o.Waiters != nil && o.Waiters.Any() {
		keys.SetSignals(&o.signals)
	}
}

// DeliverSignals stops collecting and passes the entry's signals to the waiters.
func (o *Set) DeliverSignals(keys *keyspace.Space) {
	keys.SetSignals(nil)
	if signals := o.signals.List(); len(signals) > 0 {
		if o.Waiters != nil {
			o.Waiters.Signal(signals)
		}
		o.signals.Reset()
	}
}

// signalAll signals every database.
func (o *Set) signalAll(s *system.State) {
	if o.Waiters == nil || !o.Waiters.Any() {
		return
	}
	for db := range int(s.Setting(system.Databases)) {
		o.Waiters.Signal([]keyspace.Signal{{DB: db}})
	}
}
