package commands

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"strconv"

	"github.com/raftkv/raftkv/fsm/glob"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

func debugCommands() []command { return []command{declDebug} }

var declDebug = command{
	Command: spec.Command{
		Name: "DEBUG", Differs: true, Arity: -2, Group: spec.Server, Flags: spec.Admin | spec.NoScript | spec.Loading | spec.Stale,
		Since: "1.0.0", Cost: "Depends on the subcommand.",
		Summary: "A container for debugging and testing commands. Requires --enable-debug-command; DEBUG HELP lists the subcommands.",
	},
	run: cmdDebug,
	// Subcommands that inspect keys are data commands.
	Ordering: session.Ordering{Data: func(args [][]byte) bool {
		if len(args) < 2 {
			return false
		}
		d, ok := debugSubcommands.Get(args[1])
		return ok && d.run == nil
	}},
}

// debugSubcommand is a subcommand of DEBUG. As in Redis, COMMAND and ACL treat DEBUG as a single
// command.
type debugSubcommand struct {
	spec.Command
	// run is nil for subcommands that inspect keys; see fsm/generic/debug.go.
	run func(s caller, args [][]byte, w *resp.Writer) error
}

// debugSubcommands lists every DEBUG subcommand, including those that the state machine runs and
// those that are unsupported.
var debugSubcommands = newDebugSubcommands()

func newDebugSubcommands() *spec.Table[debugSubcommand] {
	list := []debugSubcommand{
		debugSub("CHANGE-REPL-ID", "", debugUnavailable("the cluster's id never changes")),
		debugSub("CLIENT-EVICTION", "", debugClientEviction, "Not available: clients are never evicted."),
		debugSub("DIGEST", "", nil, "Outputs a digest of all data, the same as Redis's for the same data."),
		debugSub("DIGEST-VALUE", "[key [key ...]]", nil, "Outputs the digests of the values of keys."),
		debugSub("ERROR", "message", debugError, "Replies with the given error."),
		debugSub("HTSTATS", "dbid", nil, "Shows how many keys a database has, and how many of them expire."),
		debugSub("HTSTATS-KEY", "key", nil, "Shows how many members a large hash, set or sorted set has."),
		debugSub("JMAP", "", debugHeap, "Shows the objects in Go's heap, by size."),
		debugSub("LOG", "message", debugLog, "Writes a message to this node's log."),
		debugSub("OBJECT", "key", nil, "Shows how a value is stored, and how long it is in an RDB file."),
		debugSub("POPULATE", "count [prefix] [size]", debugPopulate, "Creates string keys named key:<num>, or with another prefix, through the log. Existing keys stay unchanged."),
		debugSub("PROTOCOL", "type", debugProtocol, "Replies with a value of a type: string, integer, double, bignum, null, array, set, map, attrib, push, verbatim, true, false."),
		debugSub("RELOAD", "[option ...]", debugReload, "Writes a snapshot of this node's state, reloads the state from it, and checks that nothing was lost."),
		debugSub("SDSLEN", "key", nil, "Shows how much memory a string and its key take."),
		debugSub("SET-ACTIVE-EXPIRE", "<0 | 1>", debugActiveExpire, "With 0, expired keys stay in memory in the whole cluster, but clients do not see them; with 1, they are removed again."),
		debugSub("SLEEP", "seconds", debugSleep, "Stalls this node's clients for the given time. Raft keeps running."),
		debugSub("STRINGMATCH-TEST", "", debugMatch, "Matches random patterns, to check that none crashes the server."),
		debugSub("STRUCTSIZE", "", debugStructSize, "Shows the word size of this machine."),
	}
	for _, how := range []struct{ name, summary string }{
		{"ASSERT", "Crashes this node with a failed assertion."},
		{"OOM", "Crashes this node as if it had run out of memory."},
		{"PANIC", "Crashes this node with a panic."},
		{"SEGFAULT", "Crashes this node with a segmentation fault."},
	} {
		list = append(list, debugSub(how.name, "", debugCrash, how.summary))
	}
	for _, sub := range debugUnsupported {
		list = append(list, debugSub(sub.name, sub.syntax, debugUnavailable(sub.why)))
	}
	return spec.NewTable(list, func(d *debugSubcommand) *spec.Command { return &d.Command })
}

