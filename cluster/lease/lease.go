// Package lease limits for how long a write that has left its node can still take effect.
//
// A sender that is cut off must answer UNKNOWN within a bound, but cannot recall what it has sent. So every write travels
// with a deadline, no leader logs a write after its deadline, and the sender answers UNKNOWN only when the last deadline that
// it has granted has passed. See DESIGN.md.
//
// The package compares no clocks of different nodes. It assumes only that their rates differ by less than a tenth. It knows
// nothing about connections or the log.
package lease

import (
	"context"
	"math"
	"sync/atomic"
	"time"
)

// A Time is a reading of one process's monotonic clock. Its origin is arbitrary.
type Time int64

// Never is before all readings.
const Never Time = math.MinInt64 / 2

var origin = time.Now()

// Now reads this process's clock.
func Now() Time { return Time(time.Since(origin)) }

// Add returns t+d.
func (t Time) Add(d time.Duration) Time { return t + Time(d) }

// Until returns how long it is until t, a time on this process's clock.
func Until(t Time) time.Duration { return time.Duration(t - Now()) }

// State says what may happen to the writes under a Lease.
type State uint8

const (
	// Valid writes may be logged.
	Valid State = iota
	// Lapsed writes must wait, because their sender may or may not have given up.
	Lapsed
	// Expired writes must be refused.
	Expired
)

// A Lease is the receiver's record of the deadline until which a sender waits for its writes. A nil Lease is always
// valid, and stands for a client of this node. A Lease is safe for concurrent use.
type Lease struct {
	id       uint64
	parent   *Lease       // if not nil, it supplies the deadline until Seal
	deadline atomic.Int64 // a Time
	sealed   atomic.Bool
}

var lastID atomic.Uint64

// New returns a Lease that is lapsed until Extend is called.
func New() *Lease {
	l := &Lease{id: lastID.Add(1)}
	l.deadline.Store(int64(Never))
	return l
}

// Child returns a Lease that is extended and sealed with l, but can also be sealed alone. It returns nil if l is nil.
func (l *Lease) Child() *Lease {
	if l == nil {
		return nil
	}
	child := New()
	child.parent = l
	return child
}

// ID returns a number that is unique in this process. It is 0 only for a nil Lease.
func (l *Lease) ID() uint64 {
	if l == nil {
		return 0
	}
	return l.id
}

// Extend records a deadline from Grantor.Grant, unless a later one is known. Calls of Extend and Seal must be serialized, and
// Extend must not follow Seal.
func (l *Lease) Extend(deadline Time) {
	if int64(deadline) > l.deadline.Load() {
		l.deadline.Store(int64(deadline))
	}
}

// Seal makes the current deadline final. It does nothing if l is nil.
func (l *Lease) Seal() {
	if l != nil {
		deadline, _ := l.read()
		l.deadline.Store(int64(deadline))
		l.sealed.Store(true)
	}
}

// State returns the state at now, which the caller has just read.
func (l *Lease) State(now Time) State {
	switch deadline, final := l.read(); {
	case now < deadline:
		return Valid
	case final:
		return Expired
	}
	return Lapsed
}

func (l *Lease) read() (deadline Time, final bool) {
	if l == nil {
		return math.MaxInt64, false
	}
	if l.parent != nil {
		// Read the parent before l.sealed, so that an extension of the parent after l.Seal is never returned.
		if deadline, final = l.parent.read(); !l.sealed.Load() {
			return deadline, final
		}
	}
	final = l.sealed.Load()
	return Time(l.deadline.Load()), final
}

type contextKey struct{}

// NewContext returns a context whose writes are under l.
func NewContext(ctx context.Context, l *Lease) context.Context {
	return context.WithValue(ctx, contextKey{}, l)
}

// FromContext returns the Lease from NewContext, or nil.
func FromContext(ctx context.Context) *Lease {
	l, _ := ctx.Value(contextKey{}).(*Lease)
	return l
}
