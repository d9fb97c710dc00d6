package command

import (
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// SetExpiryOptions is the syntax of the options with which SET and similar commands set a deadline.
const SetExpiryOptions = "[EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]"

// ExpiryArg is an expiry time as given by a client.
type ExpiryArg struct {
	Text     []byte
	Unit     int64 // in milliseconds; 0 if no time is given
	Relative bool  // a TTL rather than a Unix time
}

// Given reports whether the client gave a time.
func (l *ExpiryArg) Given() bool { return l.Unit != 0 }

// Read parses EX, PX, EXAT or PXAT with its value. It returns false for any other word, or if a
// different expiry option came earlier.
func (l *ExpiryArg) Read(word, value []byte) bool {
	next, ok := ExpiryOption(word)
	if !ok || l.Given() && (l.Unit != next.Unit || l.Relative != next.Relative) {
		return false
	}
	*l = next
	l.Text = value
	return true
}

// Deadline converts the argument to a deadline. The number must be positive, but the time may be in
// the past.
func (l *ExpiryArg) Deadline(t *keyspace.Txn, command string) (keyspace.Deadline, error) {
	n, err := ParseInt(l.Text)
	if err != nil {
		return 0, err
	}
	if n <= 0 || n > math.MaxInt64/l.Unit {
		return 0, resp.InvalidExpire(command)
	}
	n *= l.Unit
	if !l.Relative {
		return WallDeadline(t, n), nil
	}
	if TTLOverflows(t, n) {
		return 0, resp.InvalidExpire(command)
	}
	return keyspace.Deadline(t.Now() + n), nil
}

// WallDeadline returns the deadline for a positive Unix time in milliseconds.
func WallDeadline(t *keyspace.Txn, ms int64) keyspace.Deadline {
	if t.ClusterVersion < feature.WallClock {
		return keyspace.Deadline(ms)
	}
	return keyspace.ByWall(ms)
}

// TTLOverflows reports whether now plus ms overflows.
func TTLOverflows(t *keyspace.Txn, ms int64) bool { return ms > math.MaxInt64-max(t.Now(), t.Wall()) }

// ExpiryOption parses an EX, PX, EXAT or PXAT keyword into its time unit and whether the time is
// relative.
func ExpiryOption(option []byte) (expiry ExpiryArg, ok bool) {
	switch {
	case Is(option, "EX"):
		return ExpiryArg{Unit: 1000, Relative: true}, true
	case Is(option, "PX"):
		return ExpiryArg{Unit: 1, Relative: true}, true
	case Is(option, "EXAT"):
		return ExpiryArg{Unit: 1000}, true
	case Is(option, "PXAT"):
		return ExpiryArg{Unit: 1}, true
	}
	return expiry, false
}

// ExpiryOf returns a key's deadline, or 0 if it is persistent or missing.
func ExpiryOf(t *keyspace.Txn, key []byte) keyspace.Deadline {
	if e, ok := t.Get(key); ok {
		return e.ExpireAt()
	}
	return 0
}

// Persist removes a key's expiry and reports whether it had one.
func Persist(t *keyspace.Txn, key []byte) bool {
	if ExpiryOf(t, key) == 0 {
		return false
	}
	t.SetExpiry(key, 0)
	t.Notify(keyspace.Generic, "persist", key)
	return true
}

// SetExpiry sets the deadline of an existing key. A deadline in the past deletes the key.
func SetExpiry(t *keyspace.Txn, key []byte, d keyspace.Deadline) {
	t.SetExpiry(key, d)
	if t.ByLog(d) <= t.Logged() {
		t.Notify(keyspace.Generic, "del", key)
	} else {
		t.Notify(keyspace.Generic, "expire", key)
	}
}

// ExpireCondition holds the options of EXPIRE and HEXPIRE that compare the old deadline with the new.
type ExpireCondition struct{ NX, XX, GT, LT bool }

// ParseExpireCondition parses args, which must all be conditions.
func ParseExpireCondition(args Args) (c ExpireCondition, err error) {
	for _, arg := range args {
		switch {
		case Is(arg, "NX"):
			c.NX = true
		case Is(arg, "XX"):
			c.XX = true
		case Is(arg, "GT"):
			c.GT = true
		case Is(arg, "LT"):
			c.LT = true
		default:
			return c, resp.Error("ERR Unsupported option " + string(CutNUL(arg)))
		}
	}
	switch {
	case c.NX && (c.XX || c.GT || c.LT):
		return c, resp.ErrExpireNX
	case c.GT && c.LT:
		return c, resp.ErrExpireGTLT
	}
	return c, nil
}

// Allows reports whether the expiry may change from old to next. An old value of 0 means no expiry
// and compares as infinity.
func (c ExpireCondition) Allows(old, next int64) bool {
	switch {
	case c.NX && old != 0,
		c.XX && old == 0,
		c.GT && (old == 0 || next <= old),
		c.LT && old != 0 && next >= old:
		return false
	}
	return true
}
