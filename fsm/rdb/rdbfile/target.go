package rdbfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/indexes"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp/spec"
)

// Target is the server that a file or payload is written for: a release, and the modules that it has
// loaded. The zero value is the oldest Redis that supports the data, whatever modules that takes.
type Target struct {
	rdb.Target
	lacks modules

	noIndexes bool            // it is not given search indexes or spelling dictionaries, whatever its modules
	search    indexes.Release // if set, it overrides the release that Search derives
}

// modules is a set of indexes in knownModules.
type modules uint8

// module is a module that has value types, with its suffix in a target's name.
type module struct{ suffix, name string }

var knownModules = [...]module{{"json", spec.JSONModule}, {"bloom", spec.BloomModule}, {"search", spec.SearchModule}, {"timeseries", spec.SeriesModule}}

const allModules modules = 1<<len(knownModules) - 1

// Redis62 is the target for Redis 5.0 to 6.2. It has no name, because it is for files only.
var Redis62 = Target{Target: rdb.Redis62, lacks: allModules}

// ParseTarget parses one of TargetNames, followed by "+json", "+bloom", "+search" and "+timeseries" if the server has
// loaded these modules. Redis 8 includes all. NoIndexes may follow too. The empty name gives the zero value.
func ParseTarget(name string) (Target, error) {
	parts := strings.Split(name, "+")
	release, err := rdb.ParseTarget(parts[0])
	if err != nil {
		return Target{}, err
	}
	t := Target{Target: release}
	if !t.includesModules() {
		t.lacks = allModules
	}
	for _, suffix := range parts[1:] {
		if strings.EqualFold("+"+suffix, NoIndexes) && release != rdb.Oldest {
			t.noIndexes = true
			continue
		}
		i := slices.IndexFunc(knownModules[:], func(m module) bool { return strings.EqualFold(m.suffix, suffix) })
		if i < 0 || release == rdb.Oldest {
			return Target{}, fmt.Errorf("the target %q must be a server, followed by +json, +bloom, +search or +timeseries for its modules", name)
		}
		t.lacks &^= 1 << i
	}
	return t, nil
}

// TargetNames returns the names of the releases, such as redis-7.0 and valkey-9.
func TargetNames() []string { return rdb.TargetNames() }

// String returns the name of the release, and the suffixes of the modules that the name does not imply.
func (t Target) String() string {
	name := t.Target.String()
	for i, m := range knownModules {
		if t.lacks&(1<<i) == 0 && !t.includesModules() {
			name += "+" + m.suffix
		}
	}
	if t.noIndexes {
		name += NoIndexes
	}
	return name
}

func (t Target) includesModules() bool {
	return t.Target == rdb.Oldest || strings.HasPrefix(t.Target.String(), "redis-8")
}

// WithModules returns t with all modules.
func (t Target) WithModules() Target { return t.WithModulesOf(Target{noIndexes: t.noIndexes}) }

// WithoutModules returns t without any module, even if its release usually includes them.
func (t Target) WithoutModules() Target { return Target{Target: t.Target, lacks: allModules} }

// WithModulesOf returns t with the modules of other.
func (t Target) WithModulesOf(other Target) Target {
	other.Target = t.Target
	return other
}

// LackingTypes returns the value types that t cannot hold. A type belongs to the module of its commands.
func (t Target) LackingTypes() (lacking backlog.Types) {
	for _, row := range types.Table().Rows() {
		for i, m := range knownModules {
			if t.lacks&(1<<i) != 0 && row.Kind == rdb.Module && row.Commands[0].Group.Module() == m.name {
				lacking = lacking.With(backlog.Type(row.ID))
			}
		}
	}
	return lacking
}

// ErrModules means that the target lacks the module of a value type.
var ErrModules = errors.New("the target lacks a module")

// IsRefusal reports whether err means that the target cannot hold the data.
func IsRefusal(err error) bool {
	return errors.Is(err, ErrFieldExpiry) || errors.Is(err, ErrLibraries) || errors.Is(err, ErrModules)
}

// ModuleError lists the keys whose types the target lacks. It wraps ErrModules.
type ModuleError struct {
	For   string
	Types []TypeKeys
}

// TypeKeys describes the keys of one type.
type TypeKeys struct {
	Type  keyspace.Type
	Keys  int
	First generic.FileKey
}

// RefuseKey returns the error for one key of a type that t lacks.
func (t Target) RefuseKey(typ backlog.Type, db int, key []byte) error {
	first := generic.FileKey{DB: db, Key: string(key)}
	return &ModuleError{t.nameInRefusal(), []TypeKeys{{keyspace.Type(typ), 1, first}}}
}

// nameInRefusal distinguishes a replica's release from the target of the same name, which has the modules.
func (t Target) nameInRefusal() string {
	if t.includesModules() {
		return "this build of " + t.String() + ", whose modules are unknown,"
	}
	return t.String()
}

// refuseKeys returns the error for the keys that t cannot hold, or nil.
func (t Target) refuseKeys(keys *generic.FileKeys) *ModuleError {
	e, lacking := &ModuleError{For: t.nameInRefusal()}, t.LackingTypes()
	for id, of := range keys.ByType {
		if of.Keys > 0 && lacking.Contains(backlog.Type(id)) {
			e.Types = append(e.Types, TypeKeys{keyspace.Type(id), of.Keys, of.First})
		}
	}
	if len(e.Types) == 0 {
		return nil
	}
	return e
}

// Add returns e with the keys of another part of the same file. Either may be nil.
func (e *ModuleError) Add(part *ModuleError) *ModuleError {
	if e == nil {
		return part
	}
	if part == nil {
		return e
	}
	for _, more := range part.Types {
		if i := slices.IndexFunc(e.Types, func(k TypeKeys) bool { return k.Type == more.Type }); i >= 0 {
			e.Types[i].Keys += more.Keys
		} else {
			e.Types = append(e.Types, more)
		}
	}
	return e
}

// Error names each type with its count and one of its keys, on one line.
func (e *ModuleError) Error() string {
	var list []string
	for _, k := range e.Types {
		text := fmt.Sprintf("%s (%.100q in database %d", types.Table().Storage().Name(k.Type), k.First.Key, k.First.DB)
		if k.Keys > 1 {
			text += fmt.Sprintf(", and %d more", k.Keys-1)
		}
		list = append(list, text+")")
	}
	return fmt.Sprintf("%s needs modules for keys of these types: %s. Name a target that has them: redis-8.0, redis-8, "+
		"or a server with its modules, as in redis-7.4+json+bloom+search", e.For, strings.Join(list, ", "))
}

// Unwrap returns ErrModules.
func (e *ModuleError) Unwrap() error { return ErrModules }
