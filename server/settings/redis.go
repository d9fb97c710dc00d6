package settings

import (
	"math"
	"slices"
	"strconv"
)

// Reasons why a setting has no effect or a value is rejected.
const (
	whyDurable  = "every write is on the disks of a majority before it is acknowledged"
	whyNoAOF    = "there is no append-only file"
	whyRaftCert = "a node connects only to other nodes, and presents --tls-raft-cert-file or --tls-cert-file to them"
	whyInternal = "it tunes a part of Redis that RaftKV does not have"
	whyRaftLog  = "nodes replicate through the Raft log, and replication to a Redis replica is not configurable"
	whyGC       = "memory is always freed in the background"
	whyLearner  = "only a node that joined as a learner never leads"
	whyPeerAuth = "a node joins its cluster with requirepass or --join-password, and then proves the cluster secret"
)

// translated lists the Translated settings, sorted by name.
var translated = []*Setting{
	{Name: "cluster-announce-client-ipv4", Type: text},
	{Name: "cluster-announce-client-ipv6", Type: text},
	{Name: "cluster-announce-client-port", Default: "0", Type: port},
	{Name: "cluster-announce-client-tls-port", Default: "0", Type: port},
	{Name: "cluster-announce-hostname", Type: text},
	{Name: "cluster-announce-ip", Type: text},
	{Name: "cluster-announce-port", Default: "0", Type: port},
	{Name: "cluster-announce-tls-port", Default: "0", Type: port},
	{Name: "cluster-preferred-endpoint-type", Default: "ip", Type: oneOf("ip", "hostname", "unknown-endpoint"), rejects: allBut("ip", "hostname"),
		Why: "a redirection always names a host: set --resp-advertise, or --outside-advertise for clients in another network"},
	{Name: "replica-announce-ip", Alias: "slave-announce-ip", Type: text},
	{Name: "replica-announce-port", Alias: "slave-announce-port", Default: "0", Type: port},
	{Name: "tls-ciphers", Type: text},
	{Name: "tls-protocols", Type: text},
}

