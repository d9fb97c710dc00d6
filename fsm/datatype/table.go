package datatype

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/system"
)

// Table is an immutable set of value types.
type Table struct {
	rows    []Type
	storage *keyspace.Types
}

// NewTable returns a table of the given types. It panics if one is incomplete or in conflict with another.
func NewTable(rows ...Type) *Table {
	t := new(Table)
	var storage []keyspace.Storage
	for _, r := range rows {
		if r.Estimate == nil || (r.Restore == nil) != (r.ID == keyspace.String) || (r.Module == "") == (r.Kind == rdb.Module) {
			panic("datatype: type " + r.Name + " has an incomplete RDB form")
		}
		if t.find(r.Kind, r.Module) != nil {
			panic("datatype: type " + r.Name + " has the RDB form of another")
		}
		t.rows, storage = append(t.rows, r), append(storage, r.Storage)
	}
	t.storage = keyspace.NewTypes((*system.State)(nil), storage...) // without a cluster, every setting has its default
	return t
}

// Rows returns the types. The caller must not modify them.
func (t *Table) Rows() []Type { return slices.Clip(t.rows) }

// Storage returns the keyspace's part of the table.
func (t *Table) Storage() *keyspace.Types { return t.storage }

// Commands returns the declarations of all types' commands, before Command.Complete.
func (t *Table) Commands() (all []command.Command) {
	for _, r := range t.rows {
		for _, c := range r.Commands {
			if c.From = max(c.From, r.From); r.ID != keyspace.String {
				c.Use |= keyspace.InCollection
			}
			all = append(all, c)
		}
	}
	return all
}

// Modules returns the names of the RDB module types, for rdb.NewReader and rdb.Inspect.
func (t *Table) Modules() (names []string) {
	for _, r := range t.rows {
		if r.Module != "" {
			names = append(names, r.Module)
		}
	}
	return names
}

// TypeOf returns the type of a decoded value, or nil if the cluster version has no such type.
func (t *Table) TypeOf(o *rdb.Object, version uint64) *Type {
	if r := t.find(o.Kind, o.Module.Name); r != nil && r.From <= version {
		return r
	}
	return nil
}

// ModuleFrom returns the cluster version that introduced the named RDB module type, or 0 if there is no such type.
func (t *Table) ModuleFrom(name string) uint64 {
	if r := t.find(rdb.Module, name); r != nil {
		return r.From
	}
	return 0
}

func (t *Table) find(kind rdb.Kind, module string) *Type {
	for i := range t.rows {
		if r := &t.rows[i]; r.Kind == kind && r.Module == module {
			return r
		}
	}
	return nil
}
