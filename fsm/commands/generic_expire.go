package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declExpire = Command{
	Command: spec.Command{
		Name: "EXPIRE", Syntax: "key seconds [NX | XX | GT | LT]",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Sets a key's time to live in seconds.",
	},
	Write: func(t *keyspace.Txn, args Args, w *resp.Writer) error {
		return expire(t, args, expiryArg{unit: 1000, relative: true}, w)
	},
	Effects: asDeadline,
}

var declExpireAt = Command{
	Command: spec.Command{
		Name: "EXPIREAT", Syntax: "key unix-time-seconds [NX | XX | GT | LT]",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "1.2.0", Cost: "O(1)",
		Summary: "Sets the Unix time in seconds at which a key expires.",
	},
	Write: func(t *keyspace.Txn, args Args, w *resp.Writer) error {
		return expire(t, args, expiryArg{unit: 1000}, w)
	},
	Effects: asDeadline,
}

var declExpireTime = Command{
	Command: spec.Command{
		Name: "EXPIRETIME", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "7.0.0", Cost: "O(1)",
		Summary: "Returns the Unix time in seconds at which a key expires.",
	},
	Read: func(v *keyspace.View, args Args, w *resp.Writer) error {
		w.Int(ttlReply(v, args[1], func(d keyspace.Deadline) int64 { return seconds(v.ByWall(d)) }))
		return nil
	},
}

var declPersist = Command{
	Command: spec.Command{
		Name: "PERSIST", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "2.2.0", Cost: "O(1)",
		Summary: "Removes a key's expiry.",
	},
	Write:   cmdPersist,
	Effects: asDeadline,
}

func cmdPersist(t *keyspace.Txn, args Args, w *resp.Writer) error {
	writeBool(w, persist(t, args[1]))
	return nil
}

// persist removes a key's expiry and reports whether it had one.
func persist(t *keyspace.Txn, key []byte) bool {
	if expiryOf(t, key) == 0 {
		return false
	}
	t.SetExpiry(key, 0)
	t.Notify(keyspace.Generic, "persist", key)
	return true
}

// setExpiry sets the deadline of an existing key. A deadline in the past deletes the key.
func setExpiry(t *keyspace.Txn, key []byte, d keyspace.Deadline) {
	t.SetExpiry(key, d)
	if t.ByLog(d) <= t.Logged() {
		t.Notify(keyspace.Generic, "del", key)
	} else {
		t.Notify(keyspace.Generic, "expire", key)
	}
}

var declPExpire = Command{
	Command: spec.Command{
		Name: "PEXPIRE", Syntax: "key milliseconds [NX | XX | GT | LT]",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Sets a key's time to live in milliseconds.",
	},
	Write: func(t *keyspace.Txn, args Args, w *resp.Writer) error {
		return expire(t, args, expiryArg{unit: 1, relative: true}, w)
	},
	Effects: asDeadline,
}

var declPExpireAt = Command{
	Command: spec.Command{
		Name: "PEXPIREAT", Syntax: "key unix-time-milliseconds [NX | XX | GT | LT]",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Sets the Unix time in milliseconds at which a key expires.",
	},
	Write: func(t *keyspace.Txn, args Args, w *resp.Writer) error {
		return expire(t, args, expiryArg{unit: 1}, w)
	},
	Effects: asDeadline,
}

var declPExpireTime = Command{
	Command: spec.Command{
		Name: "PEXPIRETIME", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "7.0.0", Cost: "O(1)",
		Summary: "Returns the Unix time in milliseconds at which a key expires.",
	},
	Read: func(v *keyspace.View, args Args, w *resp.Writer) error {
		w.Int(ttlReply(v, args[1], v.ByWall))
		return nil
	},
}

var declPTTL = Command{
	Command: spec.Command{
		Name: "PTTL", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Tips:  []string{"nondeterministic_output"},
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Returns a key's remaining time to live in milliseconds.",
	},
	Read: func(v *keyspace.View, args Args, w *resp.Writer) error {
		w.Int(ttlReply(v, args[1], func(d keyspace.Deadline) int64 { return max(0, v.ByLog(d)-v.Now()) }))
		return nil
	},
}

var declTTL = Command{
	Command: spec.Command{
		Name: "TTL", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Tips:  []string{"nondeterministic_output"},
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns a key's remaining time to live in seconds.",
	},
	Read: func(v *keyspace.View, args Args, w *resp.Writer) error {
		w.Int(ttlReply(v, args[1], func(d keyspace.Deadline) int64 { return seconds(max(0, v.ByLog(d)-v.Now())) }))
		return nil
	},
}

// seconds converts a non-negative number of milliseconds to the nearest second.
func seconds(ms int64) int64 { return int64((uint64(ms) + 500) / 1000) }

// ttlReply returns -2 for a missing key, -1 for a key without expiry, and convert(deadline)
// otherwise.
func ttlReply(v *keyspace.View, key []byte, convert func(keyspace.Deadline) int64) int64 {
	e, ok := v.Get(key)
	switch {
	case !ok:
		return -2
	case e.ExpireAt() == 0:
		return -1
	}
	return convert(e.ExpireAt())
}

// expire implements EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT.
func expire(t *keyspace.Txn, args Args, expiry expiryArg, w *resp.Writer) error {
	cond, err := parseExpireCondition(args[3:])
	if err != nil {
		return err
	}
	n, err := parseInt(args[2])
	if err != nil {
		return err
	}
	// Negative times are valid: they are in the past, so the key is deleted.
	if n > math.MaxInt64/expiry.unit || n < math.MinInt64/expiry.unit {
		return resp.InvalidExpire(string(args[0]))
	}
	n *= expiry.unit
	d, at := keyspace.Deadline(0), n // log time; a value <= 0 is in the past on any clock
	switch {
	case expiry.relative && ttlOverflows(t, n):
		return resp.InvalidExpire(string(args[0]))
	case expiry.relative:
		at += t.Now()
		d = keyspace.Deadline(at)
	case n > 0:
		d = wallDeadline(t, n)
		at = t.ByLog(d)
	}
	e, ok := t.Get(args[1])
	if !ok || !cond.allows(t.ByLog(e.ExpireAt()), at) {
		w.Int(0)
		return nil
	}
	if at <= t.Logged() {
		remove(t, args[1])
	} else {
		setExpiry(t, args[1], d)
	}
	w.Int(1)
	return nil
}

type expireCondition struct{ nx, xx, gt, lt bool }

func parseExpireCondition(args Args) (c expireCondition, err error) {
	for _, arg := range args {
		switch {
		case is(arg, "NX"):
			c.nx = true
		case is(arg, "XX"):
			c.xx = true
		case is(arg, "GT"):
			c.gt = true
		case is(arg, "LT"):
			c.lt = true
		default:
			return c, resp.Error("ERR Unsupported option " + string(cutNUL(arg)))
		}
	}
	switch {
	case c.nx && (c.xx || c.gt || c.lt):
		return c, resp.ErrExpireNX
	case c.gt && c.lt:
		return c, resp.ErrExpireGTLT
	}
	return c, nil
}

// allows reports whether the expiry may change from old to next. An old value of 0 means no expiry
// and compares as infinity.
func (c expireCondition) allows(old, next int64) bool {
	switch {
	case c.nx && old != 0,
		c.xx && old == 0,
		c.gt && (old == 0 || next <= old),
		c.lt && old != 0 && next >= old:
		return false
	}
	return true
}