// inert lists the Inert settings that Redis 7.2 has, sorted by name. Defaults are Redis's, unless that would
// be misleading.
var inert = []*Setting{
	{Name: "active-defrag-cycle-max", Default: "25", Type: number(1, 99)},
	{Name: "active-defrag-cycle-min", Default: "1", Type: number(1, 99)},
	{Name: "active-defrag-ignore-bytes", Default: "104857600", Type: size(1)},
	{Name: "active-defrag-max-scan-fields", Default: "1000", Type: number(1, math.MaxInt64)},
	{Name: "active-defrag-threshold-lower", Default: "10", Type: number(0, 1000)},
	{Name: "active-defrag-threshold-upper", Default: "100", Type: number(0, 1000)},
	{Name: "active-expire-effort", Default: "1", Type: number(1, 10)},
	{Name: "activedefrag", Default: "no", Type: yesNo, Why: "Go's runtime manages the heap"},
	{Name: "activerehashing", Default: "yes", Type: yesNo},
	{Name: "aof-disable-auto-gc", Default: "no", Type: yesNo, Why: whyNoAOF},
	{Name: "aof-load-truncated", Default: "yes", Type: yesNo, Why: "it applies only when a node takes over Redis's append-only file"},
	{Name: "aof-rewrite-incremental-fsync", Default: "yes", Type: yesNo, Why: whyNoAOF},
	{Name: "aof-timestamp-enabled", Default: "no", Type: yesNo, Why: whyNoAOF},
	{Name: "aof-use-rdb-preamble", Default: "yes", Type: yesNo, Why: whyNoAOF},
	{Name: "appendfsync", Default: "always", Type: oneOf("everysec", "always", "no"), Why: whyDurable},
	{Name: "appendonly", Default: "no", Type: yesNo, Why: whyDurable},
	{Name: "auto-aof-rewrite-min-size", Default: "67108864", Type: size(0), Why: whyNoAOF},
	{Name: "auto-aof-rewrite-percentage", Default: "100", Type: number(0, math.MaxInt32), Why: whyNoAOF},
	{Name: "bind-source-addr", Type: text, rejects: allBut(""), Why: "the system chooses the address from which this node calls others"},
	{Name: "busy-reply-threshold", Alias: "lua-time-limit", Default: "5000", Type: number(0, math.MaxInt64), Why: "scripts are limited by a step count, which is the same on every node"},
	{Name: "cluster-allow-pubsubshard-when-down", Default: "yes", Type: yesNo, Why: "messages need no leader"},
	{Name: "cluster-allow-reads-when-down", Default: "no", Type: yesNo, rejects: allBut("no"), Why: "a read needs a majority, so that it never misses an acknowledged write"},
	{Name: "cluster-allow-replica-migration", Default: "yes", Type: yesNo},
	{Name: "cluster-announce-bus-port", Default: "0", Type: number(0, math.MaxUint16), Why: "there is no cluster bus; --raft-advertise sets the address that other nodes use"},
	{Name: "cluster-announce-human-nodename", Type: text, Why: "--node-id is this node's name"},
	{Name: "cluster-link-sendbuf-limit", Default: "0", Type: size(0)},
	{Name: "cluster-migration-barrier", Default: "1", Type: number(0, math.MaxInt32)},
	{Name: "cluster-node-timeout", Default: "15000", Type: number(0, math.MaxInt64), Why: "--network says at start how soon a silent leader is replaced"},
	{Name: "cluster-replica-no-failover", Alias: "cluster-slave-no-failover", Default: "no", Type: yesNo, rejects: allBut("no"),
		Why: whyLearner},
	{Name: "cluster-replica-validity-factor", Alias: "cluster-slave-validity-factor", Default: "10", Type: number(0, math.MaxInt32),
		Why: "only a node that has all acknowledged writes can lead"},
	{Name: "cluster-require-full-coverage", Default: "yes", Type: yesNo, Why: "every node has all slots"},
	{Name: "crash-log-enabled", Default: "yes", Type: yesNo},
	{Name: "crash-memcheck-enabled", Default: "yes", Type: yesNo},
	{Name: "dynamic-hz", Default: "yes", Type: yesNo},
	{Name: "hz", Default: "10", Type: custom(hertz)},
	{Name: "ignore-warnings", Type: text},
	{Name: "jemalloc-bg-thread", Default: "yes", Type: yesNo},
	{Name: "lazyfree-lazy-eviction", Default: "no", Type: yesNo, Why: whyGC},
	{Name: "lazyfree-lazy-expire", Default: "no", Type: yesNo, Why: whyGC},
	{Name: "lazyfree-lazy-server-del", Default: "no", Type: yesNo, Why: whyGC},
	{Name: "lazyfree-lazy-user-del", Default: "no", Type: yesNo, Why: whyGC},
	{Name: "lazyfree-lazy-user-flush", Default: "no", Type: yesNo, Why: whyGC},
	{Name: "list-compress-depth", Default: "0", Type: number(0, math.MaxInt32), SavesMemory: true,
		Why: "lists are never compressed, and a long list of similar elements can be many times as large"},
	{Name: "locale-collate", Type: text, rejects: allBut("", "C", "POSIX"), Why: "SORT ALPHA compares bytes"},
	{Name: "masterauth", Alias: "primaryauth", Secret: true, Type: text, Why: whyPeerAuth},
	{Name: "masteruser", Alias: "primaryuser", Type: text, Why: whyPeerAuth},
	{Name: "max-new-connections-per-cycle", Default: "10", Type: number(1, 1000)},
	{Name: "max-new-tls-connections-per-cycle", Default: "1", Type: number(1, 1000)},
	{Name: "maxmemory-eviction-tenacity", Default: "10", Type: number(0, 100)},
	{Name: "min-replicas-max-lag", Alias: "min-slaves-max-lag", Default: "10", Type: number(0, math.MaxInt32), Why: whyDurable},
	{Name: "no-appendfsync-on-rewrite", Default: "no", Type: yesNo, Why: whyDurable},
	{Name: "oom-score-adj", Default: "no", Type: oneOf("no", "yes", "relative", "absolute"), Why: "whatever starts this node can set it, for example OOMScoreAdjust of systemd"},
	{Name: "oom-score-adj-values", Default: "0 200 800", Type: custom(oomScores)},
	{Name: "proc-title-template", Default: "{title} {listen-addr} {server-mode}", Type: text},
	{Name: "propagation-error-behavior", Default: "ignore", Type: oneOf("ignore", "panic", "panic-on-replicas")},
	{Name: "rdb-del-sync-files", Default: "no", Type: yesNo},
	{Name: "rdb-save-incremental-fsync", Default: "yes", Type: yesNo},
	{Name: "rdbcompression", Default: "yes", Type: yesNo},
	{Name: "repl-backlog-ttl", Default: "3600", Type: number(0, math.MaxInt64), Why: whyRaftLog},
	{Name: "repl-disable-tcp-nodelay", Default: "no", Type: yesNo, Why: whyRaftLog},
	{Name: "repl-diskless-load", Default: "disabled", Type: oneOf("disabled", "on-empty-db", "swapdb").or("flushdb", "flush-before-load"), Why: whyRaftLog},
	{Name: "repl-diskless-sync", Default: "yes", Type: yesNo, Why: whyRaftLog},
	{Name: "repl-diskless-sync-delay", Default: "5", Type: number(0, math.MaxInt32), Why: whyRaftLog},
	{Name: "repl-diskless-sync-max-replicas", Default: "0", Type: number(0, math.MaxInt32), Why: whyRaftLog},
	{Name: "repl-ping-replica-period", Alias: "repl-ping-slave-period", Default: "10", Type: number(1, math.MaxInt32), Why: whyRaftLog},
	{Name: "replica-announced", Default: "yes", Type: yesNo, Why: "cluster replies list all members"},
	{Name: "replica-ignore-disk-write-errors", Default: "no", Type: yesNo, Why: "a node that cannot write to its disk acknowledges nothing"},
	{Name: "replica-ignore-maxmemory", Alias: "slave-ignore-maxmemory", Default: "yes", Type: yesNo, Why: "only the leader goes by maxmemory, so that all nodes have the same keys"},
	{Name: "replica-lazy-flush", Alias: "slave-lazy-flush", Default: "no", Type: yesNo, Why: whyGC},
	{Name: "replica-priority", Alias: "slave-priority", Default: "100", Type: number(0, math.MaxInt32), rejects: below(1), Why: whyLearner},
	{Name: "replica-read-only", Alias: "slave-read-only", Default: "yes", Type: yesNo, Why: "all writes go through the leader"},
	{Name: "replica-serve-stale-data", Alias: "slave-serve-stale-data", Default: "no", Type: yesNo, Why: "a read never misses an acknowledged write, on any node"},
	{Name: "sanitize-dump-payload", Default: "no", Type: oneOf("no", "yes", "clients"), Why: "RESTORE always checks the whole payload"},
	{Name: "save", Type: custom(savePoints), Why: whyDurable},
	{Name: "shutdown-on-sigint", Default: "default", Type: custom(shutdownFlags), Why: whyDurable},
	{Name: "shutdown-on-sigterm", Default: "default", Type: custom(shutdownFlags), Why: whyDurable},
	{Name: "shutdown-timeout", Default: "10", Type: number(0, math.MaxInt32), Why: whyDurable},
	{Name: "stop-writes-on-bgsave-error", Default: "yes", Type: yesNo, Why: whyDurable},
	{Name: "tls-ciphersuites", Type: text, Why: "the three standard cipher suites of TLS 1.3 are always enabled"},
	{Name: "tls-client-cert-file", Type: text, Why: whyRaftCert},
	{Name: "tls-client-key-file", Type: text, Why: whyRaftCert},
	{Name: "tls-client-key-file-pass", Secret: true, Type: text, Why: whyRaftCert},
	{Name: "tls-dh-params-file", Type: text, Why: "key exchange uses elliptic curves, which need no parameters"},
	{Name: "tls-prefer-server-ciphers", Default: "no", Type: yesNo, Why: "the order of the cipher suites is fixed"},
	{Name: "tls-session-cache-size", Default: "20480", Type: number(0, math.MaxInt32)},
	{Name: "tls-session-cache-timeout", Default: "300", Type: number(0, math.MaxInt32)},
	{Name: "tls-session-caching", Default: "yes", Type: yesNo},
}

