package str

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func stringCommands() []command.Command {
	return []command.Command{
		// commands.go
		declAppend, declGet, declGetDel, declGetRange, declGetSet, declMGet, declMSet,
		declMSetNX, declSetNX, declSetRange, declStrLen, declSubStr,
		// commands_set.go
		declGetEx, declMSetEx, declPSetEx, declSet, declSetEx,
		// commands_compare.go
		declDelEx, declDelIfEq, declDigest,
		// commands_number.go
		declDecr, declDecrBy, declIncr, declIncrBy, declIncrByFloat,
		// commands_increx.go
		declIncrEx,
		// commands_lcs.go
		declLCS,
	}
}

var declAppend = command.Command{
	Command: spec.Command{
		Name: "APPEND", Syntax: "key value",
		Group: spec.String, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM | spec.Fast,
		Since: "2.0.0", Cost: "O(N) with N the length of the appended value, whatever the length of the string",
		Summary: "Adds a value to the end of a string, which is created if needed.",
	},
	Write:   cmdAppend,
	Effects: command.AsVerbatim,
}

func cmdAppend(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	n, err := t.WriteString(args[1], keyspace.AtEnd, args[2])
	if err != nil {
		return err
	}
	t.Notify(keyspace.Strings, "append", args[1])
	w.Int(int64(n))
	return nil
}

var declGet = command.Command{
	Command: spec.Command{
		Name: "GET", Syntax: "key",
		Group: spec.String, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns the string stored under a key.",
	},
	Read: cmdGet,
}

func cmdGet(v *keyspace.View, args command.Args, w *resp.Writer) error {
	_, err := get(v, args[1], w)
	return err
}

var declGetDel = command.Command{
	Command: spec.Command{
		Name: "GETDEL", Syntax: "key",
		ReturnsValue: true,
		Group:        spec.String, Keys: spec.OneKey(spec.RW | spec.Access | spec.Delete), Flags: spec.Fast,
		Since: "6.2.0", Cost: "O(1)",
		Summary: "Returns the string stored under a key and deletes the key.",
	},
	Write:   cmdGetDel,
	Effects: command.AsValues,
	Use:     keyspace.MovesDeadline,
}

func cmdGetDel(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	found, err := getInWrite(t, args[1], w)
	if found {
		command.Remove(t, args[1])
	}
	return err
}

var declGetRange = command.Command{
	Command: spec.Command{
		Name: "GETRANGE", Syntax: "key start end",
		Group: spec.String, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "2.4.0", Cost: "O(N) with N the length of the returned string",
		Summary: "Returns a part of a string. Negative indexes count from the end.",
	},
	Read:    cmdGetRange,
	Selects: selectedBytes,
}

func cmdGetRange(v *keyspace.View, args command.Args, w *resp.Writer) error {
	start, err := command.ParseInt(args[2])
	if err != nil {
		return err
	}
	end, err := command.ParseInt(args[3])
	if err != nil {
		return err
	}
	text, _, err := v.String(args[1])
	if err != nil {
		return err
	}
	size := int64(text.Len())
	// Like Redis, check before clamping: "-1 -2" is empty even if both indexes clamp to 0.
	if size == 0 || start < 0 && end < 0 && start > end {
		w.BulkString("")
		return nil
	}
	if start < 0 {
		start = max(0, size+start)
	}
	if end < 0 {
		end = max(0, size+end)
	}
	end = min(end, size-1)
	if start > end {
		w.BulkString("")
		return nil
	}
	text.BulkRange(w, int(start), int(end)+1)
	return nil
}

var declGetSet = command.Command{
	Command: spec.Command{
		Name: "GETSET", Syntax: "key value",
		ReturnsValue: true,
		Group:        spec.String, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "1.0.0", Cost: "O(1)", Deprecated: "6.2.0; `SET` with the `!GET` argument",
		Summary: "Stores a string under a key and returns the old one.",
	},
	Write:   cmdGetSet,
	Effects: asSet(2),
}

