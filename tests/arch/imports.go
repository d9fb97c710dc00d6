package arch

import (
	"go/ast"
	"slices"
	"strings"
)

// structures lists the packages that each implement one data structure or algorithm.
var structures = []string{
	"fsm/internal/base/pack", "fsm/internal/base/cfloat", "fsm/internal/base/hll", "fsm/internal/base/geo", "fsm/internal/base/bits", "fsm/glob", "fsm/internal/base/prng",
	"fsm/internal/base/murmur", "fsm/internal/base/paged",
}

// machineParts lists the packages that every part of the state machine may import.
var machineParts = []string{"fsm/command", "fsm/entry", "fsm/internal/machine/dispatch", "fsm/keyspace", "fsm/system", "resp", "resp/spec"}

// handlers lists the packages that the commands of any type may import.
var handlers = with(structures, "fsm/internal/base/cold", "fsm/command", "fsm/datatype", "fsm/keyspace", "fsm/rdb", "fsm/workmem", "resp", "resp/spec")

// nodeParts lists the packages that every part of a cluster node may import.
var nodeParts = []string{
	"cluster/api", "cluster/datadir", "cluster/internal/clock", "cluster/internal/logadapter", "cluster/internal/replica",
	"cluster/internal/rpc", "cluster/internal/task", "cluster/transport", "fsm", "fsm/entry", "fsm/system",
}

// requestPath lists the packages that every stage of a request may import.
var requestPath = []string{
	"cluster/api", "fsm", "fsm/system", "resp", "resp/spec", "server/internal/acl", "server/conn", "server/eviction", "server/settings", "server/users",
}

// rule lists the project packages that the matching packages may import. Test files are exempt.
type rule struct {
	pattern string
	may     []string
}

// shared lists the packages that any package may import.
var shared = []string{"resp/decimal", "resp/bigcopy", "fsm/feature", "fsm/search/schema", "fsm/search/schema/expr", "fsm/shard", "fsm/types/timeseries/config", "fsm/wire"}

// sharedOutsideFSM lists the packages that any package above the state machine may import.
var sharedOutsideFSM = []string{"cluster/sys/sleep", "cluster/keyring", "cluster/lease", "cluster/secret"}

// machineAPI lists the packages that complete the API of fsm. A package that may import fsm may import them too.
var machineAPI = []string{"fsm/evict", "fsm/fieldset", "fsm/rdb/indexes", "fsm/rdb/rdbfile", "fsm/shard/guard"}

