package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const setExpiryOptions = "[EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]"

var declGetEx = Command{
	Command: spec.Command{
		Name: "GETEX", Syntax: "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]",
		Group: spec.String, Flags: spec.Fast,
		Keys:  withNotes(spec.OneKey(spec.RW|spec.Access|spec.Update), "RW and UPDATE because it changes the TTL"),
		Since: "6.2.0", Cost: "O(1)",
		Summary: "Returns the string stored under a key and sets or removes the key's expiry.",
	},
	Write:   cmdGetEx,
	Effects: asDeadline,
}

func cmdGetEx(t *keyspace.Txn, args Args, w *resp.Writer) error {
	o, err := parseSetOptions(args[2:], ofGetEx)
	if err != nil {
		return err
	}
	found, err := getInWrite(t, args[1], w)
	if !found || err != nil {
		return err
	}
	switch {
	case o.expiry.given():
		// Validate the time only now: a missing key replies null even if the time is invalid.
		at, err := o.expiry.deadline(t, "getex")
		if err != nil {
			return err
		}
		setExpiry(t, args[1], at)
	case o.persist:
		persist(t, args[1])
	}
	return nil
}

var declMSetEx = Command{
	Command: spec.Command{
		Name: "MSETEX", Syntax: "numkeys key value [key value ...] [NX | XX] " + setExpiryOptions,
		Group: spec.String, Flags: spec.DenyOOM,
		Keys:  []spec.KeySpec{{Flags: spec.OW | spec.Update, Index: 1, KeyCount: true, FirstKey: 1, Step: 2}},
		Tips:  []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
		Since: "8.4.0", Cost: "O(N) with N the number of keys",
		Summary: "Stores strings under several keys with one expiry, optionally only if none or all of the keys exist.",
	},
	From:    feature.Redis88,
	Write:   cmdMSetEx,
	Effects: asValues,
}

func cmdMSetEx(t *keyspace.Txn, args Args, w *resp.Writer) error {
	n, err := parseIntMin(args[1], 1, resp.ErrMSetExNumKeys)
	switch {
	case err != nil || n > math.MaxInt32:
		return resp.ErrMSetExNumKeys
	case n > int64(len(args)-2)/2:
		return resp.ErrMSetExPairCount
	}
	pairs := args[2 : 2+2*n]
	o, err := parseSetOptions(args[2+2*n:], ofMSetEx)
	if err != nil {
		return err
	}
	var expireAt keyspace.Deadline
	if o.expiry.given() {
		if expireAt, err = o.expiry.deadline(t, "msetex"); err != nil {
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
			expireAt = expiryOf(t, pairs[0])
		}
		t.SetString(pairs[0], pairs[1], expireAt)
		notifySet(t, pairs[0], expireAt, o.expiry.given())
	}
	w.Int(1)
	return nil
}

var declPSetEx = Command{
	Command: spec.Command{
		Name: "PSETEX", Syntax: "key milliseconds value",
		Group: spec.String, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM,
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Stores a string under a key, with a time to live in milliseconds.", Deprecated: "2.6.12; `SET` with the `PX` argument",
	},
	Write: func(t *keyspace.Txn, args Args, w *resp.Writer) error {
		return setEx(t, args, expiryArg{text: args[2], unit: 1, relative: true}, w)
	},
	Effects: asSet(3),
}

var declSet = Command{
	Command: spec.Command{
		Name: "SET", Syntax: "key value [NX | XX | " + comparisons + "] [GET] " + setExpiryOptions,
		Group: spec.String, Flags: spec.DenyOOM,
		Keys: withNotes(spec.OneKey(spec.RW|spec.Access|spec.Update|spec.VariableFlags),
			"RW and ACCESS due to the optional `GET` argument"),
		CallFlags: setKeyFlags,
		Since:     "1.0.0", Cost: "O(1)",
		Summary: "Stores a string under a key, replacing any old value.",
	},
	Write:   cmdSet,
	Effects: asSet(2),
}

// setKeyFlags returns the key flags of a SET call, which returns the old value only with GET, and
// reads it only with GET or a comparison.
func setKeyFlags(args [][]byte) spec.KeyFlags {
	flags := spec.OW | spec.Update
	for i := 3; i < len(args); i++ {
		if is(args[i], "GET") {
			return spec.RW | spec.Access | spec.Update
		}
		if comparisonOf(args[i]) != noComparison {
			flags = spec.RW | spec.Update
		}
	}
	return flags
}