func cmdGetSet(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	if _, err := getInWrite(t, args[1], w); err != nil {
		return err
	}
	setString(t, args[1], args[2])
	return nil
}

var declMGet = command.Command{
	Command: spec.Command{
		Name: "MGET", Syntax: "key [key ...]", Reach: spec.ManySlots,
		Group: spec.String, Keys: spec.AllKeys(spec.RO | spec.Access), Flags: spec.Fast,
		Tips:  []string{"request_policy:multi_shard"},
		Since: "1.0.0", Cost: "O(N) with N the number of keys",
		Summary: "Returns the strings of several keys, and null for each key without one.",
	},
	Read: cmdMGet,
}

func cmdMGet(v *keyspace.View, args command.Args, w *resp.Writer) error {
	w.Array(len(args) - 1)
	for _, key := range args[1:] {
		// MGET treats a key of another type as missing.
		if text, ok, err := v.String(key); ok && err == nil {
			text.Bulk(w)
		} else {
			w.Null()
		}
	}
	return nil
}

var declMSet = command.Command{
	Command: spec.Command{
		Name: "MSET", Syntax: "key value [key value ...]", Reach: spec.ManySlots,
		Overwrites: always,
		Group:      spec.String, Keys: keyValuePairs(spec.OW | spec.Update), Flags: spec.DenyOOM,
		Tips:  []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
		Since: "1.0.1", Cost: "O(N) with N the number of keys",
		Summary: "Stores strings under several keys atomically, replacing any old values.",
	},
	Write:   cmdMSet,
	Effects: command.AsVerbatim,
}

func cmdMSet(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	if len(args)%2 == 0 {
		return resp.WrongArity("mset")
	}
	setPairs(t, args[1:])
	w.OK()
	return nil
}

var declMSetNX = command.Command{
	Command: spec.Command{
		Name: "MSETNX", Syntax: "key value [key value ...]",
		Group: spec.String, Keys: keyValuePairs(spec.OW | spec.Insert), Flags: spec.DenyOOM,
		Tips:  []string{"request_policy:multi_shard", "response_policy:agg_min"},
		Since: "1.0.1", Cost: "O(N) with N the number of keys",
		Summary: "Stores strings under several keys at once, if none of the keys exists.",
	},
	Write:   cmdMSetNX,
	Effects: command.AsVerbatim,
}

func cmdMSetNX(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	if len(args)%2 == 0 {
		return resp.WrongArity("msetnx")
	}
	for i := 1; i < len(args); i += 2 {
		if t.Exists(args[i]) {
			w.Int(0)
			return nil
		}
	}
	setPairs(t, args[1:])
	w.Int(1)
	return nil
}

var declSetNX = command.Command{
	Command: spec.Command{
		Name: "SETNX", Syntax: "key value",
		Group: spec.String, Keys: spec.OneKey(spec.OW | spec.Insert), Flags: spec.DenyOOM | spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Stores a string under a key, if the key does not exist.", Deprecated: "2.6.12; `SET` with the `NX` argument",
	},
	Write:   cmdSetNX,
	Effects: command.AsVerbatim,
}

func cmdSetNX(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	fresh := !t.Exists(args[1])
	if fresh {
		setString(t, args[1], args[2])
	}
	command.WriteBool(w, fresh)
	return nil
}

var declSetRange = command.Command{
	Command: spec.Command{
		Name: "SETRANGE", Syntax: "key offset value",
		Group: spec.String, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM,
		Since: "2.2.0", Cost: "O(N) with N the length of the value, and of the zeros that fill a gap before it",
		Summary: "Overwrites a part of a string, starting at an offset.",
	},
	Write:   cmdSetRange,
	Grows:   setRangeGrowth,
	Expands: setRangeGrowth,
	Effects: command.AsVerbatim,
}

