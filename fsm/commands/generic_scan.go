package commands

import (
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declKeys = Command{
	Command: spec.Command{
		Name: "KEYS", Syntax: "pattern",
		Group: spec.Generic, Categories: spec.CatDangerous,
		Tips:  []string{"request_policy:all_shards", "nondeterministic_output_order"},
		Since: "1.0.0", Cost: "O(N) with N the number of keys in the database",
		Summary: "Returns all keys that match a pattern. Use SCAN to iterate incrementally.",
	},
	Read:        cmdKeys,
	LegacySteps: legacyKeys,
}

func cmdKeys(v *keyspace.View, args Args, w *resp.Writer) error {
	pattern := string(args[1])
	var keys [][]byte
	v.Each(func(e keyspace.Entry) bool {
		if key := e.Key(); matches(v, pattern, key) {
			keys = appendReserved(v, keys, key, sliceBytes)
		}
		return true
	})
	writeKeys(w, keys)
	return nil
}

var declRandomKey = Command{
	Command: spec.Command{
		Name: "RANDOMKEY", Group: spec.Generic,
		Tips:  []string{"request_policy:all_shards", "nondeterministic_output"},
		Since: "1.0.0", Cost: "O(log N) with N the number of keys in the database",
		Summary: "Returns a random key.",
	},
	Read: cmdRandomKey,
}

func cmdRandomKey(v *keyspace.View, _ Args, w *resp.Writer) error {
	if key, ok := v.RandomKey(); ok {
		w.Bulk(key)
	} else {
		w.Null()
	}
	return nil
}

var declScan = Command{
	Command: spec.Command{
		Name: "SCAN", Syntax: "cursor [MATCH pattern] [COUNT count] [TYPE type]",
		Group: spec.Generic,
		Tips:  []string{"nondeterministic_output", "request_policy:special"},
		Since: "2.8.0", Cost: "O(log N + COUNT) for every call with N the number of keys in the database",
		Summary: "Iterates over the keys of a database.",
	},
	Read:        cmdScan,
	LegacySteps: legacyScan,
}

func cmdScan(v *keyspace.View, args Args, w *resp.Writer) error {
	cursor, ok := parseCursor(args[1])
	if !ok {
		return resp.ErrInvalidCursor
	}
	o, err := parseScanOptions(v, args)
	if err != nil {
		return err
	}
	var keys [][]byte
	next := v.Scan(cursor, int(o.count), func(e keyspace.Entry) {
		key := e.Key()
		if o.hasPattern && !matches(v, o.pattern, key) || o.typ != nil && !is(o.typ, upperName(e.Type())) {
			return
		}
		keys = appendReserved(v, keys, key, sliceBytes)
	})
	w.Array(2)
	w.BulkString(strconv.FormatUint(next, 10))
	writeKeys(w, keys)
	return nil
}

type scanOptions struct {
	cursor     uint64 // used by SSCAN and ZSCAN
	pattern    string
	hasPattern bool
	count      int64
	typ        []byte // nil for all types
	namesOnly  bool   // NOVALUES or NOSCORES
}

// parseScanOptions parses the options after the cursor of a call of SCAN, SSCAN, HSCAN or ZSCAN.
func parseScanOptions(v *keyspace.View, call Args) (o scanOptions, err error) {
	o.count = 10
	ofKeys, args := is(call[0], "SCAN"), call[2:]
	if !ofKeys {
		args = args[1:]
	}
	for current := v.ClusterVersion >= feature.Redis88; len(args) > 0; {
		consumed := 2
		switch word := args[0]; {
		case current && is(word, "NOVALUES"):
			if o.namesOnly, consumed = true, 1; !is(call[0], "HSCAN") {
				return o, resp.ErrNoValues
			}
		case current && is(word, "NOSCORES"):
			if o.namesOnly, consumed = true, 1; !is(call[0], "ZSCAN") {
				return o, resp.ErrNoScores
			}
		case len(args) < 2:
			return o, resp.ErrSyntax
		case is(word, "COUNT"):
			if o.count, err = parseInt(args[1]); err != nil {
				return o, err
			}
			if o.count < 1 {
				return o, resp.ErrSyntax
			}
		case is(word, "MATCH"):
			o.pattern, o.hasPattern = string(args[1]), true
		case ofKeys && is(word, "TYPE"):
			o.typ = append([]byte{}, args[1]...)
		default:
			return o, resp.ErrSyntax
		}
		args = args[consumed:]
	}
	return o, nil
}

// width returns the number of reply elements per member of a hash or sorted set.
func (o *scanOptions) width() int { return 2 - boolInt(o.namesOnly) }

// parseCursor parses a cursor like C's strtoul without leading spaces: an optional sign and decimal
// digits, up to a NUL. A minus negates modulo 2^64, and an empty string is 0. Source:
// redis/src/db.c:parseScanCursorOrReply.
func parseCursor(arg []byte) (cursor uint64, ok bool) {
	arg = cutNUL(arg)
	if len(arg) == 0 {
		return 0, true
	}
	negative := arg[0] == '-'
	if negative || arg[0] == '+' {
		arg = arg[1:]
	}
	cursor, err := strconv.ParseUint(string(arg), 10, 64) // base 10 rejects signs and "_"
	if err != nil {
		return 0, false
	}
	if negative {
		cursor = -cursor
	}
	return cursor, true
}

func writeKeys(w *resp.Writer, keys [][]byte) {
	w.Array(len(keys))
	for _, key := range keys {
		w.Bulk(key)
	}
}

// upperName returns the type's name in upper case.
func upperName(t keyspace.Type) string { return strings.ToUpper(t.String()) }