// rules is the dependency table; the first matching pattern applies. The packages in structures are
// not listed: they may import dict and pack.
var rules = []rule{
	{"resp", nil},
	{"resp/bigcopy", nil},
	{"resp/decimal", nil},
	{"resp/spec", []string{"resp"}},
	{"resp/request", []string{"resp"}},
	{"fsm/internal/base/dict", nil},
	{"fsm/internal/base/cold", []string{"fsm/internal/base/dict"}},
	{"fsm/entry", nil},
	{"fsm/feature", nil},
	{"fsm/wire", nil},
	{"fsm/system", []string{"fsm/entry"}},
	{"fsm/faults", nil},
	{"fsm/shard", []string{"fsm/entry", "resp"}},
	{"fsm/internal/base/memo", nil},
	{"fsm/chunk", []string{"fsm/entry"}},
	{"fsm/importstep", []string{"fsm/entry"}},
	{"fsm/replycache", []string{"fsm/internal/base/dict", "resp"}},
	{"fsm/backlog", []string{"resp"}},
	{"fsm/keyspace", with(structures, "fsm/internal/base/cold", "fsm/entry", "fsm/internal/base/dict", "fsm/internal/base/memo", "fsm/backlog", "fsm/workmem", "resp")},
	{"fsm/internal/base/geo", []string{"fsm/libm"}},
	{"fsm/internal/base/hll", []string{"fsm/internal/base/dict", "fsm/internal/base/pack", "fsm/internal/base/murmur"}},
	{"fsm/types/internal/sketch", with(handlers, "fsm/internal/base/dict")},
	{"fsm/workmem", nil},
	{"fsm/search/ddl", []string{"fsm/command", "fsm/keyspace", "fsm/permission", "fsm/search/schema/filter", "resp", "resp/spec"}},
	{"fsm/search/schema/filter", []string{"fsm/datatype", "fsm/document", "fsm/document/jsonpath", "fsm/keyspace", "fsm/types/hash", "resp"}},
	{"fsm/search/schema/expr", []string{"fsm/internal/base/cfloat", "fsm/internal/base/geo", "fsm/libm", "resp"}},
	{"fsm/search/schema", []string{"fsm/internal/base/cfloat", "fsm/internal/base/memo", "resp"}},
	{"fsm/document", []string{"fsm/libm", "fsm/workmem"}},
	{"fsm/document/jsonpath", []string{"fsm/workmem", "fsm/document", "fsm/libm"}},
	{"fsm/rdb", []string{"fsm/workmem"}},
	{"fsm/internal/base/cfloat", []string{"resp"}},
	{"fsm/command", with(structures, "fsm/internal/base/cold", "fsm/workmem", "fsm/keyspace", "fsm/permission", "fsm/script", "resp", "resp/spec")},
	{"fsm/datatype", []string{"fsm/command", "fsm/keyspace", "fsm/rdb", "fsm/system"}},
	// Only the table, and the commands that are defined across types, may name a type.
	{"fsm/types", []string{"fsm/datatype", "fsm/types/*", "resp/spec"}},
	{"fsm/types/hash", with(handlers, "fsm/internal/base/dict", "fsm/fieldset")},
	{"fsm/types/zset", with(handlers, "fsm/internal/base/dict", "fsm/types/set")},
	{"fsm/types/json", with(handlers, "fsm/internal/base/dict", "fsm/document", "fsm/document/jsonpath", "fsm/libm")},
	{"fsm/types/timeseries", with(handlers, "fsm/internal/base/dict", "fsm/system", "fsm/types/timeseries/*")},
	{"fsm/types/timeseries/config", []string{"fsm/types/timeseries/aggregate"}},
	{"fsm/types/timeseries/aggregate", []string{"fsm/types/timeseries/gorilla"}},
	{"fsm/types/timeseries/gorilla", nil},
	{"fsm/generic", with(handlers, "fsm/permission", "fsm/search/ddl", "fsm/script", "fsm/types/hash", "fsm/types/list", "fsm/types/set", "fsm/types/zset")}, // for SORT
	{"fsm/types/*", with(handlers, "fsm/internal/base/dict", "fsm/types/internal/sketch", "fsm/libm")},
	{"fsm/libm", nil},
	{"fsm/lua", []string{"fsm/libm", "fsm/lua/syntax"}},
	{"fsm/lua/syntax", []string{"fsm/libm"}},
	{"fsm/lua/*", []string{"fsm/libm", "fsm/lua"}}, // Lua's standard libraries
	{"fsm/fieldset", []string{"resp", "resp/spec"}},
	{"fsm/permission", []string{"fsm/glob", "resp", "resp/spec"}},
	{"fsm/script", []string{"fsm/lua", "fsm/lua/*", "fsm/workmem", "resp"}},
	{"fsm/shard/global", []string{"fsm/replycache", "fsm/script", "fsm/system"}},
	{"fsm/shard/move", []string{"fsm/keyspace"}},
	{"fsm/snapshot", with(structures, "fsm/internal/base/cold", "fsm/keyspace", "fsm/shard/move", "fsm/replycache", "fsm/chunk", "fsm/system", "fsm/internal/base/parallel")},
	{"fsm/internal/base/parallel", nil},
	{"fsm/internal/machine/dispatch", []string{"fsm/internal/base/cold", "fsm/internal/base/dict", "fsm/command", "fsm/generic", "fsm/entry", "fsm/keyspace", "fsm/lua", "fsm/permission", "resp", "resp/spec"}},
	{"fsm/internal/machine/blocking", with(machineParts, "fsm/generic")},
	{"fsm/internal/machine/budget", machineParts},
	{"fsm/internal/machine/changes", []string{"fsm/backlog", "fsm/keyspace", "fsm/script"}},
	{"fsm/internal/machine/forecast", with(machineParts, "fsm/importstep", "fsm/internal/machine/budget")},
	{"fsm/internal/machine/ingest", with(machineParts, "fsm/generic", "fsm/importstep", "fsm/internal/machine/observer")},
	{"fsm/internal/machine/observer", with(machineParts, "fsm/script", "fsm/shard/guard")},
	{"fsm/internal/machine/once", with(machineParts, "fsm/generic", "fsm/replycache", "fsm/shard/guard", "fsm/workmem")},
	{"fsm/internal/machine/pressure", []string{"fsm/keyspace", "fsm/workmem"}},
	{"fsm/internal/machine/spill", []string{"fsm/internal/base/cold", "fsm/keyspace", "fsm/search/schema/filter"}},
	{"fsm/internal/machine/readlock", []string{"fsm/keyspace"}},
	{"fsm/internal/machine/luahost", with(machineParts, "fsm/fieldset", "fsm/internal/machine/spill", "fsm/internal/machine/budget", "fsm/internal/machine/observer", "fsm/internal/machine/pressure", "fsm/internal/base/prng", "fsm/internal/machine/unit", "fsm/lua", "fsm/permission", "fsm/script", "fsm/shard/guard", "fsm/snapshot")},
	{"fsm/internal/machine/unit", with(machineParts, "fsm/internal/machine/budget")},
	{"fsm/evict", machineParts},
	{"fsm/rdb/indexes", []string{"fsm/document/jsonpath", "fsm/rdb", "resp"}},
	{"fsm/rdb/rdbfile", []string{"fsm/rdb/indexes", "fsm/replycache", "fsm/types", "fsm/backlog", "fsm/keyspace", "resp/spec", "fsm/generic", "fsm/rdb", "fsm/snapshot", "fsm/system"}},
	{"fsm/shard/guard", with(machineParts, "fsm/generic", "fsm/faults", "fsm/internal/base/prng")},
	{"fsm/shard/local", []string{"fsm/replycache", "fsm/internal/machine/changes", "fsm/keyspace", "fsm/script", "fsm/shard/global", "fsm/shard/move", "fsm/system"}},
	{"fsm", []string{"fsm/**", "resp", "resp/spec"}},
	{"cluster", []string{"fsm", "fsm/entry", "fsm/chunk", "fsm/system", "resp", "cluster/**"}},
	{"cluster/api", []string{"resp", "fsm/entry", "fsm/system"}},
	{"cluster/interest", []string{"cluster/api", "fsm/glob"}},
	{"cluster/internal/audit", []string{"fsm", "cluster/api", "cluster/sys/throttle"}},
	{"cluster/internal/batch", []string{"fsm/entry", "fsm/chunk", "cluster/api"}},
	{"cluster/internal/broadcast", []string{"cluster/api", "cluster/interest", "cluster/internal/task", "fsm/glob"}},
	{"cluster/internal/cloneguard", []string{"cluster/api", "cluster/internal/rpc", "cluster/sys/ticker", "cluster/datadir", "cluster/internal/logadapter", "cluster/transport", "fsm", "fsm/system"}},
	{"cluster/internal/clock", []string{"cluster/sys/ticker", "fsm", "fsm/entry"}},
	{"cluster/coldstore", []string{"cluster/logstore", "cluster/sys/atomicfile", "cluster/sys/maxprocs", "cluster/sys/tempfile", "fsm", "fsm/snapshot"}},
	{"cluster/datadir", []string{"cluster/api", "cluster/sys/atomicfile", "cluster/logstore", "fsm/system"}},
	{"cluster/describe", []string{"fsm", "fsm/entry", "fsm/chunk", "fsm/system", "resp/spec"}},
	{"cluster/internal/disk", []string{"cluster/api", "cluster/datadir", "cluster/faults", "cluster/logstore", "cluster/sys/statfs"}},
	{"cluster/faults", []string{"fsm/faults"}},
	{"cluster/shard/groups", []string{"cluster/api", "cluster/faults", "cluster/internal/task", "fsm", "fsm/entry", "fsm/system", "resp"}},
	{"cluster/internal/logadapter", nil},
	{"cluster/keyring", nil},
	{"cluster/lease", nil},
	{"cluster/secret", nil},
	{"cluster/logstore", []string{"cluster/sys/statfs", "cluster/sys/atomicfile", "cluster/sys/ticker", "cluster/sys/maxprocs", "cluster/sys/uring"}},
	// The offline tools may query other nodes, but never start one.
	{"cluster/offline", []string{"cluster/coldstore", "cluster/api", "cluster/sys/atomicfile", "cluster/datadir", "cluster/describe", "cluster/logstore", "cluster/sys/statfs", "cluster/poison", "cluster/transport", "fsm", "fsm/entry", "fsm/chunk", "fsm/system", "resp"}},
	{"cluster/poison", []string{"cluster/api", "cluster/sys/ticker", "cluster/sys/uring", "cluster/datadir", "cluster/describe", "cluster/faults", "fsm", "fsm/entry"}},
	{"cluster/internal/quorum", nil},
	{"cluster/internal/forward", []string{"cluster/api", "cluster/internal/batch", "cluster/faults", "fsm/entry", "fsm/chunk", "resp"}},
	{"cluster/internal/spool", []string{"cluster/datadir", "fsm"}},
	{"resp/rawconn", nil},
	{"cluster/sys/*", nil},
	{"cluster/internal/task", []string{"cluster/sys/ticker"}},
	{"cluster/internal/rpc", []string{"cluster/api", "cluster/transport"}},
	{"cluster/internal/query", []string{"cluster/api", "cluster/internal/rpc", "cluster/transport"}},
	{"cluster/internal/timing", []string{"cluster/api"}},
	{"cluster/internal/replica", []string{"cluster/coldstore", "cluster/api", "cluster/internal/timing", "cluster/datadir", "cluster/internal/disk", "cluster/internal/task", "cluster/logstore", "cluster/sys/ticker", "cluster/transport", "fsm", "fsm/entry", "fsm/system"}},
	// The parts of a node reach each other through interfaces, and import only packages peer and ranking.
	{"cluster/internal/peer", with(nodeParts, "cluster/internal/cloneguard", "cluster/poison")},
	{"cluster/internal/ranking", []string{"cluster/internal/peer"}},
	{"cluster/internal/write", with(nodeParts, "resp/spec", "cluster/internal/batch", "cluster/internal/blocking", "cluster/internal/forward", "cluster/logstore", "fsm/chunk", "resp")},
	{"cluster/internal/promotion", with(nodeParts, "cluster/internal/cloneguard")},
	{"cluster/internal/read", with(nodeParts, "cluster/faults", "cluster/internal/cloneguard")},
	{"cluster/internal/learner", nodeParts},
	{"cluster/internal/leadership", with(nodeParts, "cluster/internal/peer", "cluster/internal/ranking")},
	{"cluster/internal/failover", with(nodeParts, "cluster/internal/peer", "cluster/internal/ranking")},
	{"cluster/internal/membership", with(nodeParts, "cluster/internal/cloneguard", "cluster/internal/peer", "cluster/internal/quorum", "cluster/sys/ticker")},
	{"cluster/internal/history", with(nodeParts, "cluster/logstore")},
	{"cluster/internal/logcopy", with(nodeParts, "cluster/internal/spool")},
	{"cluster/internal/takeover", with(nodeParts, "cluster/internal/peer", "cluster/internal/ranking")},
	{"cluster/internal/repair", with(nodeParts, "cluster/internal/audit", "cluster/internal/spool", "cluster/logstore")},
	{"cluster/internal/snapshot", with(nodeParts, "cluster/logstore", "cluster/internal/disk", "cluster/internal/peer", "cluster/sys/throttle", "fsm/chunk", "fsm/generic")},
	{"cluster/internal/rekey", with(nodeParts, "cluster/sys/throttle")},
	{"cluster/transport", []string{"cluster/sys/ticker", "resp/rawconn"}},
	{"cluster/internal/blocking", []string{"cluster/api", "fsm"}},
	{"server/internal/listener", []string{"resp/request"}},
	{"server/internal/tunnel", nil},
	{"server/internal/router", []string{"cluster/api", "cluster/interest", "cluster/faults", "cluster/sys/sleep", "fsm", "fsm/shard", "fsm/workmem", "resp", "resp/spec", "server/conn", "server/internal/auth", "server/internal/shard/gather", "server/internal/tunnel"}},
	{"server/conn", []string{"server/internal/listener", "resp", "resp/rawconn", "resp/request", "server/settings", "server/observe/stats"}},
	{"server/internal/pipeline", with(requestPath, "fsm/entry", "fsm/permission", "fsm/workmem", "server/observe/auditlog", "resp/request", "server/observe/cmdstats", "server/observe/monitor", "server/internal/*", "server/observe/keycost", "server/observe/slowlog", "server/observe/topkeys", "server/internal/tracking", "server/observe/events")},
	{"server/internal/remote", []string{"cluster/api", "resp", "resp/request", "resp/spec", "server/internal/route", "server/internal/router"}},
	{"server/internal/routed", with(requestPath, "server/internal/auth", "server/internal/catalog", "server/internal/clients", "server/internal/pipeline", "server/internal/pubsub", "server/internal/route", "server/internal/router")},
	{"server/internal/shard/span", with(requestPath, "server/internal/pipeline", "server/internal/route", "server/internal/router", "server/internal/shard/gather", "server/internal/shard/home", "server/internal/tracking", "server/session")},
	{"server/internal/shard/home", with(requestPath, "fsm/generic", "fsm/shard/global", "fsm/replycache")},
	{"server", []string{"server/search/ftcommands", "cluster/api", "fsm", "fsm/permission", "fsm/system", "resp", "resp/spec", "server/*", "server/observe/*", "server/internal/acl", "server/internal/auth", "server/internal/catalog", "server/internal/clusterwide", "server/internal/configedit", "server/internal/listener", "server/internal/peerusers", "server/internal/router", "server/internal/shard/gather", "server/internal/shard/span", "server/internal/tracking", "server/internal/tunnel"}},
	{"server/commands", []string{"server/internal/shard/span", "server/tiering", "server/search", "server/observe/auditlog", "server/internal/*", "cluster/sys/atomicfile", "server/textfile", "cluster/api", "fsm", "fsm/system", "fsm/glob", "resp", "resp/spec", "server/internal/acl", "server/backup", "server/internal/pubsub", "server/observe/latency", "server/session", "server/settings", "server/observe/keycost", "server/observe/slowlog", "server/observe/stats", "server/internal/tracking", "server/users", "server/export", "server/observe/inspect", "server/observe/encryption", "server/observe/topkeys", "server/backup/shipper", "server/internal/clusterwide", "server/observe/events", "server/memory", "server/memory/gctune"}},
	{"server/certs", []string{"cluster/sys/atomicfile", "resp/rawconn", "cluster/sys/uring", "server/textfile"}},
	{"server/session", with(requestPath, "fsm/permission", "fsm/workmem", "cluster/interest", "server/observe/auditlog", "server/internal/shard/home", "server/observe/cmdstats", "server/observe/monitor", "resp/request", "server/internal/*", "server/observe/latency", "server/internal/notify", "server/internal/pipeline", "server/internal/pubsub", "server/observe/keycost", "server/observe/slowlog", "server/observe/stats", "server/observe/topkeys", "server/internal/tracking", "fsm/script", "server/observe/events")},
	{"server/eviction", []string{"cluster/api", "fsm", "fsm/system", "server/settings"}},
	{"server/export", []string{"fsm/keyspace", "fsm/types", "cluster/api", "fsm", "fsm/backlog", "resp", "resp/spec", "server/settings"}},
	{"server/memory/headroom", nil},
	{"server/tiering", []string{"cluster/api", "cluster/sys/sleep", "fsm", "server/observe/diagnosis", "server/observe/stats"}},
	{"server/search", []string{"server/search/aggregate", "cluster/api", "cluster/faults", "cluster/sys/atomicfile", "cluster/sys/maxprocs", "fsm", "fsm/document", "fsm/document/jsonpath", "fsm/entry", "fsm/keyspace", "fsm/search/schema/filter", "fsm/types/hash", "fsm/workmem", "resp", "resp/spec", "server/internal/shard/gather", "server/search/*"}},
	{"server/search/vector", []string{"fsm/libm", "fsm/search/schema"}},
	{"server/search/ftcommands", []string{"cluster/api", "cluster/sys/sleep", "fsm/search/ddl", "fsm/permission", "resp", "resp/spec", "server/internal/acl", "server/internal/shard/home", "server/observe/events", "server/search", "server/search/drop", "server/session", "server/users"}},
	{"server/search/drop", []string{"cluster/sys/sleep", "fsm/search/ddl", "fsm/search/schema"}},
	{"server/search/text", nil},
	{"server/search/shape", nil},
	{"server/search/errcode", []string{"resp"}},
	{"server/search/profile", []string{"resp"}},
	{"server/search/query", []string{"fsm/workmem", "resp", "server/search/shape", "server/search/text"}},
	{"server/search/index", []string{"fsm/workmem", "fsm/libm", "resp", "server/search/profile", "server/search/query", "server/search/shape", "server/search/text", "server/search/vector"}},
	{"server/search/aggregate", []string{"fsm/workmem", "resp", "server/search/ftsearch", "server/search/index", "server/search/profile", "server/search/query"}},
	{"server/search/spell", []string{"fsm/workmem", "resp", "server/search/index", "server/search/query", "server/search/text"}},
	{"server/search/ftsearch", []string{"fsm/workmem", "resp", "server/search/index", "server/search/profile", "server/search/query", "server/search/text"}},
	{"server/internal/pubsub", []string{"cluster/interest", "fsm/glob", "resp", "cluster/api"}},
	{"server/internal/tracking", []string{"fsm", "fsm/permission", "resp"}},
	{"server/internal/notify", []string{"cluster/api", "cluster/interest", "fsm"}},
	{"server/internal/configedit", []string{"cluster/api", "cluster/sys/atomicfile", "fsm", "fsm/system", "resp", "server/internal/acl", "server/observe/diagnosis", "server/settings", "server/users"}},
	{"server/users", []string{"cluster/api", "cluster/sys/atomicfile", "fsm/system", "resp/spec", "server/internal/acl"}},
	{"server/internal/acl", []string{"resp/spec", "fsm/importstep", "fsm/permission"}},
	{"server/textfile", []string{"cluster/sys/uring"}},
	{"server/backup/agefile", []string{"server/backup/store"}},
	{"server/backup", []string{"server/backup/agefile", "cluster/api", "fsm", "resp", "server/internal/shard/cut", "server/backup/store", "server/observe/events"}},
	{"server/internal/shard/gather", []string{"cluster/api", "cluster/sys/sleep", "fsm", "fsm/entry", "resp"}},
	{"server/internal/shard/cut", []string{"cluster/api", "fsm"}},
	{"server/backup/store", []string{"cluster/sys/atomicfile", "cluster/sys/statfs", "cluster/sys/uring", "server/textfile"}},
	{"server/backup/archive", []string{"server/backup/agefile", "fsm", "fsm/entry", "fsm/snapshot", "fsm/types", "fsm/system", "server/backup/store"}},
	{"server/backup/shipper", []string{"server/backup/agefile", "cluster/api", "fsm", "fsm/entry", "fsm/system", "server/backup", "server/backup/archive", "server/backup/store", "server/observe/events", "server/observe/metrics"}},
	{"server/internal/clusterwide", []string{"cluster/api", "fsm", "fsm/glob", "resp", "server/internal/acl", "server/internal/block", "server/internal/clients", "server/internal/pubsub", "server/session", "server/observe/keycost", "server/observe/slowlog", "server/observe/stats", "server/internal/tracking"}},
	{"server/observe/auditlog", []string{"cluster/api", "cluster/sys/atomicfile", "fsm", "fsm/script", "fsm/system", "resp", "resp/spec", "server/settings", "server/users"}},
	{"server/observe/events", []string{"server/users", "server/settings", "cluster/api", "fsm", "fsm/system"}},
	{"server/httpapi/upstash", []string{"cluster/api", "resp", "resp/request", "resp/spec", "server/session"}},
	{"server/internal/browser", nil},
	{"server/httpapi", []string{"server/internal/browser", "server/httpapi/upstash", "server/observe/auditlog", "cluster/api", "fsm", "fsm/types", "fsm/system", "resp", "resp/request", "resp/spec", "server/backup", "server/conn", "server/textfile", "server/export", "server/observe/diagnosis", "server/observe/events"}},
	{"server/observe/diagnosis", []string{"cluster/api"}},
	{"server/observe/inspect", []string{"cluster/api", "fsm/system", "server/backup", "server/backup/archive", "server/backup/shipper", "server/observe/events", "server/observe/slowlog", "server/observe/diagnosis", "server/observe/stats", "server/observe/topkeys"}},
	{"server/observe/encryption", []string{"cluster/api", "server/backup/agefile", "server/backup/store"}},
	{"server/observe/topkeys", []string{"fsm", "fsm/keyspace"}},
	{"cmd/internal/config", []string{"fsm/entry", "cluster/api", "resp", "resp/spec", "fsm/system", "server/settings", "server/textfile", "cluster/datadir", "cmd/internal/redisconf", "cmd/internal/redisfiles"}},
	{"server/internal/auth", with(requestPath, "server/certs", "server/internal/*", "server/observe/auditlog")},
	{"server/internal/*", with(requestPath, "server/internal/*", "server/observe/cmdstats", "server/observe/latency", "server/observe/monitor", "server/observe/slowlog", "server/observe/stats")},
	{"server/observe/*", []string{"cluster/api", "resp", "resp/spec", "fsm/system", "server/conn", "server/internal/catalog", "server/internal/clients", "server/observe/latency", "server/observe/slowlog", "server/observe/stats", "server/settings"}},
	{"server/console", []string{"cluster/api", "server/internal/browser", "fsm/system", "resp", "resp/spec"}},
	{"server/*", []string{"fsm/entry", "cluster/api", "resp", "resp/spec", "fsm/system", "server/textfile"}},
	{"cmd/internal/cli", []string{"server/**", "cluster/**", "fsm", "fsm/system", "cmd/**"}},
	{"cmd/internal/importer/precheck", []string{"fsm/types", "cmd/internal/importer", "cmd/internal/importer/translate", "cmd/internal/client", "cmd/internal/progress", "fsm", "fsm/rdb", "fsm/system", "resp", "resp/spec", "server", "cmd/internal/config", "server/settings", "fsm/script"}},
	{"cmd/internal/importer/translate", []string{"fsm", "fsm/types", "resp", "resp/spec"}},
	{"cmd/internal/importer/verify", []string{"fsm/types/timeseries", "cmd/internal/importer/translate", "cmd/internal/client", "fsm", "fsm/importstep", "fsm/rdb", "resp", "resp/spec"}},
	{"cmd/internal/importer", []string{"fsm/types/timeseries", "resp/spec", "server/settings", "cluster/sys/tempfile", "cmd/internal/importer/verify", "server/backup/agefile", "cluster/api", "server/observe/diagnosis", "cmd/internal/importer/aof", "cmd/internal/importer/translate", "cmd/internal/progress", "cmd/internal/client", "fsm", "fsm/types", "fsm/generic", "fsm/entry", "fsm/rdb", "fsm/system", "fsm/importstep", "resp"}},
	{"cmd/internal/progress", nil},
	{"cmd/internal/scratch", []string{"cluster/coldstore", "cluster/sys/statfs", "cluster/sys/tempfile", "fsm"}},
	{"server/memory/gctune", []string{"cluster/sys/maxprocs", "cluster/sys/ticker"}},
	{"cmd/internal/importer/aof", []string{"fsm/rdb/rdbfile", "fsm/rdb", "resp", "server/textfile"}},
	{"cmd/internal/client", []string{"resp"}},
	{"cmd/internal/admin", []string{"cluster/api", "cmd/internal/client", "resp", "server/observe/diagnosis"}},
	{"cmd/internal/completion", []string{"cmd/internal/config"}},
	{"cmd/internal/shard/group", []string{"cmd/internal/admin", "cmd/internal/config", "cmd/internal/status", "cmd/internal/terminal", "server/observe/diagnosis"}},
	{"cmd/internal/promote", []string{"cluster/api", "cmd/internal/admin", "cmd/internal/client", "cmd/internal/config", "cmd/internal/terminal", "resp"}},
	{"cmd/internal/upgrade", []string{"cmd/internal/admin", "cmd/internal/client", "cmd/internal/config", "cmd/internal/terminal"}},
	{"cmd/internal/members", []string{"cluster/api", "cmd/internal/admin", "cmd/internal/config", "cmd/internal/status", "cmd/internal/terminal", "server/observe/diagnosis"}},
	{"cmd/internal/keys", []string{"cluster/sys/atomicfile", "cmd/internal/admin", "cmd/internal/client", "cmd/internal/config", "cmd/internal/terminal", "server/observe/encryption"}},
	{"cmd/internal/pitr/history", []string{"fsm/system", "server/backup/agefile", "server/backup/archive", "server/backup/store"}},
	{"cmd/internal/pitr", []string{"cmd/internal/pitr/history", "fsm/system", "server/backup/agefile", "cmd/internal/client", "cmd/internal/config", "cmd/internal/progress", "fsm", "server/backup/archive", "server/backup/store"}},
	{"cmd/internal/imagestyle", []string{"cmd/internal/imagestyle/*", "cmd/internal/redisconf"}},
	{"cmd/internal/imagestyle/*", []string{"cmd/internal/imagestyle/container", "cmd/internal/redisconf", "fsm/system", "resp/request"}},
	{"cmd/internal/redisconf", []string{"fsm/system", "resp/request", "server/settings", "server/textfile"}},
	{"cmd/internal/redisfiles", []string{"cmd/internal/umask", "server/backup/agefile", "cluster/sys/atomicfile", "cluster/sys/uring", "cmd/internal/importer/aof", "server/backup/store"}},
	{"cmd/internal/redisfiles/saver", []string{"cmd/internal/redisfiles", "fsm/rdb/indexes", "fsm/rdb/rdbfile", "server/backup"}},
	{"cmd/internal/umask", nil},
	{"cmd/internal/userdata", nil},
	{"cmd/internal/rediscli", []string{"cmd/internal/umask", "resp", "resp/request"}},
	{"cmd/internal/service", []string{"cluster/sys/atomicfile"}},
	{"cmd/internal/status", []string{"cluster/api", "cmd/internal/admin", "cmd/internal/config", "cmd/internal/terminal", "server/observe/diagnosis"}},
	{"cmd/internal/terminal", nil},
	{"cmd/internal/top", []string{"cmd/internal/admin", "cmd/internal/config", "cmd/internal/status", "cmd/internal/terminal", "server/observe/diagnosis", "server/observe/inspect", "server/observe/topkeys"}},
	{"cmd/docs", nil},
	{"cmd/docs/reference", nil},
	{"cmd/internal/help", []string{"cmd/docs", "cmd/docs/reference", "cmd/internal/config", "fsm", "resp/spec", "server", "server/observe/metrics", "server/settings"}},
	{"cmd/docs/generate", []string{"cmd/docs/reference", "cmd/internal/help", "server/search/aggregate", "server/search/ftsearch", "server/settings", "cmd/internal/cli", "server/observe/metrics", "resp/spec", "server", "cmd/internal/config", "fsm"}},
	{"cmd/packaging/push", nil},
	{"cmd/*", []string{"cmd/internal/cli"}},
	// Test support code sees the product from outside, except for the in-memory state machine and
	// the command declarations.
	{"tests/scripts", []string{"tests/**", "resp"}},
	{"tests/support/respclient", []string{"resp"}},
	{"tests/support/golden", []string{"resp"}},
	{"tests/support/supported", []string{"resp", "tests/support/realredis"}},
	{"tests/internal/script", []string{"tests/**", "resp"}},
	{"tests/support/cmdtest", []string{"fsm/command", "fsm/generic", "fsm/keyspace", "fsm/types", "resp", "resp/spec", "tests/support/realredis"}},
	{"tests/support/peer", []string{"fsm", "fsm/entry", "fsm/system", "resp", "resp/spec"}},
	{"tests/compat", []string{"tests/**", "fsm/entry", "fsm/rdb", "fsm/system", "resp", "resp/spec"}},
	{"tests/security", []string{"tests/**", "fsm/system", "server/observe/auditlog"}},
	{"tests/regions", []string{"tests/**", "resp"}},
	{"tests/compat/run", []string{"tests/**", "cluster/coldstore", "fsm"}},
	{"tests/compat/documents", []string{"tests/**", "resp"}},
	{"tests/compat/timeseries", []string{"server/settings", "tests/**", "fsm/rdb", "fsm/rdb/rdbfile"}},
	{"tests/compat/sketches", []string{"tests/**"}},
	{"tests/compat/forward", []string{"tests/**", "resp"}},
	{"tests/compat/wire", []string{"tests/**", "resp"}},
	{"tests/support/keys", []string{"cluster/keyring"}},
	{"tests/support/overrides", []string{"fsm/system"}},
	{"tests/support/gen", []string{"resp/spec"}},
	{"tests/support/allocs", []string{"tests/**", "cmd/docs/reference", "resp/spec"}},
	{"tests/compat/scripts", []string{"tests/**", "resp/spec"}},
	{"tests/harness/bench/ann", []string{"tests/**", "fsm/search/schema", "server/search/vector"}}, // measures the index in process
	{"tests/harness/bench", []string{"tests/**", "resp"}},                                          // these need the hash slots
	{"tests/harness/clients", []string{"tests/**", "resp"}},
	{"tests/harness/chaos/workload", []string{"tests/**", "resp"}},
	{"tests/harness/chaos/storm", []string{"tests/**", "cmd/docs/reference", "fsm", "resp/request", "resp/spec", "server"}}, // for the declarations
	{"tests/harness/hashtag", []string{"resp"}},
	{"tests/**", []string{"tests/**"}},
}

