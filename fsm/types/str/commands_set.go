package str

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declGetEx = command.Command{
	Command: spec.Command{
		Name: "GETEX", Syntax: "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]",
		ReturnsValue: true,
		Group:        spec.String, Flags: spec.Fast,
		Keys:  withNotes(spec.OneKey(spec.RW|spec.Access|spec.Update), "RW and UPDATE because it changes the TTL"),
		Since: "6.2.0", Cost: "O(1)",
		Summary: "Returns the string stored under a key and sets or removes the key's expiry.",
	},
	Write:   cmdGetEx,
	Effects: command.AsDeadline,
	Use:     keyspace.MovesDeadline,
}

func cmdGetEx(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := parseSetOptions(args[2:], ofGetEx)
	if err != nil {
		return err
	}
	found, err := getInWrite(t, args[1], w)
	if !found || err != nil {
		return err
	}
	switch {
	case o.expiry.Given():
		// Validate the time only now: a missing key replies null even if the time is invalid.
		at, err := o.expiry.Deadline(t, "getex")
		if err != nil {
			return err
		}
		command.SetExpiry(t, args[1], at)
	case o.persist:
		command.Persist(t, args[1])
	}
	return nil
}

var declMSetEx = command.Command{
	Command: spec.Command{
		Name: "MSETEX", Syntax: "numkeys key value [key value ...] [NX | XX] " + command.SetExpiryOptions,
		Group: spec.String, Flags: spec.DenyOOM,
		Keys:  []spec.KeySpec{{Flags: spec.OW | spec.Update, Index: 1, KeyCount: true, FirstKey: 1, Step: 2}},
		Tips:  []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
		Since: "8.4.0", Cost: "O(N) with N the number of keys",
		Summary: "Stores strings under several keys with one expiry, optionally only if none or all of the keys exist.",
	},
	From:    feature.Redis88,
	Write:   cmdMSetEx,
	Effects: command.AsValues,
}

func cmdMSetEx(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	n, err := command.ParseIntMin(args[1], 1, errMSetExNumKeys)
	switch {
	case err != nil || n > math.MaxInt32:
		return errMSetExNumKeys
	case n > int64(len(args)-2)/2:
		return errMSetExPairCount
	}
	pairs := args[2 : 2+2*n]
	o, err := parseSetOptions(args[2+2*n:], ofMSetEx)
	if err != nil {
		return err
	}
	var expireAt keyspace.Deadline
	if o.expiry.Given() {
		if expireAt, err = o.expiry.Deadline(t, "msetex"); err != nil {
			return err
		}
	}
	for i := 0; i < len(pairs) && (o.nx || o.xx); i += 2 {
		if t.Exists(pairs[i]) != o.xx {
			w.Int(0)
			return nil
		}
	}
	for ; len(pairs) > 0; pairs = pairs[2:] {
		if o.keepTTL {
			expireAt = command.ExpiryOf(t, pairs[0])
		}
		t.SetString(pairs[0], pairs[1], expireAt)
		notifySet(t, pairs[0], expireAt, o.expiry.Given())
	}
	w.Int(1)
	return nil
}

var declPSetEx = command.Command{
	Command: spec.Command{
		Name: "PSETEX", Syntax: "key milliseconds value",
		Overwrites: always,
		Group:      spec.String, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM,
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Stores a string under a key, with a time to live in milliseconds.", Deprecated: "2.6.12; `SET` with the `PX` argument",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return setEx(t, args, command.ExpiryArg{Text: args[2], Unit: 1, Relative: true}, w)
	},
	Effects: asSet(3),
	Use:     keyspace.MovesDeadline,
}

var declSet = command.Command{
	Command: spec.Command{
		Name: "SET", Syntax: "key value [NX | XX | " + comparisons + "] [GET] " + command.SetExpiryOptions,
		Overwrites: isUnconditionalSet,
		Group:      spec.String, Flags: spec.DenyOOM,
		Keys: withNotes(spec.OneKey(spec.RW|spec.Access|spec.Update|spec.VariableFlags),
			"RW and ACCESS due to the optional `GET` argument"),
		CallFlags: setKeyFlags,
		Since:     "1.0.0", Cost: "O(1)",
		Summary: "Stores a string under a key, replacing any old value.",
	},
	Write:   cmdSet,
	Effects: asSet(2),
	Use:     keyspace.MovesDeadline,
}

// setKeyFlags returns the key flags of a SET call, which returns the old value only with GET, and
// reads it only with GET or a comparison.
func setKeyFlags(args [][]byte) spec.KeyFlags {
	flags := spec.OW | spec.Update
	for i := 3; i < len(args); i++ {
		if command.Is(args[i], "GET") {
			return spec.RW | spec.Access | spec.Update
		}
		if comparisonOf(args[i]) != noComparison {
			flags = spec.RW | spec.Update
		}
	}
	return flags
}

