package generic

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declExpire = command.Command{
	Command: spec.Command{
		Name: "EXPIRE", Syntax: "key seconds [NX | XX | GT | LT]",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Sets a key's time to live in seconds.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return expire(t, args, command.ExpiryArg{Unit: 1000, Relative: true}, w)
	},
	Effects: command.AsDeadline,
	Use:     keyspace.MovesDeadline,
}

var declExpireAt = command.Command{
	Command: spec.Command{
		Name: "EXPIREAT", Syntax: "key unix-time-seconds [NX | XX | GT | LT]",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "1.2.0", Cost: "O(1)",
		Summary: "Sets the Unix time in seconds at which a key expires.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return expire(t, args, command.ExpiryArg{Unit: 1000}, w)
	},
	Effects: command.AsDeadline,
	Use:     keyspace.MovesDeadline,
}

var declExpireTime = command.Command{
	Command: spec.Command{
		Name: "EXPIRETIME", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "7.0.0", Cost: "O(1)",
		Summary: "Returns the Unix time in seconds at which a key expires.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		w.Int(ttlReply(v, args[1], func(d keyspace.Deadline) int64 { return seconds(v.ByWall(d)) }))
		return nil
	},
}

var declPersist = command.Command{
	Command: spec.Command{
		Name: "PERSIST", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "2.2.0", Cost: "O(1)",
		Summary: "Removes a key's expiry.",
	},
	Write:   cmdPersist,
	Effects: command.AsDeadline,
	Use:     keyspace.MovesDeadline,
}

func cmdPersist(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	command.WriteBool(w, command.Persist(t, args[1]))
	return nil
}

var declPExpire = command.Command{
	Command: spec.Command{
		Name: "PEXPIRE", Syntax: "key milliseconds [NX | XX | GT | LT]",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Sets a key's time to live in milliseconds.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return expire(t, args, command.ExpiryArg{Unit: 1, Relative: true}, w)
	},
	Effects: command.AsDeadline,
	Use:     keyspace.MovesDeadline,
}

var declPExpireAt = command.Command{
	Command: spec.Command{
		Name: "PEXPIREAT", Syntax: "key unix-time-milliseconds [NX | XX | GT | LT]",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Sets the Unix time in milliseconds at which a key expires.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return expire(t, args, command.ExpiryArg{Unit: 1}, w)
	},
	Effects: command.AsDeadline,
	Use:     keyspace.MovesDeadline,
}

var declPExpireTime = command.Command{
	Command: spec.Command{
		Name: "PEXPIRETIME", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "7.0.0", Cost: "O(1)",
		Summary: "Returns the Unix time in milliseconds at which a key expires.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		w.Int(ttlReply(v, args[1], v.ByWall))
		return nil
	},
}

var declPTTL = command.Command{
	Command: spec.Command{
		Name: "PTTL", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Tips:  []string{"nondeterministic_output"},
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Returns a key's remaining time to live in milliseconds.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		w.Int(ttlReply(v, args[1], func(d keyspace.Deadline) int64 { return max(0, v.ByLog(d)-v.Now()) }))
		return nil
	},
}

var declTTL = command.Command{
	Command: spec.Command{
		Name: "TTL", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Tips:  []string{"nondeterministic_output"},
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns a key's remaining time to live in seconds.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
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
func expire(t *keyspace.Txn, args command.Args, expiry command.ExpiryArg, w *resp.Writer) error {
	cond, err := command.ParseExpireCondition(args[3:])
	if err != nil {
		return err
	}
	n, err := command.ParseInt(args[2])
	if err != nil {
		return err
	}
	// Negative times are valid: they are in the past, so the key is deleted.
	if n > math.MaxInt64/expiry.Unit || n < math.MinInt64/expiry.Unit {
		return resp.InvalidExpire(string(args[0]))
	}
	n *= expiry.Unit
	d, at := keyspace.Deadline(0), n // log time; a value <= 0 is in the past on any clock
	switch {
	case expiry.Relative && command.TTLOverflows(t, n):
		return resp.InvalidExpire(string(args[0]))
	case expiry.Relative:
		at += t.Now()
		d = keyspace.Deadline(at)
	case n > 0:
		d = command.WallDeadline(t, n)
		at = t.ByLog(d)
	}
	e, ok := t.Get(args[1])
	if !ok || !cond.Allows(t.ByLog(e.ExpireAt()), at) {
		w.Int(0)
		return nil
	}
	if at <= t.Logged() {
		command.Remove(t, args[1])
	} else {
		command.SetExpiry(t, args[1], d)
	}
	w.Int(1)
	return nil
}