// owners lists the packages that may import each third-party module, including in tests. An
// unlisted module may not be imported.
var owners = []struct {
	module   string
	packages []string
}{
	{"github.com/hashicorp/yamux", []string{"server/internal/tunnel"}},
	{"github.com/tidwall/redcon", []string{"server/internal/listener", "tests/harness/bench/echo"}}, // echo is the benchmark's upper bound
	{"github.com/hashicorp/raft", []string{"cluster/**"}},
	{"github.com/hashicorp/raft-boltdb", []string{"cluster/**"}},
	{"github.com/hashicorp/go-msgpack", []string{"cluster/**"}},
	{"github.com/hashicorp/go-hclog", []string{"cluster/**"}},
	{"go.etcd.io/bbolt", []string{"cluster/**"}},
	{"github.com/klauspost/compress", []string{"fsm/snapshot", "fsm/backlog"}},
	{"filippo.io/age", []string{"cluster/keyring"}},
	{"github.com/klauspost/cpuid", []string{"server/search/vector"}},
	{"github.com/RoaringBitmap/roaring", []string{"server/search/index"}},
	{"github.com/tidwall/btree", []string{"fsm/search/schema", "server/search/index"}},
	{"github.com/tidwall/rtree", []string{"server/search/index"}},
	{"github.com/peterstace/simplefeatures", []string{"server/search/shape"}},
	{"github.com/golang/geo", []string{"server/search/shape"}},
	{"github.com/go-ego/gse", []string{"server/search/text"}},
	{"github.com/blevesearch/snowballstem", []string{"server/search/text"}},
	{"github.com/zeebo/xxh3", []string{"server/search/vector", "fsm/types/str", "fsm/types/stream", "tests/support/gen"}},
	{"golang.org/x/term", []string{"cmd/internal/terminal"}},
	{"golang.org/x/text", []string{"cmd/internal/terminal", "server/search/text", "fsm/document/jsonpath"}},
	{"golang.org/x/sys", []string{"cluster/**", "cmd/internal/service", "cmd/internal/terminal", "server/conn", "tests/cluster", "tests/harness/bench/peers", "tests/internal/delay"}},
	{"github.com/alecthomas/kong", []string{"cmd/internal/config"}},
	{"github.com/goccy/go-yaml", []string{"cmd/internal/config", "tests/monitoring", "tests/packaging"}},
	{"github.com/KimMachineGun/automemlimit", []string{"server/memory/gctune"}},
	{"github.com/dustin/go-humanize", []string{"cmd/**", "cluster/shard/groups", "server/observe/diagnosis", "server/tiering"}},
	{"github.com/mattn/go-isatty", []string{"cmd/internal/progress"}},
	{"golang.org/x/time", []string{"cluster/**", "server/**", "cmd/**"}},
	{"filippo.io/age", []string{"cluster/keyring"}},
	{"github.com/minio/minio-go", []string{"server/backup/store"}},
	{"github.com/aws/aws-sdk-go-v2", []string{"server/backup/store"}},
	{"github.com/johannesboyne/gofakes3", []string{"tests/harness/s3"}},
	{"github.com/coreos/go-systemd", []string{"cmd/internal/cli"}},
	// Release tooling, in a separate module.
	{"github.com/goreleaser/nfpm", []string{"cmd/packaging"}},
	{"github.com/google/go-containerregistry", []string{"cmd/packaging/**"}},
	{"github.com/blakesmith/ar", []string{"cmd/packaging"}},
	{"go.yaml.in/yaml", []string{"cmd/packaging/push"}},
	{"github.com/ulikunitz/xz", []string{"cmd/packaging"}},
	{"github.com/CycloneDX/cyclonedx-go", []string{"cmd/packaging"}},
	{"golang.org/x/crypto/x509roots", []string{"cmd/packaging"}},
	{"github.com/prometheus", []string{"server/observe/metrics"}},
	{"github.com/redis/go-redis", []string{"tests/**"}},
	{"github.com/redis/rueidis", []string{"tests/cluster"}}, // tests client-side caching
	{"github.com/anishathalye/porcupine", []string{"tests/**"}},
	{"github.com/hanwen/go-fuse", []string{"tests/harness/chaos/volume"}},
	{"github.com/vishvananda", []string{"tests/harness/chaos/network"}},
	// The benchmark needs etcd's client, which logs through zap.
	{"go.etcd.io/etcd/client", []string{"tests/harness/bench/**"}},
	{"go.uber.org/zap", []string{"tests/harness/bench/**"}},
}