func cmdSet(t *keyspace.Txn, args Args, w *resp.Writer) error {
	o, err := parseSetOptions(args[3:], ofSet)
	if err != nil {
		return err
	}
	compares := o.compare.kind != noComparison
	if compares && t.ClusterVersion < feature.Redis88 {
		return resp.ErrSyntax
	}
	var expireAt keyspace.Deadline
	if o.expiry.given() {
		if expireAt, err = o.expiry.deadline(t, "set"); err != nil {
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
	notifySet(t, args[1], expireAt, o.expiry.given())
	if !o.get {
		w.OK()
	}
	return nil
}

var declSetEx = Command{
	Command: spec.Command{
		Name: "SETEX", Syntax: "key seconds value",
		Group: spec.String, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Stores a string under a key, with a time to live in seconds.", Deprecated: "2.6.12; `SET` with the `EX` argument",
	},
	Write: func(t *keyspace.Txn, args Args, w *resp.Writer) error {
		return setEx(t, args, expiryArg{text: args[2], unit: 1000, relative: true}, w)
	},
	Effects: asSet(3),
}

// setEx implements SETEX and PSETEX.
func setEx(t *keyspace.Txn, args Args, expiry expiryArg, w *resp.Writer) error {
	at, err := expiry.deadline(t, string(args[0]))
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
	expiry                        expiryArg
	compare                       comparison
}

// parseSetOptions parses the options of SET, MSETEX or GETEX. Conflicting options are a syntax
// error; for a repeated option the last value wins.
func parseSetOptions(args Args, of optionSet) (o setOptions, err error) {
	set := of != ofGetEx
	for i := 0; i < len(args); i++ {
		arg := args[i]
		switch {
		case set && is(arg, "NX") && !o.xx && o.compare.kind == noComparison:
			o.nx = true
		case set && is(arg, "XX") && !o.nx && o.compare.kind == noComparison:
			o.xx = true
		case of == ofSet && is(arg, "GET"):
			o.get = true
		case set && is(arg, "KEEPTTL") && !o.expiry.given():
			o.keepTTL = true
		case !set && is(arg, "PERSIST") && !o.expiry.given():
			o.persist = true
		case i+1 < len(args) && !o.keepTTL && !o.persist && o.expiry.read(arg, args[i+1]):
			i++
		case i+1 < len(args) && of == ofSet && !o.nx && !o.xx && o.compare.read(arg, args[i+1]):
			i++
		default:
			return o, resp.ErrSyntax
		}
	}
	return o, nil
}

// expiryArg is an expiry time as given by a client.
type expiryArg struct {
	text     []byte
	unit     int64 // in milliseconds; 0 if no time is given
	relative bool  // a TTL rather than a Unix time
}

func (l *expiryArg) given() bool { return l.unit != 0 }

// read parses EX, PX, EXAT or PXAT with its value. It returns false for any other word, or if a
// different expiry option came earlier.
func (l *expiryArg) read(word, value []byte) bool {
	next, ok := expiryOption(word)
	if !ok || l.given() && (l.unit != next.unit || l.relative != next.relative) {
		return false
	}
	*l = next
	l.text = value
	return true
}

// deadline converts the argument to a deadline. The number must be positive, but the time may be in
// the past.
func (l *expiryArg) deadline(t *keyspace.Txn, command string) (keyspace.Deadline, error) {
	n, err := parseInt(l.text)
	if err != nil {
		return 0, err
	}
	if n <= 0 || n > math.MaxInt64/l.unit {
		return 0, resp.InvalidExpire(command)
	}
	n *= l.unit
	if !l.relative {
		return wallDeadline(t, n), nil
	}
	if ttlOverflows(t, n) {
		return 0, resp.InvalidExpire(command)
	}
	return keyspace.Deadline(t.Now() + n), nil
}

// wallDeadline returns the deadline for a positive Unix time in milliseconds.
func wallDeadline(t *keyspace.Txn, ms int64) keyspace.Deadline {
	if t.ClusterVersion < feature.WallClock {
		return keyspace.Deadline(ms)
	}
	return keyspace.ByWall(ms)
}

// ttlOverflows reports whether now plus ms overflows.
func ttlOverflows(t *keyspace.Txn, ms int64) bool { return ms > math.MaxInt64-max(t.Now(), t.Wall()) }
