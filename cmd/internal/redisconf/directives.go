package redisconf

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/settings"
)

// aliases maps Redis's and Valkey's names to the names used here.
var aliases = map[string]string{
	"loglevel":                          "log-level",
	"slaveof":                           "replicaof",
	"min-slaves-to-write":               "min-replicas-to-write",
	"primaryauth":                       "masterauth",
	"primaryuser":                       "masteruser",
	"commandlog-execution-slower-than":  "slowlog-log-slower-than",
	"commandlog-slow-execution-max-len": "slowlog-max-len",
}

// shared lists the settings that RaftKV has under Redis's name.
var shared = strings.Fields(`
	aclfile client-output-buffer-limit client-query-buffer-limit daemonize enable-debug-command log-format logfile
	maxclients maxmemory maxmemory-policy notify-keyspace-events pidfile protected-mode proto-max-bulk-len repl-backlog-size
	requirepass slowlog-log-slower-than slowlog-max-len supervised tcp-keepalive timeout tls-auth-clients
	tls-ca-cert-file tls-cert-file tls-key-file unixsocket unixsocketgroup unixsocketperm`)

// structural lists the directives that have their own code in Reader or Config.
var structural = strings.Fields(`
	appenddirname appendfilename bind cluster-enabled databases dbfilename dir include port rename-command tls-port user`)

// tunables lists the node's CONFIG SET parameters that have no flag.
var tunables = strings.Fields(`
	acllog-max-len latency-monitor-threshold latency-tracking latency-tracking-info-percentiles lfu-decay-time
	lfu-log-factor maxmemory-samples tracking-table-max-keys`)

// unused lists the directives of Redis 5 to 8.8 and Valkey 9.1 that are safe to ignore with any
// value, other than settings.Inerts.
var unused = strings.Fields(`
	active-defrag-cycle-us always-show-logo aof-load-corrupt-tail-max-size aof-rewrite-cpulist aof_rewrite_cpulist
	array-slice-size array-sparse-kmax array-sparse-kmin availability-zone bgsave-cpulist bgsave_cpulist bio-cpulist
	bio_cpulist cluster-blacklist-ttl cluster-compatibility-sample-ratio cluster-config-file cluster-config-save-behavior
	cluster-databases cluster-manual-failover-timeout cluster-port cluster-slot-migration-handoff-max-lag-bytes
	cluster-slot-migration-log-max-len cluster-slot-migration-write-pause-timeout cluster-slot-stats-enabled
	commandlog-large-reply-max-len commandlog-large-request-max-len commandlog-reply-larger-than
	commandlog-request-larger-than debug-context disable-thp dual-channel-replication-enabled enable-module-command
	enable-protected-configs events-per-io-thread extended-redis-compatibility gopher-enabled hash-seed
	io-threads io-threads-do-reads key-load-delay key-memory-histograms list-max-ziplist-entries
	list-max-ziplist-value log-timestamp-format lookahead lua-enable-deprecated-api lua-enable-insecure-api
	lua-replicate-commands masterauth-file mptcp
	prefetch-batch-max-size rdb-key-save-delay rdb-version-check rdbchecksum rdma-bind rdma-completion-vector rdma-rx-size
	repl-mptcp replica-full-sync-buffer-limit server-cpulist server_cpulist set-proc-title
	slot-migration-max-failover-repl-bytes slowlog-entry-max-argc slowlog-entry-max-string-len socket-mark-id
	syslog-enabled syslog-facility syslog-ident tcp-backlog
	tls-auto-reload-interval tls-cluster tls-replication use-exit-on-panic vset-force-single-threaded-execution
	watchdog-period`)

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
	names := slices.Concat(shared, structural, tunables, unused)
	names = slices.AppendSeq(slices.AppendSeq(names, maps.Keys(aliases)), maps.Keys(refused))
	for _, p := range settings.Inerts {
		names = append(names, p.Name, p.Alias)
	}
	for _, s := range system.Settings() {
		if !s.Hidden {
			names = append(names, s.Name, s.Alias)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// canonicalName resolves aliases.
func canonicalName(name string) string {
	if other, ok := aliases[name]; ok {
		name = other
	}
	for _, p := range settings.Inerts {
		if p.Alias == name && name != "" {
			return p.Name
		}
	}
	for _, s := range system.Settings() {
		if s.Alias == name && name != "" {
			return s.Name
		}
	}
	return name
}

func isInert(name string) bool {
	return slices.ContainsFunc(settings.Inerts, func(p settings.Inert) bool { return p.Name == name })
}

func isTunable(name string) bool {
	return slices.Contains(tunables, name) ||
		slices.ContainsFunc(system.Settings(), func(s system.Setting) bool { return s.Name == name && !s.Hidden })
}
