package generic

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declObject = command.Command{
	Command: spec.Command{
		Name: "OBJECT", Group: spec.Generic,
		Since: "2.2.3", Cost: "Depends on the subcommand.",
		Summary: "Inspects how a value is stored.",
	},
	Sub: []command.Command{declObjectEncoding, declObjectFreq, declObjectHelp, declObjectIdleTime, declObjectRefCount},
}

var declObjectEncoding = command.Command{
	Command: objectSpec("ENCODING", "2.2.3", "Returns how a value is encoded internally."),
	Read:    cmdObjectEncoding,
}

// cmdObjectEncoding reports the encoding that Redis would choose for the value's current content.
// In Redis the encoding also depends on the value's history (a short string is "raw" after APPEND).
// History is ignored here, so that all replicas agree.
func cmdObjectEncoding(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if e, ok := getNoNotify(v, args[2]); ok {
		w.BulkString(encoding(v, e))
	} else {
		w.Null()
	}
	return nil
}

// encoding returns the Redis name of a value's encoding.
func encoding(v *keyspace.View, e keyspace.Entry) string {
	if value, ok := datatype.Of(e); ok {
		return value.Encoding(v)
	}
	text, _ := e.Text()
	return text.Encoding()
}

var declObjectFreq = command.Command{
	Command: objectSpec("FREQ", "4.0.0", "Returns how often a key is used, on a logarithmic scale, if maxmemory-policy is an LFU one."),
	Read:    cmdObjectFreq,
}

// cmdObjectFreq replies from this node's local access statistics.
func cmdObjectFreq(v *keyspace.View, args command.Args, w *resp.Writer) error {
	e, ok := getNoNotify(v, args[2])
	if !ok {
		w.Null()
		return nil
	}
	if v.Access != nil {
		if n, ok := v.Access.Frequency(v.DB(), args[2], v.WriteVersion(e)); ok {
			w.Int(n)
			return nil
		}
	}
	return resp.ErrNoLFU
}

var declObjectHelp = command.ChangedIn(feature.ScriptAPI, command.HelpSubcommand(spec.Generic, "6.2.0"), 5,
	"OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
	"ENCODING <key>",
	"    Returns how a value is encoded internally.",
	"FREQ <key>",
	"    Returns how often a key is used, on a logarithmic scale, if maxmemory-policy",
	"    is an LFU one.",
	"IDLETIME <key>",
	"    Returns for how many seconds a key was not used, if maxmemory-policy is an",
	"    LRU one, otherwise 0.",
	"REFCOUNT <key>",
	"    Returns the number of references to a value: 1, except for small shared",
	"    integers.",
	"HELP",
	"    Print this help.",
)

var declObjectIdleTime = command.Command{
	Command: objectSpec("IDLETIME", "2.2.3", "Returns the seconds since a key was last used, unless maxmemory-policy is an LFU one."),
	Read:    cmdObjectIdleTime,
}

// cmdObjectIdleTime replies from this node's access statistics. Where the reply must be the same on
// all replicas it is 0, so that clients do not delete a key that is still in use.
func cmdObjectIdleTime(v *keyspace.View, args command.Args, w *resp.Writer) error {
	e, ok := getNoNotify(v, args[2])
	if !ok {
		w.Null()
		return nil
	}
	var idle int64
	if v.Access != nil {
		if idle, ok = v.Access.Idle(v.DB(), args[2], v.WriteVersion(e)); !ok {
			return resp.ErrLFU
		}
	}
	w.Int(idle)
	return nil
}

var declObjectRefCount = command.Command{
	Command: objectSpec("REFCOUNT", "2.2.3", "Returns the number of references to a value: 1, except for small shared integers."),
	Read:    cmdObjectRefCount,
}

// cmdObjectRefCount normally replies 1, since values are never shared. For the small integers that
// Redis shares between keys, it returns Redis's special count, because some clients test for it.
// Source: redis/src/server.h:OBJ_SHARED_INTEGERS, OBJ_SHARED_REFCOUNT.
func cmdObjectRefCount(v *keyspace.View, args command.Args, w *resp.Writer) error {
	e, ok := getNoNotify(v, args[2])
	if !ok {
		w.Null()
		return nil
	}
	w.Int(refCount(e))
	return nil
}

func refCount(e keyspace.Entry) int64 {
	if text, isText := e.Text(); isText {
		if n, isInt := text.Int(); isInt && n >= 0 && n < 10000 {
			return math.MaxInt32
		}
	}
	return 1
}

// getNoNotify is like View.Get but does not publish a key-miss event.
func getNoNotify(v *keyspace.View, key []byte) (keyspace.Entry, bool) {
	onMiss := v.Missed
	v.Missed = nil
	e, ok := v.Get(key)
	v.Missed = onMiss
	return e, ok
}

// objectSpec declares an OBJECT subcommand that takes a key.
func objectSpec(name, since, summary string) spec.Command {
	return spec.Command{
		Name: name, Syntax: "key",
		Group: spec.Generic, Keys: []spec.KeySpec{spec.KeyAt(2, spec.RO)},
		Tips:  []string{"nondeterministic_output"},
		Since: since, Cost: "O(1)", Summary: summary,
	}
}