func setRangeGrowth(v *keyspace.View, args command.Args) int64 {
	offset, err := command.ParseInt(args[2])
	if err != nil || offset < 0 || offset > keyspace.MaxString {
		return 0 // the command will fail
	}
	return growsTo(v, args[1], offset)
}

// growsTo bounds the memory added by extending a string to size bytes.
func growsTo(v *keyspace.View, key []byte, size int64) int64 {
	old := int64(0)
	if e, ok := v.Peek(key); ok {
		text, _ := e.Text()
		old = int64(text.Len())
	}
	if size <= old {
		return 0
	}
	return command.StringCost(size - old)
}

func cmdSetRange(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	offset, err := command.ParseInt(args[2])
	if err != nil {
		return err
	}
	if offset < 0 {
		return errOffsetRange
	}
	old, _, err := t.String(args[1])
	if err != nil {
		return err
	}
	n := old.Len()
	if len(args[3]) > 0 { // an empty value does not extend the string
		if n, err = t.WriteString(args[1], int(offset), args[3]); err != nil {
			return err
		}
		t.Notify(keyspace.Strings, "setrange", args[1])
	}
	w.Int(int64(n))
	return nil
}

var declStrLen = command.Command{
	Command: spec.Command{
		Name: "STRLEN", Syntax: "key",
		Group: spec.String, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "2.2.0", Cost: "O(1)",
		Summary: "Returns the length of a string.",
	},
	Read: cmdStrLen,
}

func cmdStrLen(v *keyspace.View, args command.Args, w *resp.Writer) error {
	text, _, err := v.String(args[1])
	if err != nil {
		return err
	}
	w.Int(int64(text.Len()))
	return nil
}

var declSubStr = command.Command{
	Command: spec.Command{
		Name: "SUBSTR", Syntax: "key start end",
		Group: spec.String, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "1.0.0", Cost: "O(N) with N the length of the returned string", Deprecated: "2.0.0; `GETRANGE`",
		Summary: "Returns a part of a string. It is the old name of GETRANGE.",
	},
	Read:    cmdGetRange,
	Selects: selectedBytes,
}

// keyValuePairs is the key specification of MSET.
func keyValuePairs(f spec.KeyFlags) []spec.KeySpec {
	return []spec.KeySpec{{Flags: f, Index: 1, Last: -1, Step: 2}}
}

// get writes the string at key, or null, and reports whether the key exists.
func get(v *keyspace.View, key []byte, w *resp.Writer) (found bool, err error) {
	text, found, err := v.String(key)
	switch {
	case err != nil:
	case found:
		text.Bulk(w)
	default:
		w.Null()
	}
	return found, err
}

// getInWrite is like get but also charges for the reply, as write commands must.
func getInWrite(t *keyspace.Txn, key []byte, w *resp.Writer) (found bool, err error) {
	if e, ok := t.Peek(key); ok {
		text, _ := e.Text()
		command.SpendOnReply(&t.View, text.Len())
		if !command.ReserveReply(&t.View, text.Len()) {
			return false, resp.ErrWorkingMemory
		}
	}
	return get(&t.View, key, w)
}

func setPairs(t *keyspace.Txn, pairs command.Args) {
	for i := 0; i < len(pairs); i += 2 {
		setString(t, pairs[i], pairs[i+1])
	}
}

// setString stores a string without expiry.
func setString(t *keyspace.Txn, key, value []byte) {
	t.SetString(key, value, 0)
	t.NotifyOverwrite(key)
	t.Notify(keyspace.Strings, "set", key)
}

// selectedBytes implements Command.Selects for a command of the form "key [start end]".
func selectedBytes(_ *command.Command, _ *keyspace.View, e keyspace.Entry, args command.Args) int {
	if text, ok := e.Text(); ok && len(args) >= 4 {
		return command.RangeLen(args[2], args[3], text.Len()) / command.StringBytesPerMember
	}
	return math.MaxInt
}
