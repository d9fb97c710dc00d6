package redisconf

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/server/settings"
)

// structural lists the directives that have their own code in Reader or Config.
var structural = strings.Fields(`
	appenddirname appendfilename bind cluster-enabled databases dbfilename dir include port rename-command tls-port user`)

// unused lists the directives of Redis 5 to 8.8 and Valkey 9.1 that are safe to ignore with any
// value, and that package settings does not declare.
var unused = strings.Fields(`
	active-defrag-cycle-us aof-load-corrupt-tail-max-size array-slice-size array-sparse-kmax array-sparse-kmin
	availability-zone cluster-blacklist-ttl cluster-compatibility-sample-ratio cluster-config-save-behavior
	cluster-databases cluster-manual-failover-timeout cluster-slot-migration-handoff-max-lag-bytes
	cluster-slot-migration-log-max-len cluster-slot-migration-write-pause-timeout cluster-slot-stats-enabled
	commandlog-large-reply-max-len commandlog-large-request-max-len commandlog-reply-larger-than
	commandlog-request-larger-than debug-context dual-channel-replication-enabled events-per-io-thread
	extended-redis-compatibility gopher-enabled hash-seed key-load-delay key-memory-histograms list-max-ziplist-entries
	list-max-ziplist-value log-timestamp-format lookahead lua-enable-deprecated-api lua-enable-insecure-api
	lua-replicate-commands masterauth-file mptcp prefetch-batch-max-size rdb-key-save-delay rdb-version-check rdma-bind
	rdma-completion-vector rdma-rx-size repl-mptcp replica-full-sync-buffer-limit slot-migration-max-failover-repl-bytes
	slowlog-entry-max-argc slowlog-entry-max-string-len tls-auto-reload-interval tls-cluster tls-replication
	use-exit-on-panic vset-force-single-threaded-execution watchdog-period`)

// A refusal describes a directive that would be unsafe to ignore.
type refusal struct {
	why      string
	harmless []string // values that ask for nothing, in lower case
}

const whyAnnounce = "use resp-advertise to set the address advertised to clients"

var refused = map[string]refusal{
	"replicaof": {"a node cannot follow another server, and would accept writes of its own: " +
		"use join to add it to a cluster, or raftkv import to copy a Redis server", []string{"no one"}},
	"loadmodule": {why: "modules are not supported, so the module's commands would fail: remove the directive if the application does not use them"},
	"sentinel":   {why: "RaftKV does not monitor other servers: nodes fail over by themselves, and answer Sentinel clients on sentinel-addr"},
	"min-replicas-to-write": {"a write always waits for a majority of the nodes, whatever their number: " +
		"remove the directive, and run enough nodes", []string{"0"}},
	"import-mode":                      {"keys would still expire and be evicted: use raftkv import", []string{"no"}},
	"rdma-port":                        {"RDMA is not supported", []string{"0"}},
	"tls-auth-clients-user":            {"a client certificate does not select a user: clients must use AUTH", []string{"off"}},
	"cluster-announce-client-ipv4":     {whyAnnounce, []string{""}},
	"cluster-announce-client-ipv6":     {whyAnnounce, []string{""}},
	"cluster-announce-client-port":     {whyAnnounce, []string{"0"}},
	"cluster-announce-client-tls-port": {whyAnnounce, []string{"0"}},
}

// Names returns the names of all directives of Redis and Valkey that this package knows, sorted.
// They include RaftKV's cluster-wide settings.
func Names() []string {
	names := slices.AppendSeq(slices.Concat(structural, unused), maps.Keys(refused))
	for _, d := range settings.All() {
		if !d.Own {
			names = append(names, d.Name, d.Alias, d.ConfAlias)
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