// debugUnsupported lists the DEBUG subcommands of Redis 7.2 that have no counterpart here.
var debugUnsupported = []struct{ name, syntax, why string }{
	{"AOF-FLUSH-SLEEP", "microsec", "there is no append-only file; nothing is acknowledged before it is on disk"},
	{"CLUSTERLINK", "KILL <TO | FROM | ALL> node-id", "nodes use Raft, not Redis's cluster bus"},
	{"CONFIG-REWRITE-FORCE-ALL", "", "the configuration file is never written"},
	{"CRASH-AND-RECOVER", "[milliseconds]", "DEBUG PANIC ends the node; its supervisor has to restart it"},
	{"DICT-RESIZING", "<0 | 1>", "tables are trees, which never resize"},
	{"DROP-CLUSTER-PACKET-FILTER", "packet-type", "nodes use Raft, not Redis's cluster bus"},
	{"LEAK", "string", "unused memory is garbage-collected"},
	{"LISTPACK", "key", "values are not kept in listpacks; DUMP shows the form that Redis has"},
	{"LOADAOF", "", "there is no append-only file; use DEBUG RELOAD"},
	{"MALLCTL", "key [value]", "the allocator is Go's; see MEMORY MALLOC-STATS"},
	{"MALLCTL-STR", "key [value]", "the allocator is Go's; see MEMORY MALLOC-STATS"},
	{"PAUSE-CRON", "<0 | 1>", "there is no cron job"},
	{"QUICKLIST", "key [0 | 1]", "lists are not kept in quicklists; see DEBUG OBJECT"},
	{"QUICKLIST-PACKED-THRESHOLD", "size", "a list keeps elements of all sizes in the same way"},
	{"REPLICATE", "string [string ...]", "data reaches other nodes only through the log"},
	{"REPLYBUFFER", "<PEAK-RESET-TIME | RESIZING> value", "a client has a reply buffer only while there are replies in it"},
	{"RESTART", "[milliseconds]", "SHUTDOWN ends the node; its supervisor has to restart it"},
	{"SET-DISABLE-DENY-SCRIPTS", "<0 | 1>", "all nodes must agree on what scripts may run"},
	{"SET-SKIP-CHECKSUM-VALIDATION", "<0 | 1>", "damaged data is never accepted"},
	{"ZIPLIST", "key", "values are not kept in ziplists; DUMP shows the form that Redis has"},
}

func debugSub(name, syntax string, run handler, summary ...string) debugSubcommand {
	d := debugSubcommand{Command: spec.Command{Name: name, Syntax: syntax, Container: "DEBUG", Group: spec.Server}, run: run}
	if len(summary) > 0 {
		d.Summary = summary[0]
	}
	return d
}

// debugUnavailable returns a handler that rejects a subcommand with the given reason.
func debugUnavailable(why string) handler {
	return func(_ caller, args [][]byte, _ *resp.Writer) error {
		return resp.Error("ERR DEBUG " + spec.Upper(args[1]) + " is not available: " + why)
	}
}

func cmdDebug(s caller, args [][]byte, w *resp.Writer) error {
	if spec.Upper(args[1]) == "HELP" && len(args) == 2 {
		debugHelp(w)
		return nil
	}
	d, ok := debugSubcommands.Get(args[1])
	if !ok || !d.Accepts(len(args)) || d.run == nil {
		return resp.SubcommandSyntax(args[0], args[1])
	}
	return d.run(s, args, w)
}

// debugHelp lists the supported subcommands.
func debugHelp(w *resp.Writer) {
	help := spec.Command{Name: "DEBUG"}
	for _, d := range debugSubcommands.All() {
		if d.Summary != "" {
			help.Subcommands = append(help.Subcommands, d.Command)
		}
	}
	spec.WriteHelp(w, &help)
}

// debugClientEviction reports the evictable clients by their memory, in Redis's size classes.
func debugClientEviction(s caller, _ [][]byte, w *resp.Writer) error {
	if *s.shared.Settings.MaxClientMemory.Load() == "0" {
		return resp.Error("ERR maxmemory-clients is disabled.")
	}
	const firstBits, last = 15, 18
	var buckets [last + 1]struct{ bytes, clients int }
	for _, c := range s.shared.Clients.All() {
		if n := c.Buffers().Total(); !c.NoEvict.Load() && !c.IsReplica() {
			b := &buckets[min(bits.Len(uint(n)>>firstBits), last)]
			b.bytes, b.clients = b.bytes+n, b.clients+1
		}
	}
	var text []byte
	for i, b := range buckets {
		from, to := int64(1)<<i>>1<<firstBits, "+            "
		if i < last {
			to = fmt.Sprintf(" - %10d", int64(1)<<(i+firstBits)-1)
		}
		text = fmt.Appendf(text, "bucket %10d%s: tot-mem: %10d, clients: %d\n", from, to, b.bytes, b.clients)
	}
	w.Verbatim("txt", string(text))
	return nil
}