func cmdSet(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := parseSetOptions(args[3:], ofSet)
	if err != nil {
		return err
	}
	compares := o.compare.kind != noComparison
	if compares && t.ClusterVersion < feature.Redis88 {
		return resp.ErrSyntax
	}
	var expireAt keyspace.Deadline
	if o.expiry.Given() {
		if expireAt, err = o.expiry.Deadline(t, "set"); err != nil {
			return err
		}
	}
	if o.get {
		if _, err := getInWrite(t, args[1], w); err != nil {
			return err
		}
	}
	if compares {
		if holds, err := o.compare.holdsAt(t, args[1]); !holds || err != nil {
			if !o.get {
				w.Null()
			}
			return err
		}
	}
	if o.nx || o.xx || o.keepTTL {
		old, found := t.Get(args[1])
		if o.nx && found || o.xx && !found {
			if !o.get {
				w.Null()
			}
			return nil
		}
		if o.keepTTL && found {
			expireAt = old.ExpireAt()
		}
	}
	t.SetString(args[1], args[2], expireAt)
	notifySet(t, args[1], expireAt, o.expiry.Given())
	if !o.get {
		w.OK()
	}
	return nil
}

var declSetEx = command.Command{
	Command: spec.Command{
		Name: "SETEX", Syntax: "key seconds value",
		Overwrites: always,
		Group:      spec.String, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Stores a string under a key, with a time to live in seconds.", Deprecated: "2.6.12; `SET` with the `EX` argument",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return setEx(t, args, command.ExpiryArg{Text: args[2], Unit: 1000, Relative: true}, w)
	},
	Effects: asSet(3),
	Use:     keyspace.MovesDeadline,
}

func always([][]byte) bool { return true }

// isUnconditionalSet reports whether args is one of the common forms of SET that always write.
func isUnconditionalSet(args [][]byte) bool {
	return len(args) == 3 || len(args) == 5 && (command.Is(args[3], "EX") || command.Is(args[3], "PX"))
}

// setEx implements SETEX and PSETEX.
func setEx(t *keyspace.Txn, args command.Args, expiry command.ExpiryArg, w *resp.Writer) error {
	at, err := expiry.Deadline(t, string(args[0]))
	if err != nil {
		return err
	}
	t.SetString(args[1], args[3], at)
	notifySet(t, args[1], at, true)
	w.OK()
	return nil
}

// notifySet publishes the events for a stored string. timed reports whether the call gave a
// deadline, which may already have passed.
func notifySet(t *keyspace.Txn, key []byte, at keyspace.Deadline, timed bool) {
	t.NotifyOverwrite(key)
	t.Notify(keyspace.Strings, "set", key)
	if !timed {
		return
	}
	t.Notify(keyspace.Generic, "expire", key)
	if t.ByLog(at) <= t.Logged() {
		t.Notify(keyspace.Expiries, "expired", key)
	}
}

// withNotes attaches notes to the first key spec.
func withNotes(keys []spec.KeySpec, notes string) []spec.KeySpec {
	keys[0].Notes = notes
	return keys
}

// optionSet selects the options that parseSetOptions accepts.
type optionSet uint8

const (
	ofSet optionSet = iota
	ofMSetEx
	ofGetEx
)

// setOptions are the options of SET, MSETEX and GETEX.
type setOptions struct {
	nx, xx, get, keepTTL, persist bool
	expiry                        command.ExpiryArg
	compare                       comparison
}

// parseSetOptions parses the options of SET, MSETEX or GETEX. Conflicting options are a syntax
// error; for a repeated option the last value wins.
func parseSetOptions(args command.Args, of optionSet) (o setOptions, err error) {
	set := of != ofGetEx
	for i := 0; i < len(args); i++ {
		arg := args[i]
		switch {
		case set && command.Is(arg, "NX") && !o.xx && o.compare.kind == noComparison:
			o.nx = true
		case set && command.Is(arg, "XX") && !o.nx && o.compare.kind == noComparison:
			o.xx = true
		case of == ofSet && command.Is(arg, "GET"):
			o.get = true
		case set && command.Is(arg, "KEEPTTL") && !o.expiry.Given():
			o.keepTTL = true
		case !set && command.Is(arg, "PERSIST") && !o.expiry.Given():
			o.persist = true
		case i+1 < len(args) && !o.keepTTL && !o.persist && o.expiry.Read(arg, args[i+1]):
			i++
		case i+1 < len(args) && of == ofSet && !o.nx && !o.xx && o.compare.read(arg, args[i+1]):
			i++
		default:
			return o, resp.ErrSyntax
		}
	}
	return o, nil
}
