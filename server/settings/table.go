package settings

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// declared lists the settings that have an effect, with their flags in the order of the manual. A
// cluster-wide setting needs a row only for a flag or a field; see withCluster.
var declared = []*Setting{
	{
		Name: "enable-debug-command", Scope: Startup, Type: oneOf("no", "yes", "local"), Default: "no",
		Flag: &Flag{Group: "clients", Help: "Allow the DEBUG command, which can crash or stall the node: no, yes, or local (only from this machine)."},
	},
	{
		Name: "leader-priority", Own: true, Scope: PerNode, Type: number(0, math.MaxUint8), Default: "0",
		field: func(s *Settings) any { return &s.LeaderPriority },
		Flag: &Flag{
			Group: "clients", Placeholder: "0-255",
			Help: "Preference for this node as the leader. A leader transfers leadership to a healthy voter with a higher priority within about 10 seconds. CONFIG SET changes it on one node.",
		},
	},
	{
		Name: "requirepass", Scope: ACL, Type: text, Secret: true,
		Flag: &Flag{
			Group: "clients", Placeholder: "PASSWORD", MayBeEmpty: true,
			Help: "Password for Redis and HTTP clients. Other users of the machine can see a flag for a moment when the node starts, so prefer --requirepass-file, the environment or the config file. The later of an edit and CONFIG SET applies to the whole cluster.",
		},
	},
	{
		Name: "protected-mode", Scope: Node, Type: yesNo, Default: "yes",
		field: func(s *Settings) any { return &s.Protected },
		Flag:  &Flag{Group: "clients", Help: "With yes, a node without a password refuses clients on other machines. Unless it is started like redis-server, it also refuses to start with an address that they can reach."},
	},
	{
		Name: "databases", Scope: Startup, Type: number(1, entry.MaxDatabases), Default: strconv.Itoa(entry.BaseDatabases),
		field: func(s *Settings) any { return &s.Databases },
		Flag: &Flag{
			Group: "clients",
			Help:  "Number of databases, at least 16. The number never shrinks: a cluster keeps the highest value that any of its nodes was started with. Unused databases cost nothing.",
		},
	},
	{
		Name: "maxclients", Scope: Node, Type: number(1, math.MaxUint32), Default: "10000",
		field: func(s *Settings) any { return &s.MaxClients },
		Flag: &Flag{
			Group: "clients", Type: number(1, 1<<20),
			Help: "Maximum number of concurrent Redis clients. The same limit applies separately to HTTP clients.",
		},
	},
	{
		Name: "timeout", Scope: Node, Type: seconds, Default: "0",
		field: func(s *Settings) any { return &s.Timeout },
		Flag:  &Flag{Group: "clients", Help: "Close a client's connection after this many idle seconds; 0 means never."},
	},
	{
		Name: "tcp-keepalive", Scope: Node, Type: seconds, Default: "300",
		field: func(s *Settings) any { return &s.KeepAlive },
		Flag:  &Flag{Group: "clients", Help: "Seconds between TCP keep-alive probes; 0 turns them off."},
	},
	{
		Name: "slowlog-log-slower-than", Alias: "commandlog-execution-slower-than", Scope: Node, Type: number(-1, math.MaxInt64), Default: "10000",
		field: func(s *Settings) any { return &s.SlowlogThreshold },
		Flag:  &Flag{Group: "clients", Help: "Slow log threshold in microseconds; 0 logs every command, -1 disables the slow log."},
	},
	{
		Name: "slowlog-max-len", Alias: "commandlog-slow-execution-max-len", Scope: Node, Type: number(0, math.MaxInt64), Default: "128",
		field: func(s *Settings) any { return &s.SlowlogLen },
		Flag:  &Flag{Group: "clients", Help: "Maximum number of entries in the slow log."},
	},
	{
		Name: "latency-monitor-threshold", Scope: Node, Type: number(0, math.MaxInt64), Default: "0",
		field: func(s *Settings) any { return &s.LatencyThreshold },
		Flag:  &Flag{Group: "clients", Help: "Record events that take at least this many milliseconds for the LATENCY command; 0 records none."},
	},
	{
		Name: "proto-max-bulk-len", Scope: Node, Type: size(1 << 20).cappedAt(resp.MaxBulk), Default: "512mb",
		field: func(s *Settings) any { return &s.MaxBulk },
		Flag: &Flag{
			Group: "clients",
			Help:  "Maximum size of a command argument, in Redis's units (1k is 1000, 1kb is 1024). Values are limited to 512mb even if this is higher.",
		},
	},
	{
		Name:  system.MaxMemory,
		field: func(s *Settings) any { return &s.MaxMemory },
		Flag: &Flag{
			Group: "clients",
			Help:  "Memory limit for keys and values; 0 means no limit. Above it, the leader evicts keys or refuses commands that add data, according to --maxmemory-policy. Use the same value on all nodes. The later of an edit and CONFIG SET applies to the whole cluster.",
		},
	},
	{
		Name: system.MaxMemoryPolicy, Default: system.NoEviction,
		Type: Type{ // the error lists the policies in Redis's order, which is not the log's
			Kind: Enum, Choices: system.Policies,
			parse: oneOf(slices.Concat(policies("volatile-"), policies("allkeys-"), []string{system.NoEviction})...).Parse,
		},
		field: func(s *Settings) any { return &s.Policy },
		Flag: &Flag{
			Group: "clients", Type: oneOf(slices.Concat([]string{system.NoEviction}, policies("allkeys-"), policies("volatile-"))...),
			Help: "Which keys to evict when the data reaches --maxmemory, as in Redis. With noeviction, commands that add data fail instead. Use the same value on all nodes. The later of an edit and CONFIG SET applies to the whole cluster.",
		},
	},
	{
		Name: "maxmemory-clients", Scope: Node, Type: custom(sizeOrPercent), Default: "0",
		field: func(s *Settings) any { return &s.MaxClientMemory },
		Flag: &Flag{
			Group: "clients", Placeholder: "BYTES",
			Help: "Limit on the memory of all client connections of this node. Above it, the node disconnects the clients that use the most. Give a size, or a percentage of --maxmemory such as 5%. 0 means no limit.",
		},
	},
	// fsm.ParseClasses validates the letters.
	{
		Name: system.NotifyKeyspaceEvents, Type: text,
		field: func(s *Settings) any { return &s.Notify },
		Flag: &Flag{
			Group: "clients", Placeholder: "LETTERS", MayBeEmpty: true,
			Help: "Which keyspace notifications to send, in Redis's letters, such as Ex for expired keys. Use the same value on all nodes. The later of an edit and CONFIG SET applies to the whole cluster.",
		},
	},
	{
		Name: "client-query-buffer-limit", Scope: Node, Type: size(1 << 20), Default: "1gb",
		field: func(s *Settings) any { return &s.MaxQuery },
		Flag:  &Flag{Group: "clients", Help: "Disconnect a client that sends a command longer than this. It is also the most input that the node buffers for a blocked client."},
	},
	{
		Name: "client-output-buffer-limit", Scope: Node, Type: outputLimits, Default: defaultOutputLimits,
		field: func(s *Settings) any { return &s.Output },
		Flag: &Flag{
			Group: "clients", Placeholder: "LIMITS", NoDefault: true,
			Help: "Disconnect clients that leave too much output unread. As in Redis, each class (normal, replica or pubsub) is followed by a hard limit, a soft limit, and the seconds that a client may stay above the soft limit (default: " + defaultOutputLimits + ").",
		},
	},
	{
		Name: "repl-backlog-size", Scope: Node, Type: size(1), Default: "16mb",
		field: func(s *Settings) any { return &s.Backlog },
		Flag: &Flag{
			Group: "export", Type: size(0),
			Help: "Memory for recent changes, so that a Redis replica or a reader of GET /changes can resume after a disconnect. 0 disables both replicas and the change feed.",
		},
	},
	{
		Name: "repl-timeout", Scope: Node, Type: number(1, math.MaxInt32), Default: "60",
		field: func(s *Settings) any { return &s.ReplTimeout },
		Flag: &Flag{
			Group: "export",
			Help:  "Seconds for which a Redis replica, a reader of GET /changes or the download of a backup may stall before it is disconnected. Values below 60 count as 60.",
		},
	},
	// export.CheckTarget validates the name.
	{
		Name: "export-target", Own: true, Scope: Node, Type: text, Default: AutoTarget,
		field: func(s *Settings) any { return &s.ExportTarget },
		Flag: &Flag{
			Group: "export",
			Help:  "The kind of server that replicates from this node or loads its RDB files, such as redis-7.4, redis-8, valkey-8 or valkey-9. Append +json, +bloom, +search or +timeseries for each module that the server has loaded, or +no-indexes for a Redis 8 without the search module. If a replica announces its version, that version is used instead. With auto, a replica counts as redis-7.0 without modules, and redis-cli --rdb gets the oldest format that can hold the data.",
		},
	},
	{
		Name: "export-drop-field-expiry", Own: true, Scope: Node, Type: yesNo, Default: "no",
		field: func(s *Settings) any { return &s.DropFieldExpiry },
		Flag:  &Flag{Group: "export", Help: "What to do if the data has TTLs on hash fields and the --export-target does not support them. With no the export fails, and with yes it omits those TTLs."},
	},
	{
		Name: system.CrossSlot,
		Flag: &Flag{
			Group: "sharding", Placeholder: "MODE",
			Help: "Whether one command may use keys of several hash slots. The default is allow. count also allows such commands, and counts them in INFO cluster. refuse rejects them. split is like refuse, but a forwarding port runs commands such as MGET, MSET and DEL once per slot. Sharding needs refuse or split. The later of an edit and CONFIG SET applies, and a new --group takes the home group's value.",
		},
	},
	{
		Name: system.MoveRate,
		Flag: &Flag{
			Group: "sharding", Placeholder: "BYTES",
			Help: "Bytes per second that a group sends when slots move (default: 32mb). 0 pauses moves. The later of an edit and CONFIG SET applies to the whole cluster.",
		},
	},
	{
		Name: "tls-cert-file", Scope: Startup, MutableInRedis: true, Type: path,
		Flag: &Flag{
			Group: "tls", Placeholder: "FILE",
			Help: "Certificate (PEM, with its chain). It enables TLS on the Redis, HTTP and Raft ports, which then refuse plaintext. A changed file is reloaded within a second, or immediately on SIGHUP. raftkv certs generates certificates.",
		},
	},
	{
		Name: "tls-key-file", Scope: Startup, MutableInRedis: true, Type: path,
		Flag: &Flag{
			Group: "tls", Placeholder: "FILE",
			Help: "Private key of --tls-cert-file (PEM).",
		},
	},
	{
		Name: "tls-key-file-pass", Scope: Startup, MutableInRedis: true, Type: text, Secret: true,
		Flag: &Flag{
			Group: "tls", Placeholder: "PASSWORD", MayBeEmpty: true,
			Help: "Password of the private keys, if they are encrypted. Prefer the environment or a file: other local users can see a flag for a moment when the node starts.",
		},
	},
	{
		Name: "tls-ca-cert-file", Scope: Startup, MutableInRedis: true, Type: path,
		Flag: &Flag{
			Group: "tls", Placeholder: "FILE",
			Help: "CA certificates (PEM) for verifying clients and other nodes.",
		},
	},
	{
		Name: "tls-ca-cert-dir", Scope: Startup, MutableInRedis: true, Type: path,
		Flag: &Flag{
			Group: "tls", Placeholder: "DIR", MayBeEmpty: true,
			Help: "Directory of CA certificates, in addition to --tls-ca-cert-file or instead of it. As in Redis, only the files that openssl rehash has linked count.",
		},
	},
	{
		Name: "tls-auth-clients", Scope: Startup, MutableInRedis: true, Type: oneOf("yes", "no", "optional"), Default: "yes",
		Flag: &Flag{
			Group: "tls",
			Help:  "Whether Redis and HTTP clients need a certificate: yes, no, or optional (none is needed, but a wrong one is refused).",
		},
	},
	{
		Name: "tls-auth-clients-user", Scope: Node, Type: oneOf("CN", "URI", "off"), Default: "off",
		field: func(s *Settings) any { return &s.CertificateUser },
		Flag: &Flag{
			Group: "tls",
			Help:  "Log a client in as the ACL user that its certificate names: CN (the common name), URI (a subject alternative name) or off.",
		},
	},
	{
		Name: "unixsocket", Scope: Startup, Type: path,
		Flag: &Flag{
			Group: "addresses", Placeholder: "PATH", MayBeEmpty: true,
			Help: "Unix domain socket on which Redis clients can connect as well.",
		},
	},
	{
		Name: "unixsocketperm", Scope: Startup, Type: custom(fileMode), Default: "0",
		Flag: &Flag{
			Group: "addresses", Placeholder: "MODE", NoDefault: true,
			Help: "Octal permissions of --unixsocket, such as 770 (default: set by the umask).",
		},
	},
	{
		Name: "unixsocketgroup", Scope: Startup, Type: text,
		Flag: &Flag{
			Group: "addresses", Placeholder: "GROUP", MayBeEmpty: true,
			Help: "Group that owns --unixsocket.",
		},
	},
	{
		Name: "aclfile", Scope: Startup, Type: path,
		Flag: &Flag{
			Group: "clients", Placeholder: "FILE", MayBeEmpty: true,
			Help: "File of users in Redis's ACL format. Give all nodes the same file. An edit applies to the whole cluster when a node restarts with it, or at ACL LOAD. ACL SAVE writes the file.",
		},
	},
	{
		Name: "logfile", Scope: Startup, Type: path,
		Flag: &Flag{
			Group: "log", Placeholder: "FILE", MayBeEmpty: true,
			Help: "Append the log to this file. To rotate it, rename it: the node creates a new file without needing a signal.",
		},
	},
	{
		Name: "pidfile", Scope: Startup, Type: path,
		Flag: &Flag{
			Group: "other", Placeholder: "FILE", MayBeEmpty: true,
			Help: "Write the process ID to this file while the node runs.",
		},
	},
	{
		Name: "daemonize", Scope: Startup, Type: yesNo, Default: "no",
		Flag: &Flag{Group: "other", Help: "With yes, run in the background. The command returns when the node listens, or prints why it cannot."},
	},
	{
		Name: "supervised", Scope: Startup, Type: oneOf("no", "auto", "systemd", "upstart"), Default: "no",
		Flag: &Flag{
			Group: "other",
			Help:  "With systemd or auto, a node that systemd has started ignores --daemonize. Whatever the value, a node tells systemd when it is ready. The value upstart has no effect.",
		},
	},
	{
		Name: "loglevel", Scope: Node, Type: logLevel, Default: "info",
		field: func(s *Settings) any { return &s.LogLevel },
		Flag: &Flag{
			Group: "log", Name: "log-level", Type: oneOf("debug", "verbose", "info", "warn", "error", "nothing"),
			Help: "How much to log: debug, verbose, info, warn, error or nothing. CONFIG SET loglevel changes it while the node runs.",
		},
	},
	{
		Name: "log-format", Scope: Startup, MutableInRedis: true, Type: oneOf("text", "json"), Default: "text",
		Flag: &Flag{Group: "log", Help: "Format of the log: text or json."},
	},
	{
		Name: "hide-user-data-from-log", Scope: Node, Type: yesNo, Default: "yes",
		field: func(s *Settings) any { return &s.HideUserData },
		Flag:  &Flag{Group: "log", Help: "With yes, the log shows (hidden) in place of keys and other user data. It still names users, clients and search indexes, and shows the text of redis.log and DEBUG LOG. The audit log is not affected."},
	},

	// Settings without a flag.
	{
		Name: "acl-pubsub-default", Scope: Node, Type: oneOf("allchannels", "resetchannels"), Default: "resetchannels",
		field: func(s *Settings) any { return &s.ACLChannels },
	},
	{
		Name: "acllog-max-len", Scope: Node, Type: number(0, math.MaxInt64), Default: "128",
		field: func(s *Settings) any { return &s.ACLLogLen },
	},
	{
		Name: "availability-zone", Scope: PerNode, Type: text,
		field: func(s *Settings) any { return &s.Zone },
	},
	{
		Name: "slowlog-entry-max-argc", Scope: Node, Tolerant: true, Type: number(2, math.MaxInt32), Default: "32",
		field: func(s *Settings) any { return &s.SlowlogArgs },
	},
	{
		Name: "slowlog-entry-max-string-len", Scope: Node, Tolerant: true, Type: size(1), Default: "128",
		field: func(s *Settings) any { return &s.SlowlogArgLen },
	},
	{
		Name: "latency-tracking", Scope: Node, Type: yesNo, Default: "yes",
		field: func(s *Settings) any { return &s.LatencyTracking },
	},
	{
		Name: "latency-tracking-info-percentiles", Scope: Node, Type: custom(percentiles), Default: "50 99 99.9",
		field: func(s *Settings) any { return &s.Percentiles },
	},
	{Name: "min-replicas-to-write", Alias: "min-slaves-to-write", Scope: Node, Type: number(0, math.MaxInt32), Default: "0"},
	{
		Name: "tracking-table-max-keys", Scope: Node, Type: number(0, math.MaxInt64), Default: "1000000",
		field: func(s *Settings) any { return &s.TrackedKeys },
	},
	{Name: system.MaxMemorySamples, field: func(s *Settings) any { return &s.Samples }},
	{Name: system.LFUDecayTime, field: func(s *Settings) any { return &s.LFUDecay }},
	{Name: system.LFULogFactor, field: func(s *Settings) any { return &s.LFUFactor }},
}

// policies returns the eviction policies that start with prefix.
func policies(prefix string) []string {
	return slices.DeleteFunc(slices.Clone(system.Policies), func(name string) bool { return !strings.HasPrefix(name, prefix) })
}
