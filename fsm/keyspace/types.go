package keyspace

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Type identifies a value type. Its number is stored in snapshots, so it never changes and is never reused.
type Type byte

// String is the only type that the keyspace implements itself.
const String Type = 0

// MaxTypes bounds the numbers of types. A Type thus fits in a backlog.Types, and in a record's stamp.
const MaxTypes = backlog.MaxTypes

// Storage describes how the keyspace stores the values of one type. The row for String has only a name and
// settings.
type Storage struct {
	ID Type
	// Name is the reply of the TYPE command.
	Name string
	// KeepEmpty keeps a key whose collection has no members. Otherwise the key is removed.
	KeepEmpty bool
	// Inlines stores small collections inside their keys' records. They must implement Inlinable.
	Inlines bool
	// Spills lets a value of up to cold.MaxSize go cold as a whole. The keyspace must then need nothing from it while it
	// has no deadlines, and its commands must not use Txn.ChangedSilently.
	Spills bool
	// Signals selects the changes that can unblock a client.
	Signals SignalMode
	// SignalsFrom is the cluster version from which Signals applies. Signals decide the order in which blocked clients
	// are served, so all replicas must switch at the same log entry.
	SignalsFrom uint64
	// Configure, if set, derives the result of View.Config from the cluster settings.
	Configure func(Settings) any

	// New returns an empty collection.
	New func(ws *dict.Workspace) Collection
	// NewLoader returns a Loader for a snapshot. After Done, it must be ready for the next collection. It
	// may only read ws, because several Loaders run concurrently.
	NewLoader func(ws *dict.Workspace) Loader
	// NewArrivalLoader returns a Loader for one collection of a slot move, which adds offset to all log
	// times. It runs in Apply, so it must do its work in Add rather than in Done.
	NewArrivalLoader func(ws *dict.Workspace, offset int64) Loader
	// NewValidator returns a Validator for a snapshot.
	NewValidator func(dict.Hasher) Validator
}

// SignalMode selects the changes to a key that are reported in Signals.
type SignalMode uint8

const (
	// NoSignals is for a type that no client blocks on.
	NoSignals SignalMode = iota
	// SignalStores reports that a value was stored or overwritten.
	SignalStores
	// SignalStoresAndRemovals also reports that a value was removed, which fails some blocked commands.
	SignalStoresAndRemovals
)

// Settings provides the values of the cluster settings.
type Settings interface {
	Setting(name string) int64
	SettingText(name string) string
}

// Types is the immutable table of the types that a Space can store.
type Types struct {
	rows     [MaxTypes]Storage // Name is "" in unused rows
	defaults *configs
}

// configs holds the result of each type's Configure. It is immutable.
type configs [MaxTypes]any

// NewTypes returns a table of the given rows. A new Space is configured from defaults. NewTypes
// panics if a row is incomplete or in conflict with another.
func NewTypes(defaults Settings, rows ...Storage) *Types {
	t := new(Types)
	for _, r := range rows {
		_, taken := t.Named(r.Name)
		switch {
		case r.ID >= MaxTypes || t.rows[r.ID].Name != "" || r.Name == "" || taken:
			panic(fmt.Sprintf("keyspace: type %d (%q) needs an unused number and name", r.ID, r.Name))
		case r.ID != String && (r.New == nil || r.NewLoader == nil || r.NewArrivalLoader == nil || r.NewValidator == nil):
			panic(fmt.Sprintf("keyspace: type %s lacks a constructor", r.Name))
		}
		t.rows[r.ID] = r
	}
	t.defaults = t.configure(defaults)
	return t
}

// Name returns the name of a type.
func (t *Types) Name(id Type) string { return t.rows[id].Name }

// Named returns the type with the given name.
func (t *Types) Named(name string) (id Type, ok bool) {
	i := slices.IndexFunc(t.rows[:], func(r Storage) bool { return r.Name == name })
	return Type(i), i >= 0 && name != ""
}

// Names returns the names of all types, in the order of their numbers.
func (t *Types) Names() (names []string) {
	for i := range t.rows {
		if name := t.rows[i].Name; name != "" {
			names = append(names, name)
		}
	}
	return names
}

// collection returns the row of a collection type whose number is untrusted.
func (t *Types) collection(id Type) (*Storage, error) {
	if id == String || id >= MaxTypes || t.rows[id].Name == "" {
		return nil, fmt.Errorf("unknown value type %d", id)
	}
	return &t.rows[id], nil
}

func (t *Types) configure(s Settings) *configs {
	c := new(configs)
	for i := range t.rows {
		if configure := t.rows[i].Configure; configure != nil {
			c[i] = configure(s)
		}
	}
	return c
}

// Types returns the table that s was created with.
func (s *Space) Types() *Types { return s.types }

// Types returns the table of the Space.
func (v *View) Types() *Types { return v.space.types }

// Configure applies new settings. Values keep their encoding until they are modified.
func (s *Space) Configure(settings Settings) {
	s.configs, s.databases = s.types.configure(settings), int(settings.Setting("databases"))
	s.coldCharges = settings.Setting("cold-values") != 0
}

// Config returns the current result of a type's Storage.Configure.
func (v *View) Config(id Type) any { return v.space.configs[id] }

// Discards reports whether storing c would remove its key, because c is empty.
func (t *Types) Discards(c Collection) bool { return c.Len() == 0 && !t.rows[c.Type()].KeepEmpty }
