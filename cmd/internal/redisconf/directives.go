package redisconf

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/server/settings"
)

// structural lists the directives that have their own code in Reader or Config.
var structural = strings.Fields(`
	appenddirname appendfilename bind cluster-enabled dbfilename dir include port rename-command tls-port user`)

// unused lists the directives that are safe to ignore with any value, and that package settings does
// not declare: obsolete ones, and those that CONFIG derives from the node's state.
var unused = strings.Fields(`list-max-ziplist-entries list-max-ziplist-value masterauth-file tls-cluster tls-replication`)

// A refusal describes a directive that would be unsafe to ignore.
type refusal struct {
	why      string
	harmless []string // values that ask for nothing, in lower case
}

var refused = map[string]refusal{
	"replicaof": {"a node cannot follow another server, and would accept writes of its own: " +
		"use join to add it to a cluster, or raftkv import to copy a Redis server", []string{"no one"}},
	"loadmodule": {why: "modules are not supported, apart from the built-in time series module, and the JSON, Bloom and search modules without arguments, " +
		"so the module's commands would fail or behave differently: remove the directive if the application does not depend on it"},
	"sentinel": {why: "RaftKV does not monitor other servers: nodes fail over by themselves, and answer Sentinel clients on sentinel-addr"},
	"min-replicas-to-write": {"a write always waits for a majority of the nodes, whatever their number: " +
		"remove the directive, and run enough nodes", []string{"0"}},
}

// builtInModules lists the files of the modules whose commands RaftKV has, as Redis 8, Redis Stack and
// Valkey name them. rediscompat only reports a version.
var builtInModules = strings.Fields(`
	rejson.so librejson.so libjson.so redisbloom.so libvalkey_bloom.so redisearch.so libsearch.so redistimeseries.so rediscompat.so`)

const seriesModule = "redistimeseries.so"

// loadsBuiltIn reports whether d only loads a built-in module with its default options.
func (d Directive) loadsBuiltIn() bool {
	return d.Name == "loadmodule" && len(d.Args) == 1 && slices.Contains(builtInModules, path.Base(d.Args[0]))
}

// Names returns the names of all directives of Redis and Valkey that this package knows, sorted.
// They include RaftKV's cluster-wide settings.
func Names() []string {
	names := slices.AppendSeq(slices.Concat(structural, unused), maps.Keys(refused))
	for _, d := range settings.All() {
		if !d.Own {
			names = append(names, d.Name, d.Alias)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// canonicalName resolves aliases. A setting with a flag goes by the flag's name.
func canonicalName(name string) string {
	if d := settings.Find(name); d != nil {
		return cmp.Or(d.FlagName(), d.Name)
	}
	return name
}