// testOnly lists the modules that only test files may import.
var testOnly = []string{"go.uber.org/goleak"}

// mayLog lists the packages that may import log/slog.
var mayLog = []string{"server/**", "cluster/**", "cmd/**", "tests/**"}

// Imports reports imports that the dependency table does not allow.
func Imports(t *Tree) []Violation {
	var found []Violation
	for _, f := range t.Files {
		r, known := findRule(f.Package)
		if !known {
			found = append(found, f.violation(f.AST.Name, "package %s is not in the dependency table", f.Package))
			continue
		}
		f.imports(func(spec *ast.ImportSpec, name string) {
			if what := importError(f, r, name); what != "" {
				found = append(found, f.violation(spec, "%s", what))
			}
		})
	}
	return found
}

// importError explains why f must not import name, or returns "" if it may.
func importError(f *File, r rule, name string) string {
	if ours, ok := strings.CutPrefix(name, Module); ok && (ours == "" || ours[0] == '/') {
		ours = strings.TrimPrefix(ours, "/")
		if slices.Contains(machineAPI, ours) && matchesAny(r.may, "fsm") {
			return ""
		}
		isShared := matchesAny(shared, ours) || matchesAny(sharedOutsideFSM, ours) && !matchesAny([]string{"fsm/**", "resp/**"}, f.Package)
		if !f.Test && !matchesAny(r.may, ours) && !isShared {
			return f.Package + " must not import " + ours
		}
		return ""
	}
	if first, _, _ := strings.Cut(name, "/"); !strings.Contains(first, ".") {
		if name == "log/slog" && !f.Test && !matchesAny(mayLog, f.Package) {
			return f.Package + " must not log: return an error instead"
		}
		return ""
	}
	return ownerError(f, name)
}

func ownerError(f *File, name string) string {
	if f.Test && matchesAny(testOnly, name) {
		return ""
	}
	for _, o := range owners {
		if name != o.module && !strings.HasPrefix(name, o.module+"/") {
			continue
		}
		if matchesAny(o.packages, f.Package) {
			return ""
		}
		return o.module + " belongs to " + strings.Join(o.packages, ", ") + "; " + f.Package + " must not import it"
	}
	return name + " has no owner: list the packages that may import it in tests/arch"
}

func findRule(dir string) (rule, bool) {
	for _, r := range rules {
		if matches(r.pattern, dir) {
			return r, true
		}
	}
	if matchesAny(structures, dir) {
		return rule{dir, []string{"fsm/internal/base/dict", "fsm/internal/base/pack"}}, true
	}
	return rule{}, false
}

func with(some []string, more ...string) []string {
	return append(append([]string{}, some...), more...)
}
