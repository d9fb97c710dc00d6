package generic

import (
	"strings"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declKeys = command.Command{
	Command: spec.Command{
		Name: "KEYS", Syntax: "pattern",
		Reach: spec.ListsKeys,
		Group: spec.Generic, Categories: spec.CatDangerous,
		Tips:  []string{"request_policy:all_shards", "nondeterministic_output_order"},
		Since: "1.0.0", Cost: "O(N) with N the number of keys in the database",
		Summary: "Returns all keys that match a pattern. Use SCAN to iterate incrementally.",
	},
	Read:        cmdKeys,
	LegacySteps: legacyKeys,
	CountVisits: keysVisits,
}

func cmdKeys(v *keyspace.View, args command.Args, w *resp.Writer) error {
	pattern := string(args[1])
	var keys [][]byte
	v.Each(func(e keyspace.Entry) bool {
		if key := e.Key(); command.Matches(v, pattern, key) {
			keys = command.AppendReserved(v, keys, key, command.SliceBytes)
		}
		return true
	})
	writeKeys(w, keys)
	return nil
}

var declRandomKey = command.Command{
	Command: spec.Command{
		Name: "RANDOMKEY", Group: spec.Generic, Reach: spec.SamplesKeys,
		Tips:  []string{"request_policy:all_shards", "nondeterministic_output"},
		Since: "1.0.0", Cost: "O(log N) with N the number of keys in the database",
		Summary: "Returns a random key.",
	},
	Read:        cmdRandomKey,
	CountVisits: command.OneVisit,
}

func cmdRandomKey(v *keyspace.View, _ command.Args, w *resp.Writer) error {
	if key, ok := v.RandomKey(); ok {
		w.Bulk(key)
	} else {
		w.Null()
	}
	return nil
}

var declScan = command.Command{
	Command: spec.Command{
		Name: "SCAN", Syntax: "cursor [MATCH pattern] [COUNT count] [TYPE type]",
		Reach: spec.ScansKeys,
		Group: spec.Generic,
		Tips:  []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
		Since: "2.8.0", Cost: "O(log N + COUNT) for every call with N the number of keys in the database",
		Summary: "Iterates over the keys of a database.",
	},
	Read:        cmdScan,
	LegacySteps: legacyScan,
	CountVisits: scanVisits,
}

func cmdScan(v *keyspace.View, args command.Args, w *resp.Writer) error {
	cursor, ok := command.ParseCursor(v, args[1])
	if !ok {
		return resp.ErrInvalidCursor
	}
	o, err := command.ParseScanOptions(v, args)
	if err != nil {
		return err
	}
	o.Cursor = cursor
	var keys [][]byte
	visit := func(e keyspace.Entry) {
		key := e.Key()
		if o.HasPattern && !command.Matches(v, o.Pattern, key) || o.Type != nil && !command.Is(o.Type, strings.ToUpper(v.Types().Name(e.Type()))) {
			return
		}
		keys = command.AppendReserved(v, keys, key, command.SliceBytes)
	}
	next := command.ScanPage(v, &o, func(from uint64, count int) uint64 { return v.Scan(from, count, visit) })
	w.Array(2)
	w.BulkString(next)
	writeKeys(w, keys)
	return nil
}

func writeKeys(w *resp.Writer, keys [][]byte) {
	w.Array(len(keys))
	for _, key := range keys {
		w.Bulk(key)
	}
}

func legacyKeys(_ *command.Command, v *keyspace.View, _ command.Args) int {
	return command.MemberSteps * v.Len()
}

func legacyScan(_ *command.Command, v *keyspace.View, args command.Args) int {
	return command.MemberSteps * min(command.ScanCount(args[2:]), v.Len())
}

func keysVisits(_ *command.Command, v *keyspace.View, _ command.Args) int { return v.Len() }

func scanVisits(_ *command.Command, v *keyspace.View, args command.Args) int {
	return min(command.ScanCount(args[2:]), v.Len())
}
