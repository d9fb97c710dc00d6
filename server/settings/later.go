package settings

import (
	"math"
	"strings"
)

// Reasons why a setting of a later server has no effect.
const (
	whyNoBus      = "there is no cluster bus: nodes use Raft"
	whyMoves      = "slots move by RAFT.GROUP, at the speed of move-rate"
	whyCommandLog = "only slow commands are logged"
	whyTemplates  = "hashes do not share their field names"
	whyBackup     = "BACKUP is not available: use raftkv backup"
	whyNoRDMA     = "RDMA is not supported"
)

// laterInert lists the Inert settings that are hidden in Redis 7.2, or that only other versions have, up
// to Redis 8.10 and Valkey 9.1. It is sorted by name.
var laterInert = []*Setting{
	{Name: "active-defrag-cycle-us", Default: "500", Type: number(0, 100000)},
	{Name: "aof-load-corrupt-tail-max-size", Default: "0", Type: number(0, math.MaxInt64), Why: "a damaged file is never loaded in part"},
	{Name: "array-slice-size", Default: "4096", Type: number(256, 65536)},
	{Name: "array-sparse-kmax", Default: "10", Type: number(0, 256)},
	{Name: "array-sparse-kmin", Default: "5", Type: number(0, 256)},
	{Name: "backup-sealed-ttl", Default: "0", Type: number(0, math.MaxInt64), Why: whyBackup},
	{Name: "backupdirname", Default: "backupdir", Type: text, Why: whyBackup},
	{Name: "cluster-blacklist-ttl", Default: "60", Type: number(0, math.MaxInt64), Why: whyNoBus},
	{Name: "cluster-bus-port-protected-mode", Default: "no", Type: yesNo, rejects: allBut("no"), Why: "TLS would not be required: nodes authenticate each other as raftkv help security describes"},
	{Name: "cluster-compatibility-sample-ratio", Default: "0", Type: number(0, 100), Why: "--cross-slot count counts the commands that use several slots"},
	{Name: "cluster-config-save-behavior", Default: "sync", Type: oneOf("sync", "best-effort"), Why: whyNoBus},
	{Name: "cluster-manual-failover-timeout", Default: "5000", Type: number(1, math.MaxInt32), Why: whyNoBus},
	{Name: "cluster-message-gossip-perc", Default: "10", Type: number(1, 100), Why: whyNoBus},
	{Name: "cluster-ping-interval", Default: "0", Type: number(0, math.MaxInt64), Why: whyNoBus},
	{Name: "cluster-slot-migration-handoff-max-lag-bytes", Default: "1048576", Type: size(0), Why: whyMoves},
	{Name: "cluster-slot-migration-log-max-len", Default: "1000", Type: number(0, math.MaxInt64), Why: whyMoves},
	{Name: "cluster-slot-migration-max-archived-tasks", Default: "32", Type: number(1, math.MaxInt32), Why: whyMoves},
	{Name: "cluster-slot-migration-sync-buffer-drain-timeout", Default: "60000", Type: number(0, math.MaxInt64), Why: whyMoves},
	{Name: "cluster-slot-migration-write-pause-timeout", Default: "10000", Type: number(0, math.MaxInt64), Why: whyMoves},
	{Name: "cluster-slot-stats-enabled", Default: "no", Type: custom(slotStats), Why: "there are no statistics per slot"},
	{Name: "commandlog-large-reply-max-len", Default: "128", Type: number(0, math.MaxInt64), Why: whyCommandLog},
	{Name: "commandlog-large-request-max-len", Default: "128", Type: number(0, math.MaxInt64), Why: whyCommandLog},
	{Name: "commandlog-reply-larger-than", Default: "1048576", Type: number(-1, math.MaxInt64), Why: whyCommandLog},
	{Name: "commandlog-request-larger-than", Default: "1048576", Type: number(-1, math.MaxInt64), Why: whyCommandLog},
	{Name: "debug-context", Type: text},
	{Name: "dual-channel-replication-enabled", Default: "no", Type: yesNo, Why: whyRaftLog},
	{Name: "events-per-io-thread", Default: "2", Type: number(0, math.MaxInt32)},
	{Name: "extended-redis-compatibility", Default: "no", Type: yesNo, Why: "a node always presents itself as Redis"},
	{Name: "gopher-enabled", Default: "no", Type: yesNo, Why: "Gopher is not supported"},
	{Name: "hash-max-template-entries", Default: "0", Type: number(0, math.MaxInt64), Why: whyTemplates},
	{Name: "hash-min-template-entries", Default: "0", Type: number(0, math.MaxInt64), Why: whyTemplates},
	{Name: "hash-rdb-load-max-template-entries", Default: "0", Type: number(0, math.MaxInt64), Why: whyTemplates},
	{Name: "hash-rdb-load-min-template-entries", Default: "0", Type: number(0, math.MaxInt64), Why: whyTemplates},
	{Name: "hash-rdb-load-template-disassembly-threshold", Default: "0", Type: number(0, math.MaxInt64), Why: whyTemplates},
	{Name: "import-mode", Default: "no", Type: yesNo, rejects: allBut("no"), Why: "keys would still expire and be evicted: use raftkv import"},
	{Name: "io-threads-always-active", Default: "no", Type: yesNo},
	{Name: "key-load-delay", Default: "0", Type: number(math.MinInt32, math.MaxInt32)},
	{Name: "key-memory-histograms", Default: "no", Type: yesNo, Why: "INFO has no histograms of key sizes"},
	{Name: "lazyexpire-nested-arbitrary-keys", Default: "yes", Type: yesNo},
	{Name: "loading-process-events-interval-bytes", Default: "2097152", Type: number(1024, math.MaxInt32)},
	{Name: "log-timestamp-format", Default: "iso8601", Type: oneOf("legacy", "iso8601", "milliseconds"), Why: "times in the log are always in ISO 8601"},
	{Name: "lookahead", Default: "16", Type: number(1, math.MaxInt32)},
	{Name: "lua-replicate-commands", Default: "yes", Type: yesNo, Why: whyRaftLog},
	{Name: "min-io-threads-avoid-copy-reply", Default: "7", Type: number(0, math.MaxInt32)},
	{Name: "min-string-size-avoid-copy-reply", Default: "16384", Type: number(0, math.MaxInt32)},
	{Name: "min-string-size-avoid-copy-reply-threaded", Default: "65536", Type: number(0, math.MaxInt32)},
	{Name: "prefetch-batch-max-size", Default: "16", Type: number(0, 128)},
	{Name: "preload-file", Type: text, rejects: allBut(""), Why: "the file would not be loaded: use raftkv import or raftkv restore"},
	{Name: "rdb-key-save-delay", Default: "0", Type: number(math.MinInt32, math.MaxInt32)},
	{Name: "rdb-version-check", Default: "strict", Type: oneOf("strict", "relaxed"), Why: "a file of an unknown version is never loaded"},
	{Name: "rdma-bind", Type: text, Why: whyNoRDMA},
	{Name: "rdma-port", Default: "0", Type: port, rejects: allBut("0"), Why: whyNoRDMA},
	{Name: "repl-compression", Default: "0", Type: number(0, 22), Why: whyRaftLog},
	{Name: "repl-compression-max-latency", Default: "100", Type: number(0, math.MaxInt32), Why: whyRaftLog},
	{Name: "repl-rdb-channel", Default: "yes", Type: yesNo, Why: whyRaftLog},
	{Name: "replica-full-sync-buffer-limit", Default: "0", Type: size(0), Why: whyRaftLog},
	{Name: "slot-migration-max-failover-repl-bytes", Default: "0", Type: custom(sizeOrUnlimited), Why: whyMoves},
	{Name: "tls-auto-reload-interval", Default: "0", Type: number(0, math.MaxInt32), Why: "changed certificate files are always reloaded"},
	{Name: "tls-expected-peer-name", Type: text, rejects: allBut(""), Why: "the name would not be checked: nodes authenticate each other as raftkv help security describes"},
	{Name: "ts-num-threads", Default: "3", Type: number(1, 16), Why: "queries across groups need no threads of their own"},
	{Name: "use-exit-on-panic", Default: "no", Type: yesNo},
	{Name: "vset-force-single-threaded-execution", Default: "no", Type: yesNo},
	{Name: "watchdog-period", Default: "0", Type: number(0, math.MaxInt32)},
}

// laterConstants is like laterInert for the Constant settings.
var laterConstants = []*Setting{
	{Name: "cluster-databases", Default: "1"},
	{Name: "enable-debug-assert", Default: "no"},
	{Name: "hash-seed"},
	{Name: "lua-enable-deprecated-api", Default: "no"},
	{Name: "lua-enable-insecure-api", Default: "no"},
	{Name: "mptcp", Default: "no"},
	{Name: "rdma-completion-vector", Default: "-1"},
	{Name: "rdma-rx-size", Default: "1048576"},
	{Name: "repl-mptcp", Default: "no"},
	{Name: "ts-libmr-protocol", Default: "INTERNAL"},
}

// slotStats parses cluster-slot-stats-enabled, which is a list of words.
func slotStats(value string) (string, error) {
	for word := range strings.SplitSeq(value, " ") {
		if _, err := oneOf("no", "yes", "cpu", "net", "mem").Parse(word); err != nil {
			return "", err
		}
	}
	return strings.ToLower(value), nil
}

// sizeOrUnlimited parses a byte count or -1.
func sizeOrUnlimited(value string) (string, error) {
	if value == "-1" {
		return value, nil
	}
	return size(0).Parse(value)
}
