package settings

import (
	"math"
	"strconv"
)

// Reasons why a setting has no effect or a value is rejected.
const (
	whyDurable        = "every write is on the disks of a majority before it is acknowledged"
	whyNoAOF          = "there is no append-only file"
	whyAdvertise      = "--resp-advertise says at start what clients are told, and --outside-advertise what those in another network are told"
	whyGoTLS          = "TLS 1.2 and 1.3 are used with Go's choice of ciphers"
	whyRaftLog        = "nodes replicate through the Raft log, and replication to a Redis replica is not configurable"
	whyGC             = "memory is always freed in the background"
	whyLearner        = "only a node that joined as a learner never leads"
	whyPeerTLS        = "nodes authenticate each other with TLS, not with a password"
	whyUnencryptedKey = "the file of a private key must be readable without a password"
)

// Inerts lists the inert settings, sorted by name.
var Inerts = []Inert{
	{Name: "acl-pubsub-default", Default: "resetchannels", parse: oneOf("allchannels", "resetchannels"), rejects: allBut("resetchannels"),
		Why: "a new user has no channels here until ACL SETUSER gives some"},
	{Name: "active-defrag-cycle-max", Default: "25", parse: number(1, 99)},
	{Name: "active-defrag-cycle-min", Default: "1", parse: number(1, 99)},
	{Name: "active-defrag-ignore-bytes", Default: "104857600", parse: size(1)},
	{Name: "active-defrag-max-scan-fields", Default: "1000", parse: number(1, math.MaxInt64)},
	{Name: "active-defrag-threshold-lower", Default: "10", parse: number(0, 1000)},
	{Name: "active-defrag-threshold-upper", Default: "100", parse: number(0, 1000)},
	{Name: "active-expire-effort", Default: "1", parse: number(1, 10)},
	{Name: "activedefrag", Default: "no", parse: yesNo, rejects: allBut("no"), Why: "Active defragmentation cannot be enabled: it requires Redis's own allocator"},
	{Name: "activerehashing", Default: "yes", parse: yesNo},
	{Name: "aof-disable-auto-gc", Default: "no", parse: yesNo, Why: whyNoAOF},
	{Name: "aof-load-truncated", Default: "yes", parse: yesNo, rejects: allBut("yes"), Why: "a node drops the unfinished end of its log, which was never acknowledged, and starts"},
	{Name: "aof-rewrite-incremental-fsync", Default: "yes", parse: yesNo, Why: whyNoAOF},
	{Name: "aof-timestamp-enabled", Default: "no", parse: yesNo, rejects: allBut("no"), Why: whyNoAOF},
	{Name: "aof-use-rdb-preamble", Default: "yes", parse: yesNo, Why: whyNoAOF},
	{Name: "appendfsync", Default: "always", parse: oneOf("everysec", "always", "no"), Why: whyDurable},
	{Name: "appendonly", Default: "no", parse: yesNo, Why: whyDurable},
	{Name: "auto-aof-rewrite-min-size", Default: "67108864", parse: size(0), Why: whyNoAOF},
	{Name: "auto-aof-rewrite-percentage", Default: "100", parse: number(0, math.MaxInt32), Why: whyNoAOF},
	{Name: "bind-source-addr", parse: text, rejects: allBut(""), Why: "the system chooses the address from which this node calls others"},
	{Name: "busy-reply-threshold", Alias: "lua-time-limit", Default: "5000", parse: number(0, math.MaxInt64), Why: "scripts are limited by a step count, which is the same on every node"},
	{Name: "cluster-allow-pubsubshard-when-down", Default: "yes", parse: yesNo, rejects: allBut("yes"), Why: "messages need no leader"},
	{Name: "cluster-allow-reads-when-down", Default: "no", parse: yesNo, rejects: allBut("no"), Why: "a read needs a majority, so that it never misses an acknowledged write"},
	{Name: "cluster-allow-replica-migration", Default: "yes", parse: yesNo},
	{Name: "cluster-announce-bus-port", Default: "0", parse: number(0, math.MaxUint16), rejects: allBut("0"), Why: "--raft-advertise says at start what other nodes are told"},
	{Name: "cluster-announce-hostname", parse: text, rejects: allBut(""), Why: whyAdvertise},
	{Name: "cluster-announce-human-nodename", parse: text, rejects: allBut(""), Why: "--node-id is this node's name"},
	{Name: "cluster-announce-ip", parse: text, rejects: allBut(""), Why: whyAdvertise},
	{Name: "cluster-announce-port", Default: "0", parse: number(0, math.MaxUint16), rejects: allBut("0"), Why: whyAdvertise},
	{Name: "cluster-announce-tls-port", Default: "0", parse: number(0, math.MaxUint16), rejects: allBut("0"), Why: whyAdvertise},
	{Name: "cluster-link-sendbuf-limit", Default: "0", parse: size(0)},
	{Name: "cluster-migration-barrier", Default: "1", parse: number(0, math.MaxInt32)},
	{Name: "cluster-node-timeout", Default: "15000", parse: number(0, math.MaxInt64), rejects: below(2000), Why: "--network says at start how soon a silent leader is replaced"},
	{Name: "cluster-preferred-endpoint-type", Default: "ip", parse: oneOf("ip", "hostname", "unknown-endpoint"), rejects: allBut("ip"), Why: whyAdvertise},
	{Name: "cluster-replica-no-failover", Alias: "cluster-slave-no-failover", Default: "no", parse: yesNo, rejects: allBut("no"),
		Why: whyLearner},
	{Name: "cluster-replica-validity-factor", Alias: "cluster-slave-validity-factor", Default: "10", parse: number(0, math.MaxInt32),
		Why: "only a node that has all acknowledged writes can lead"},
	{Name: "cluster-require-full-coverage", Default: "yes", parse: yesNo, Why: "every node has all slots"},
	{Name: "crash-log-enabled", Default: "yes", parse: yesNo},
	{Name: "crash-memcheck-enabled", Default: "yes", parse: yesNo},
	{Name: "dynamic-hz", Default: "yes", parse: yesNo},
	{Name: "hide-user-data-from-log", Default: "no", parse: yesNo, Why: "the log still names the keys of an entry that stalls or crashes a node"},
	{Name: "hz", Default: "10", parse: func(value string) (string, error) {
		n, err := Number(value, 0, math.MaxInt32)
		if err != nil {
			return "", err
		}
		return strconv.FormatInt(min(max(n, 1), 500), 10), nil
	}},
	{Name: "ignore-warnings", parse: text},
	{Name: "jemalloc-bg-thread", Default: "yes", parse: yesNo},
	{Name: "lazyfree-lazy-eviction", Default: "no", parse: yesNo, Why: whyGC},
	{Name: "lazyfree-lazy-expire", Default: "no", parse: yesNo, Why: whyGC},
	{Name: "lazyfree-lazy-server-del", Default: "no", parse: yesNo, Why: whyGC},
	{Name: "lazyfree-lazy-user-del", Default: "no", parse: yesNo, Why: whyGC},
	{Name: "lazyfree-lazy-user-flush", Default: "no", parse: yesNo, Why: whyGC},
	{Name: "list-compress-depth", Default: "0", parse: number(0, math.MaxInt32)},
	{Name: "locale-collate", parse: text, rejects: allBut("", "C", "POSIX"), Why: "SORT ALPHA compares bytes"},
	{Name: "masterauth", Secret: true, parse: text, Why: whyPeerTLS},
	{Name: "masteruser", parse: text, Why: whyPeerTLS},
	{Name: "max-new-connections-per-cycle", Default: "10", parse: number(1, 1000)},
	{Name: "max-new-tls-connections-per-cycle", Default: "1", parse: number(1, 1000)},
	{Name: "maxmemory-clients", Default: "0", parse: sizeOrPercent, rejects: allBut("0", "0%"), Why: "client-output-buffer-limit and client-query-buffer-limit bound what each client takes"},
	{Name: "maxmemory-eviction-tenacity", Default: "10", parse: number(0, 100)},
	{Name: "min-replicas-max-lag", Alias: "min-slaves-max-lag", Default: "10", parse: number(0, math.MaxInt32), Why: whyDurable},
	{Name: "no-appendfsync-on-rewrite", Default: "no", parse: yesNo, Why: whyDurable},
	{Name: "oom-score-adj", Default: "no", parse: oneOf("no", "yes", "relative", "absolute"), rejects: allBut("no"), Why: "whatever starts this node can set it, for example OOMScoreAdjust of systemd"},
	{Name: "oom-score-adj-values", Default: "0 200 800", parse: oomScores},
	{Name: "proc-title-template", Default: "{title} {listen-addr} {server-mode}", parse: text},
	{Name: "propagation-error-behavior", Default: "ignore", parse: oneOf("ignore", "panic", "panic-on-replicas")},
	{Name: "rdb-del-sync-files", Default: "no", parse: yesNo},
	{Name: "rdb-save-incremental-fsync", Default: "yes", parse: yesNo},
	{Name: "rdbcompression", Default: "yes", parse: yesNo},
	{Name: "repl-backlog-ttl", Default: "3600", parse: number(0, math.MaxInt64), Why: whyRaftLog},
	{Name: "repl-disable-tcp-nodelay", Default: "no", parse: yesNo, Why: whyRaftLog},
	{Name: "repl-diskless-load", Default: "disabled", parse: oneOf("disabled", "on-empty-db", "swapdb"), Why: whyRaftLog},
	{Name: "repl-diskless-sync", Default: "yes", parse: yesNo, Why: whyRaftLog},
	{Name: "repl-diskless-sync-delay", Default: "5", parse: number(0, math.MaxInt32), Why: whyRaftLog},
	{Name: "repl-diskless-sync-max-replicas", Default: "0", parse: number(0, math.MaxInt32), Why: whyRaftLog},
	{Name: "repl-ping-replica-period", Alias: "repl-ping-slave-period", Default: "10", parse: number(1, math.MaxInt32), Why: whyRaftLog},
	{Name: "repl-timeout", Default: "60", parse: number(1, math.MaxInt32), Why: whyRaftLog},
	{Name: "replica-announce-ip", Alias: "slave-announce-ip", parse: text, rejects: allBut(""), Why: whyAdvertise},
	{Name: "replica-announce-port", Alias: "slave-announce-port", Default: "0", parse: number(0, math.MaxUint16), rejects: allBut("0"), Why: whyAdvertise},
	{Name: "replica-announced", Default: "yes", parse: yesNo, rejects: allBut("yes"), Why: "clients are told of all members"},
	{Name: "replica-ignore-disk-write-errors", Default: "no", parse: yesNo, rejects: allBut("no"), Why: "a node that cannot write to its disk acknowledges nothing"},
	{Name: "replica-ignore-maxmemory", Alias: "slave-ignore-maxmemory", Default: "yes", parse: yesNo, rejects: allBut("yes"), Why: "only the leader goes by maxmemory, so that all nodes have the same keys"},
	{Name: "replica-lazy-flush", Alias: "slave-lazy-flush", Default: "no", parse: yesNo, Why: whyGC},
	{Name: "replica-priority", Alias: "slave-priority", Default: "100", parse: number(0, math.MaxInt32), rejects: below(1), Why: whyLearner},
	{Name: "replica-read-only", Alias: "slave-read-only", Default: "yes", parse: yesNo, rejects: allBut("yes"), Why: "all writes go through the leader"},
	{Name: "replica-serve-stale-data", Alias: "slave-serve-stale-data", Default: "no", parse: yesNo, Why: "a read never misses an acknowledged write, on any node"},
	{Name: "sanitize-dump-payload", Default: "no", parse: oneOf("no", "yes", "clients"), Why: "RESTORE always checks the whole payload"},
	{Name: "save", parse: savePoints, Why: whyDurable},
	{Name: "shutdown-on-sigint", Default: "default", parse: shutdownFlags, Why: whyDurable},
	{Name: "shutdown-on-sigterm", Default: "default", parse: shutdownFlags, Why: whyDurable},
	{Name: "shutdown-timeout", Default: "10", parse: number(0, math.MaxInt32), Why: whyDurable},
	{Name: "stop-writes-on-bgsave-error", Default: "yes", parse: yesNo, Why: whyDurable},
	{Name: "tls-ca-cert-dir", parse: text, rejects: allBut(""), Why: "--tls-ca-cert-file names the CA's certificates at start"},
	{Name: "tls-ciphers", parse: text, rejects: allBut(""), Why: whyGoTLS},
	{Name: "tls-ciphersuites", parse: text, rejects: allBut(""), Why: whyGoTLS},
	{Name: "tls-client-cert-file", parse: text, rejects: allBut(""), Why: "--tls-raft-cert-file names it at start"},
	{Name: "tls-client-key-file", parse: text, rejects: allBut(""), Why: "--tls-raft-key-file names it at start"},
	{Name: "tls-client-key-file-pass", parse: text, rejects: allBut(""), Why: whyUnencryptedKey},
	{Name: "tls-dh-params-file", parse: text, rejects: allBut(""), Why: whyGoTLS},
	{Name: "tls-key-file-pass", parse: text, rejects: allBut(""), Why: whyUnencryptedKey},
	{Name: "tls-prefer-server-ciphers", Default: "no", parse: yesNo, Why: whyGoTLS},
	{Name: "tls-protocols", parse: text, rejects: allBut("", "TLSv1.2 TLSv1.3", "TLSv1.3 TLSv1.2"), Why: whyGoTLS},
	{Name: "tls-session-cache-size", Default: "20480", parse: number(0, math.MaxInt32)},
	{Name: "tls-session-cache-timeout", Default: "300", parse: number(0, math.MaxInt32)},
	{Name: "tls-session-caching", Default: "yes", parse: yesNo},
}
