package rdbfile

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/indexes"
	"github.com/raftkv/raftkv/resp/spec"
)

// NoIndexes is the suffix of a target that is not given search indexes or spelling dictionaries. A Redis 8 that was built
// without the search module needs it.
const NoIndexes = "+no-indexes"

// searchReleases holds the search module that comes with each target. Valkey's has another format.
var searchReleases = [...]indexes.Release{
	rdb.Redis70: indexes.Search26, rdb.Redis72: indexes.Search28, rdb.Redis74: indexes.Search210,
	rdb.Redis80: indexes.Search80, rdb.Redis8: indexes.Search82, rdb.Redis62: indexes.Search26,
}

// Search describes the search module for which a file has indexes and spelling dictionaries. Only a target that names
// the module has one, because any other server would refuse that file.
func (t Target) Search() indexes.Server {
	s := indexes.Server{Release: t.search, JSON: t.hasModule(spec.JSONModule)}
	if s.Release == indexes.None && t.hasModule(spec.SearchModule) {
		s.Release = searchReleases[t.Target]
	}
	if s.Release == indexes.None || t.noIndexes {
		return indexes.Server{}
	}
	return s
}

// WithSearch returns t with the given release of the search module, or without indexes if that is indexes.None.
func (t Target) WithSearch(r indexes.Release) Target {
	t.search, t.noIndexes = r, r == indexes.None
	return t
}

// WithoutIndexes returns t as if its name ended in NoIndexes.
func (t Target) WithoutIndexes() Target { return t.WithSearch(indexes.None) }

func (t Target) hasModule(name string) bool {
	return t.lacks&(1<<slices.IndexFunc(knownModules[:], func(m module) bool { return m.name == name })) == 0
}
