package settings

import (
	"math"
	"strconv"
)

// Reasons why a setting has no effect or a value is rejected.
const (
	allOnDisk  = "every write is on the disks of a majority before it is acknowledged"
	noAOF      = "there is no append-only file"
	atStart    = "--resp-advertise says at start what clients are told, and --outside-advertise what those in another network are told"
	tlsByGo    = "TLS 1.2 and 1.3 are used with Go's choice of ciphers"
	byLog      = "the log brings writes to the other nodes, and a Redis that follows a node is served in one fixed way"
	freed      = "memory is always freed in the background"
	neverLeads = "only a node that joined as a learner never leads"
	noMaster   = "nodes know each other by TLS, not by a password"
	plainKeys  = "the file of a private key must be readable without a password"
)

// Inerts lists the inert settings, sorted by name.
var Inerts = []Inert{
	{Name: "acl-pubsub-default", Default: "resetchannels", form: oneOf("allchannels", "resetchannels"), refuses: allBut("resetchannels"),
		Why: "a new user has no channels here until ACL SETUSER gives some"},
	{Name: "active-defrag-cycle-max", Default: "25", form: number(1, 99)},
	{Name: "active-defrag-cycle-min", Default: "1", form: number(1, 99)},
	{Name: "active-defrag-ignore-bytes", Default: "104857600", form: size(1)},
	{Name: "active-defrag-max-scan-fields", Default: "1000", form: number(1, math.MaxInt64)},
	{Name: "active-defrag-threshold-lower", Default: "10", form: number(0, 1000)},
	{Name: "active-defrag-threshold-upper", Default: "100", form: number(0, 1000)},
	{Name: "active-expire-effort", Default: "1", form: number(1, 10)},
	{Name: "activedefrag", Default: "no", form: yesNo, refuses: allBut("no"), Why: "Active defragmentation cannot be enabled: it requires Redis's own allocator"},
	{Name: "activerehashing", Default: "yes", form: yesNo},
	{Name: "aof-disable-auto-gc", Default: "no", form: yesNo, Why: noAOF},
	{Name: "aof-load-truncated", Default: "yes", form: yesNo, refuses: allBut("yes"), Why: "a node drops the unfinished end of its log, which was never acknowledged, and starts"},
	{Name: "aof-rewrite-incremental-fsync", Default: "yes", form: yesNo, Why: noAOF},
	{Name: "aof-timestamp-enabled", Default: "no", form: yesNo, refuses: allBut("no"), Why: noAOF},
	{Name: "aof-use-rdb-preamble", Default: "yes", form: yesNo, Why: noAOF},
	{Name: "appendfsync", Default: "always", form: oneOf("everysec", "always", "no"), Why: allOnDisk},
	{Name: "appendonly", Default: "no", form: yesNo, Why: allOnDisk},
	{Name: "auto-aof-rewrite-min-size", Default: "67108864", form: size(0), Why: noAOF},
	{Name: "auto-aof-rewrite-percentage", Default: "100", form: number(0, math.MaxInt32), Why: noAOF},
	{Name: "bind-source-addr", form: text, refuses: allBut(""), Why: "the system chooses the address from which this node calls others"},
	{Name: "busy-reply-threshold", Alias: "lua-time-limit", Default: "5000", form: number(0, math.MaxInt64), Why: "a script ends at a number of steps, which is the same on every node"},
	{Name: "cluster-allow-pubsubshard-when-down", Default: "yes", form: yesNo, refuses: allBut("yes"), Why: "messages need no leader"},
	{Name: "cluster-allow-reads-when-down", Default: "no", form: yesNo, refuses: allBut("no"), Why: "a read needs a majority, so that it never misses an acknowledged write"},
	{Name: "cluster-allow-replica-migration", Default: "yes", form: yesNo},
	{Name: "cluster-announce-bus-port", Default: "0", form: number(0, math.MaxUint16), refuses: allBut("0"), Why: "--raft-advertise says at start what other nodes are told"},
	{Name: "cluster-announce-hostname", form: text, refuses: allBut(""), Why: atStart},
	{Name: "cluster-announce-human-nodename", form: text, refuses: allBut(""), Why: "--node-id is this node's name"},
	{Name: "cluster-announce-ip", form: text, refuses: allBut(""), Why: atStart},
	{Name: "cluster-announce-port", Default: "0", form: number(0, math.MaxUint16), refuses: allBut("0"), Why: atStart},
	{Name: "cluster-announce-tls-port", Default: "0", form: number(0, math.MaxUint16), refuses: allBut("0"), Why: atStart},
	{Name: "cluster-link-sendbuf-limit", Default: "0", form: size(0)},
	{Name: "cluster-migration-barrier", Default: "1", form: number(0, math.MaxInt32)},
	{Name: "cluster-node-timeout", Default: "15000", form: number(0, math.MaxInt64), refuses: below(2000), Why: "--network says at start how soon a silent leader is replaced"},
	{Name: "cluster-preferred-endpoint-type", Default: "ip", form: oneOf("ip", "hostname", "unknown-endpoint"), refuses: allBut("ip"), Why: atStart},
	{Name: "cluster-replica-no-failover", Alias: "cluster-slave-no-failover", Default: "no", form: yesNo, refuses: allBut("no"),
		Why: neverLeads},
	{Name: "cluster-replica-validity-factor", Alias: "cluster-slave-validity-factor", Default: "10", form: number(0, math.MaxInt32),
		Why: "only a node that has all acknowledged writes can lead"},
	{Name: "cluster-require-full-coverage", Default: "yes", form: yesNo, Why: "every node has all slots"},
	{Name: "crash-log-enabled", Default: "yes", form: yesNo},
	{Name: "crash-memcheck-enabled", Default: "yes", form: yesNo},
	{Name: "dynamic-hz", Default: "yes", form: yesNo},
	{Name: "hz", Default: "10", form: func(value string) (string, error) {
		n, err := Number(value, 0, math.MaxInt32)
		if err != nil {
			return "", err
		}
		return strconv.FormatInt(min(max(n, 1), 500), 10), nil
	}},
	{Name: "ignore-warnings", form: text},
	{Name: "jemalloc-bg-thread", Default: "yes", form: yesNo},
	{Name: "lazyfree-lazy-eviction", Default: "no", form: yesNo, Why: freed},
	{Name: "lazyfree-lazy-expire", Default: "no", form: yesNo, Why: freed},
	{Name: "lazyfree-lazy-server-del", Default: "no", form: yesNo, Why: freed},
	{Name: "lazyfree-lazy-user-del", Default: "no", form: yesNo, Why: freed},
	{Name: "lazyfree-lazy-user-flush", Default: "no", form: yesNo, Why: freed},
	{Name: "list-compress-depth", Default: "0", form: number(0, math.MaxInt32)},
	{Name: "locale-collate", form: text, refuses: allBut("", "C", "POSIX"), Why: "SORT ALPHA compares bytes"},
	{Name: "masterauth", Secret: true, form: text, Why: noMaster},
	{Name: "masteruser", form: text, Why: noMaster},
	{Name: "maxmemory-clients", Default: "0", form: sizeOrPercent, refuses: allBut("0", "0%"), Why: "client-output-buffer-limit and client-query-buffer-limit bound what each client takes"},
	{Name: "maxmemory-eviction-tenacity", Default: "10", form: number(0, 100)},
	{Name: "min-replicas-max-lag", Alias: "min-slaves-max-lag", Default: "10", form: number(0, math.MaxInt32), Why: allOnDisk},
	{Name: "no-appendfsync-on-rewrite", Default: "no", form: yesNo, Why: allOnDisk},
	{Name: "oom-score-adj", Default: "no", form: oneOf("no", "yes", "relative", "absolute"), refuses: allBut("no"), Why: "whatever starts this node can set it, for example OOMScoreAdjust of systemd"},
	{Name: "oom-score-adj-values", Default: "0 200 800", form: oomScores},
	{Name: "proc-title-template", Default: "{title} {listen-addr} {server-mode}", form: text},
	{Name: "propagation-error-behavior", Default: "ignore", form: oneOf("ignore", "panic", "panic-on-replicas")},
	{Name: "rdb-del-sync-files", Default: "no", form: yesNo},
	{Name: "rdb-save-incremental-fsync", Default: "yes", form: yesNo},
	{Name: "rdbcompression", Default: "yes", form: yesNo},
	{Name: "repl-backlog-ttl", Default: "3600", form: number(0, math.MaxInt64), Why: byLog},
	{Name: "repl-disable-tcp-nodelay", Default: "no", form: yesNo, Why: byLog},
	{Name: "repl-diskless-load", Default: "disabled", form: oneOf("disabled", "on-empty-db", "swapdb"), Why: byLog},
	{Name: "repl-diskless-sync", Default: "yes", form: yesNo, Why: byLog},
	{Name: "repl-diskless-sync-delay", Default: "5", form: number(0, math.MaxInt32), Why: byLog},
	{Name: "repl-diskless-sync-max-replicas", Default: "0", form: number(0, math.MaxInt32), Why: byLog},
	{Name: "repl-ping-replica-period", Alias: "repl-ping-slave-period", Default: "10", form: number(1, math.MaxInt32), Why: byLog},
	{Name: "repl-timeout", Default: "60", form: number(1, math.MaxInt32), Why: byLog},
	{Name: "replica-announce-ip", Alias: "slave-announce-ip", form: text, refuses: allBut(""), Why: atStart},
	{Name: "replica-announce-port", Alias: "slave-announce-port", Default: "0", form: number(0, math.MaxUint16), refuses: allBut("0"), Why: atStart},
	{Name: "replica-announced", Default: "yes", form: yesNo, refuses: allBut("yes"), Why: "clients are told of all members"},
	{Name: "replica-ignore-disk-write-errors", Default: "no", form: yesNo, refuses: allBut("no"), Why: "a node that cannot write to its disk acknowledges nothing"},
	{Name: "replica-ignore-maxmemory", Alias: "slave-ignore-maxmemory", Default: "yes", form: yesNo, refuses: allBut("yes"), Why: "only the leader goes by maxmemory, so that all nodes have the same keys"},
	{Name: "replica-lazy-flush", Alias: "slave-lazy-flush", Default: "no", form: yesNo, Why: freed},
	{Name: "replica-priority", Alias: "slave-priority", Default: "100", form: number(0, math.MaxInt32), refuses: below(1), Why: neverLeads},
	{Name: "replica-read-only", Alias: "slave-read-only", Default: "yes", form: yesNo, refuses: allBut("yes"), Why: "all writes go through the leader"},
	{Name: "replica-serve-stale-data", Alias: "slave-serve-stale-data", Default: "no", form: yesNo, Why: "a read never misses an acknowledged write, on any node"},
	{Name: "sanitize-dump-payload", Default: "no", form: oneOf("no", "yes", "clients"), Why: "RESTORE always checks the whole payload"},
	{Name: "save", form: savePoints, Why: allOnDisk},
	{Name: "shutdown-on-sigint", Default: "default", form: onSignal, Why: allOnDisk},
	{Name: "shutdown-on-sigterm", Default: "default", form: onSignal, Why: allOnDisk},
	{Name: "shutdown-timeout", Default: "10", form: number(0, math.MaxInt32), Why: allOnDisk},
	{Name: "stop-writes-on-bgsave-error", Default: "yes", form: yesNo, Why: allOnDisk},
	{Name: "tls-ca-cert-dir", form: text, refuses: allBut(""), Why: "--tls-ca-cert-file names the CA's certificates at start"},
	{Name: "tls-ciphers", form: text, refuses: allBut(""), Why: tlsByGo},
	{Name: "tls-ciphersuites", form: text, refuses: allBut(""), Why: tlsByGo},
	{Name: "tls-client-cert-file", form: text, refuses: allBut(""), Why: "--tls-raft-cert-file names it at start"},
	{Name: "tls-client-key-file", form: text, refuses: allBut(""), Why: "--tls-raft-key-file names it at start"},
	{Name: "tls-client-key-file-pass", form: text, refuses: allBut(""), Why: plainKeys},
	{Name: "tls-dh-params-file", form: text, refuses: allBut(""), Why: tlsByGo},
	{Name: "tls-key-file-pass", form: text, refuses: allBut(""), Why: plainKeys},
	{Name: "tls-prefer-server-ciphers", Default: "no", form: yesNo, Why: tlsByGo},
	{Name: "tls-protocols", form: text, refuses: allBut("", "TLSv1.2 TLSv1.3", "TLSv1.3 TLSv1.2"), Why: tlsByGo},
	{Name: "tls-session-cache-size", Default: "20480", form: number(0, math.MaxInt32)},
	{Name: "tls-session-cache-timeout", Default: "300", form: number(0, math.MaxInt32)},
	{Name: "tls-session-caching", Default: "yes", form: yesNo},
}
