package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// Query selects the changes that a feed reader receives. An empty filter list matches everything.
type Query struct {
	After    *Cursor // nil starts at the current index
	Prefixes [][]byte
	Types    []string // as returned by TYPE
	DBs      []int
	// Permissions returns the user's current permissions, or an error if the user may not read the
	// feed.
	Permissions func() (Permissions, error)
}

// Permissions describes what a feed reader may see.
type Permissions struct {
	Key func(key []byte) bool
	// Command reports whether the user may read every key in a command, including its source keys.
	Command   func(args [][]byte) bool
	Functions bool
	Indexes   bool // the user may read all keys, and thus the definitions of search indexes
}

// Change is a feed event. It is valid only during the call to Sink.Change.
type Change struct {
	Cursor      Cursor
	Time        int64 // Unix milliseconds
	DB          int
	Keys        [][]byte // only the keys that the user may read
	Type, Cause string
	More        bool     // more changes follow in the same atomic step, such as a transaction
	Command     [][]byte // nil if it names a key that the user may not read
}

// Handover is the feed event for slots that leave or enter the group.
type Handover = backlog.Handover

// Sink receives a feed's events.
type Sink interface {
	Change(c *Change) error
	// Handover is called regardless of filters and permissions.
	Handover(c Cursor, h Handover) error
	// Progress reports that all matching changes up to c have been sent. It is never called in the
	// middle of an atomic step. idle means that c has not advanced since the previous event.
	Progress(c Cursor, idle bool) error
	// Flush is called before the feed blocks.
	Flush() error
	// Interrupt makes a blocked write fail soon. It is called from another goroutine.
	Interrupt()
}

// GoneError reports that the changes a reader needs have left the backlog.
type GoneError struct {
	Oldest Cursor // the earliest cursor that is still valid
}

func (e *GoneError) Error() string {
	return fmt.Sprintf("this node no longer has the changes up to log index %d", e.Oldest.index)
}

// Feed is one reader's stream of changes.
type Feed struct {
	Query
	x      *Exports
	tailer *tailer
	last   Cursor // cursor of the last event sent

	inStep   bool // the last change read from the backlog did not end its atomic step
	stepOpen bool // the reader was sent a change with More set and awaits the end of the step
	perms    Permissions
	change   Change // reused between events
	args     [][]byte
}