// constants lists the Constant settings, sorted by name.
var constants = []*Setting{
	{Name: "always-show-logo", Default: "no"},
	{Name: "aof-rewrite-cpulist"},
	{Name: "aof_rewrite_cpulist"},
	{Name: "appenddirname", Default: "appendonlydir"},
	{Name: "appendfilename", Default: "appendonly.aof"},
	{Name: "bgsave-cpulist"},
	{Name: "bgsave_cpulist"},
	{Name: "bio-cpulist"},
	{Name: "bio_cpulist"},
	{Name: "cluster-config-file", Default: "nodes.conf"},
	{Name: "cluster-port", Default: "0"},
	{Name: "disable-thp", Default: "no"},
	{Name: "enable-module-command", Default: "no"},
	{Name: "enable-protected-configs", Default: "no"},
	{Name: "io-threads", Default: "1"},
	{Name: "io-threads-do-reads", Default: "no"},
	{Name: "rdbchecksum", Default: "yes"},
	{Name: "replicaof", Alias: "slaveof"},
	{Name: "server-cpulist"},
	{Name: "server_cpulist"},
	{Name: "set-proc-title", Default: "no"},
	{Name: "socket-mark-id", Default: "0"},
	{Name: "syslog-enabled", Default: "no"},
	{Name: "syslog-facility", Default: "local0"},
	{Name: "syslog-ident", Default: "redis"},
	{Name: "tcp-backlog", Default: "511"},
}

// allBut returns a predicate that rejects everything except the given values.
func allBut(values ...string) func(string) bool {
	return func(canonical string) bool { return !slices.Contains(values, canonical) }
}

// below returns a predicate that rejects numbers less than lo.
func below(lo int64) func(string) bool {
	return func(canonical string) bool {
		n, _ := strconv.ParseInt(canonical, 10, 64)
		return n < lo
	}
}