func debugError(_ caller, args [][]byte, _ *resp.Writer) error { return resp.Error(args[2]) }

func debugLog(s caller, args [][]byte, w *resp.Writer) error {
	s.shared.Log.Warn("DEBUG LOG: "+string(args[2]), "client", s.Addr())
	w.OK()
	return nil
}

// debugProtocol replies with the fixed values that Redis client test suites expect.
func debugProtocol(_ caller, args [][]byte, w *resp.Writer) error {
	three := func(each func(i int64)) {
		for i := range int64(3) {
			each(i)
		}
	}
	switch spec.Upper(args[2]) {
	case "STRING":
		w.BulkString("Hello World")
	case "INTEGER":
		w.Int(12345)
	case "DOUBLE":
		w.Double(3.141)
	case "BIGNUM":
		w.BigNumber("1234567999999999999999999999999999999")
	case "NULL":
		w.Null()
	case "ARRAY":
		w.Array(3)
		three(w.Int)
	case "SET":
		w.Set(3)
		three(w.Int)
	case "MAP":
		w.Map(3)
		three(func(i int64) {
			w.Int(i)
			w.Bool(i == 1)
		})
	case "ATTRIB":
		debugAttribute(w)
	case "PUSH":
		if w.Proto() < 3 {
			return resp.Error("ERR RESP2 is not supported by this command")
		}
		w.Push(2)
		w.BulkString("server-cpu-usage")
		w.Int(42)
		w.BulkString("Some real reply following the push reply")
	case "VERBATIM":
		w.Verbatim("txt", "This is a verbatim\nstring")
	case "TRUE", "FALSE":
		w.Bool(spec.Upper(args[2]) == "TRUE")
	default:
		return resp.Error("ERR Wrong protocol type name. Please use one of the following: string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false")
	}
	return nil
}

// debugAttribute writes an attribute (RESP3 only) followed by the reply it annotates.
func debugAttribute(w *resp.Writer) {
	if w.Proto() == 3 {
		w.Attribute(1)
		w.BulkString("key-popularity")
		w.Array(2)
		w.BulkString("key:123")
		w.Int(90)
	}
	w.BulkString("Some real reply following the attribute")
}

// debugStructSize returns only the first field of Redis's reply; the rest describe C structs.
func debugStructSize(_ caller, _ [][]byte, w *resp.Writer) error {
	w.BulkString(fmt.Sprintf("bits:%d ", strconv.IntSize))
	return nil
}

// debugMatch fuzzes the glob matcher. If the matcher panics, the client gets an error and is
// disconnected.
func debugMatch(_ caller, _ [][]byte, w *resp.Writer) error {
	word := func() string {
		const letters = `ab*?[]^-\c`
		b := make([]byte, rand.IntN(20))
		for i := range b {
			b[i] = letters[rand.IntN(len(letters))]
		}
		return string(b)
	}
	for range 100_000 {
		glob.Match(word(), word())
	}
	w.Simple("Apparently Redis did not crash: test passed")
	return nil
}

// debugActiveExpire changes a cluster-wide setting, because all nodes must remove the same keys. As
// in Redis, a non-numeric argument counts as 0.
func debugActiveExpire(s caller, args [][]byte, w *resp.Writer) error {
	if err := s.AuthorizeLatest(args); err != nil {
		return err
	}
	on := system.Value{Name: system.ActiveExpire}
	if leadingNumber(args[2]) != 0 {
		on.N = 1
	}
	return replyOKOnSuccess(w, s.changeSettings([]system.Value{on}))
}

// debugCrash terminates the process immediately, for crash-recovery tests.
func debugCrash(s caller, args [][]byte, _ *resp.Writer) error {
	if s.srv.Crash == nil {
		return resp.Error("ERR a command cannot end this process")
	}
	how := spec.Upper(args[1])
	s.shared.Log.Error("crashing as requested by DEBUG", "command", "DEBUG "+how, "client", s.Addr())
	s.srv.Crash(how)
	return resp.Error("ERR the node did not end")
}