// OpenFeed returns a Feed, which the caller must close. It first waits until this node has every
// change that another node could have delivered.
func (x *Exports) OpenFeed(ctx context.Context, q Query) (*Feed, error) {
	changes := x.machine.Backlog()
	if changes == nil {
		return nil, ErrBacklogDisabled
	}
	if _, err := x.barrier(ctx); err != nil {
		return nil, err
	}
	if _, err := q.Permissions(); err != nil {
		return nil, err
	}
	f := &Feed{Query: q, x: x, tailer: x.newTailer()}
	applied := x.machine.Applied().Index
	if f.last = x.cursor(applied); q.After != nil {
		if err := q.After.validate(x.machine.ClusterID(), applied); err != nil {
			return nil, err
		}
		f.last = *q.After
	}
	var err error
	if f.tailer.Reader, err = changes.Open(f.last.entry(), f.tailer.options()); err != nil {
		return nil, x.translateGone(err)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.counts.Readers >= MaxReaders {
		f.tailer.Close()
		return nil, ErrTooManyReaders
	}
	x.counts.Readers++
	return f, nil
}

// cursor returns the cursor just after the log entry at index.
func (x *Exports) cursor(index uint64) Cursor {
	return Cursor{cluster: shortID(x.machine.ClusterID()), index: index}
}

func (x *Exports) translateGone(err error) error {
	var gone *backlog.GoneError
	if !errors.As(err, &gone) {
		return err
	}
	x.count(&x.counts.Gone, 1)
	return &GoneError{x.cursor(gone.Oldest.Index - 1)}
}

// Close releases the reader's slot.
func (f *Feed) Close() {
	f.tailer.Close()
	f.x.count(&f.x.counts.Readers, -1)
}

// Run sends changes to a Sink until an error occurs, and returns that error. It calls check from
// another goroutine on every heartbeat.
func (f *Feed) Run(ctx context.Context, to Sink, check func() error) error {
	return f.x.translateGone(f.tailer.supervise(ctx, check, to.Interrupt, func(ctx context.Context) (err error) {
		if f.last.form == 0 { // give the reader a cursor even if nothing changes
			f.last = f.x.cursor(f.last.index)
			err = to.Progress(f.last, false)
		}
		for confirmed := false; err == nil; {
			if err = f.catchUp(ctx, to, confirmed); err != nil {
				break
			}
			select {
			case <-f.tailer.woken:
				confirmed = false
			case <-f.tailer.confirmed:
				confirmed = true
			case <-ctx.Done():
				err = context.Cause(ctx)
			}
		}
		return err
	}))
}

// catchUp sends all changes in the backlog. If confirmed is set, a barrier has just succeeded and a
// progress event follows.
func (f *Feed) catchUp(ctx context.Context, to Sink, confirmed bool) error {
	var sent int64
	defer func() { f.x.count(&f.x.counts.Changes, sent) }()
	for entry := uint64(0); ctx.Err() == nil; {
		c, err := f.tailer.next()
		if err == nil && (c == nil || c.Cursor.Index != entry) { // permissions must be at least as new as the entry
			f.perms, err = f.Permissions()
		}
		if err != nil {
			return err
		}
		if c == nil {
			return f.idle(to, confirmed)
		}
		entry = c.Cursor.Index
		emitted, err := f.emit(c, to)
		if err != nil {
			return err
		}
		if emitted {
			sent++
		}
	}
	return context.Cause(ctx)
}

func (f *Feed) idle(to Sink, confirmed bool) error {
	f.change, f.args = Change{}, nil // do not pin a large change
	if seen := f.tailer.Seen(); confirmed && seen >= f.last.index {
		at := f.x.cursor(seen)
		idle := at == f.last
		f.last = at
		if err := to.Progress(at, idle); err != nil {
			return err
		}
	}
	return to.Flush()
}

// emit sends c if it matches the query and the user may see it.
func (f *Feed) emit(c *backlog.Change, to Sink) (sent bool, err error) {
	f.inStep = (f.inStep || c.Begins) && !c.Ends
	if f.last.covers(c.Cursor) {
		f.stepOpen = f.inStep
		return false, nil
	}
	sent = c.IsHandover() || f.filter(c)
	if !sent && (!f.stepOpen || f.inStep) {
		return false, nil
	}
	f.last = f.x.cursor(c.Cursor.Index)
	f.last.place, f.last.form = c.Cursor.Place, backlog.Form
	if f.stepOpen = f.inStep; !sent {
		return false, to.Progress(f.last, false) // marks the end of the step
	}
	if c.IsHandover() {
		return false, to.Handover(f.last, c.Handover())
	}
	f.change.Cursor = f.last
	return true, to.Change(&f.change)
}

// filter builds f.change from c and reports whether the reader should get it.
func (f *Feed) filter(c *backlog.Change) bool {
	keys := f.change.Keys[:0]
	for _, key := range c.Keys {
		if f.perms.Key(key) {
			keys = append(keys, key)
		}
	}
	whole := len(keys) == len(c.Keys)
	keys = slices.CompactFunc(keys, bytes.Equal) // MOVE lists the same key for both databases
	f.change = Change{Time: c.Time, DB: c.DB, Keys: keys, Type: "none", Cause: c.Cause.String(), More: f.inStep}
	if len(c.Keys) > 0 {
		if !f.matches(keys, c.Affected.With(c.Type)) {
			return false
		}
		f.change.Type = f.x.machine.Types().Storage().Name(keyspace.Type(c.Type))
	}
	f.args = c.Args(f.args[:0])
	switch {
	case string(f.args[0]) == "FUNCTION" && (!f.perms.Functions || len(f.Prefixes)+len(f.Types)+len(f.DBs) > 0):
		return false
	case len(c.Keys) == 0 && spec.IsSearchName(f.args[0]) && (!f.perms.Indexes || len(f.Prefixes)+len(f.Types)+len(f.DBs) > 0):
		return false
	case len(c.Keys) > 0 && len(f.DBs) > 0 && !slices.Contains(f.DBs, c.DB) && !slices.Contains(f.DBs, destination(f.args)):
		return false
	case whole && f.perms.Command(f.args):
		f.change.Command = f.args
	}
	return true
}

// destination returns the target database of MOVE or COPY, or -1.
func destination(args [][]byte) int {
	var db []byte
	switch string(args[0]) {
	case "MOVE":
		db = args[2]
	case "COPY":
		for i := 3; i+1 < len(args); i++ {
			if spec.Upper(args[i]) == "DB" {
				db = args[i+1]
			}
		}
	}
	if n, ok := decimal.ParseInt(db); ok {
		return int(n)
	}
	return -1
}

// matches reports whether a change to keys passes the type and prefix filters. A reader of one type
// also gets the change that replaces a value of that type with another.
func (f *Feed) matches(keys [][]byte, affected backlog.Types) bool {
	isAffected := func(name string) bool {
		id, ok := f.x.machine.Types().Storage().Named(name)
		return ok && affected.Contains(backlog.Type(id))
	}
	if len(f.Types) > 0 && !slices.ContainsFunc(f.Types, isAffected) {
		return false
	}
	return slices.ContainsFunc(keys, func(key []byte) bool {
		return len(f.Prefixes) == 0 || slices.ContainsFunc(f.Prefixes, func(p []byte) bool { return bytes.HasPrefix(key, p) })
	})
}
