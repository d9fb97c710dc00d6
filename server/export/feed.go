package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// Query says which changes a reader wants. An empty list lets all pass.
type Query struct {
	After    *Cursor // nil: now
	Prefixes [][]byte
	Types    []string // as TYPE names them
	DBs      []int
	// Rights returns what the reader's user may see now, or an error if that is nothing.
	Rights func() (Rights, error)
}

// Rights say what a user may read.
type Rights struct {
	Key func(key []byte) bool
	// Command says whether that holds for all keys that a command names, also those that it only reads.
	Command   func(args [][]byte) bool
	Functions bool
}

// Change is one for a reader. It is valid during the call that gets it.
type Change struct {
	Cursor      Cursor
	Time        int64 // Unix milliseconds
	DB          int
	Keys        [][]byte // those that the user may read
	Type, Cause string
	More        bool     // further changes happened in the same step
	Command     [][]byte // nil if it has a key that the user may not read
}

// Sink takes what a reader gets.
type Sink interface {
	Change(c *Change) error
	// Progress says that the reader has had all that it wants up to a cursor. It never comes within
	// a step. idle means that the cursor is the same as before.
	Progress(c Cursor, idle bool) error
	// Flush is called before the feed waits.
	Flush() error
	// Cut ends a write that waits, soon. Another goroutine calls it.
	Cut()
}

// GoneError says that this node no longer has changes that a reader needs.
type GoneError struct {
	Oldest Cursor // the earliest from which it can go on
}

func (e *GoneError) Error() string {
	return fmt.Sprintf("this node no longer has the changes up to log index %d", e.Oldest.index)
}

// Feed is the changes for one reader.
type Feed struct {
	Query
	x    *Exports
	from *follower
	last Cursor // of the last thing that the reader got

	within bool // the last change of the journal is followed by more of its step
	owes   bool // the reader was told of more, and the step has not ended yet
	rights Rights
	change Change // for its memory
	words  [][]byte
}

// OpenFeed returns a Feed, which must be closed. It waits until this node has every change that
// another one may have told of.
func (x *Exports) OpenFeed(ctx context.Context, q Query) (*Feed, error) {
	j := x.machine.Journal()
	if j == nil {
		return nil, ErrOff
	}
	if _, err := x.barrier(ctx); err != nil {
		return nil, err
	}
	if _, err := q.Rights(); err != nil {
		return nil, err
	}
	f := &Feed{Query: q, x: x, from: x.newFollower()}
	applied := x.machine.Applied().Index
	if f.last = x.cursor(applied); q.After != nil {
		if err := q.After.fits(x.machine.ClusterID(), applied); err != nil {
			return nil, err
		}
		f.last = *q.After
	}
	var err error
	if f.from.Reader, err = j.Open(f.last.entry(), f.from.options()); err != nil {
		return nil, x.explain(err)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.counts.Readers >= MostReaders {
		f.from.Close()
		return nil, ErrReaders
	}
	x.counts.Readers++
	return f, nil
}

// cursor returns the one after an entry.
func (x *Exports) cursor(index uint64) Cursor {
	return Cursor{cluster: shortID(x.machine.ClusterID()), index: index}
}

func (x *Exports) explain(err error) error {
	var gone *backlog.GoneError
	if !errors.As(err, &gone) {
		return err
	}
	x.count(&x.counts.Gone, 1)
	return &GoneError{x.cursor(gone.Oldest.Index - 1)}
}

// Close frees the reader's place.
func (f *Feed) Close() {
	f.from.Close()
	f.x.count(&f.x.counts.Readers, -1)
}

// Run hands changes to a Sink until something ends that, and returns the reason. check is called
// once a beat, from another goroutine.
func (f *Feed) Run(ctx context.Context, to Sink, check func() error) error {
	return f.x.explain(f.from.watched(ctx, check, to.Cut, func(ctx context.Context) (err error) {
		if f.last.form == 0 { // so even a reader that gets no change has a cursor
			f.last = f.x.cursor(f.last.index)
			err = to.Progress(f.last, false)
		}
		for sure := false; err == nil; {
			if err = f.catchUp(ctx, to, sure); err != nil {
				break
			}
			select {
			case <-f.from.woken:
				sure = false
			case <-f.from.sure:
				sure = true
			case <-ctx.Done():
				err = context.Cause(ctx)
			}
		}
		return err
	}))
}

// catchUp hands over all changes that the journal has. If the node has just made sure that it is up
// to date, a mark follows them.
func (f *Feed) catchUp(ctx context.Context, to Sink, sure bool) error {
	var shown int64
	defer func() { f.x.count(&f.x.counts.Changes, shown) }()
	for entry := uint64(0); ctx.Err() == nil; {
		c, err := f.from.next()
		if err == nil && (c == nil || c.Cursor.Index != entry) { // the rights are at least as new as the entry
			f.rights, err = f.Rights()
		}
		if err != nil {
			return err
		}
		if c == nil {
			return f.rest(to, sure)
		}
		entry = c.Cursor.Index
		did, err := f.take(c, to)
		if err != nil {
			return err
		}
		if did {
			shown++
		}
	}
	return context.Cause(ctx)
}

func (f *Feed) rest(to Sink, sure bool) error {
	f.change, f.words = Change{}, nil // they may point into a large change
	if seen := f.from.Seen(); sure && seen >= f.last.index {
		at := f.x.cursor(seen)
		idle := at == f.last
		f.last = at
		if err := to.Progress(at, idle); err != nil {
			return err
		}
	}
	return to.Flush()
}

// take hands over a change, if the reader wants it and may see it.
func (f *Feed) take(c *backlog.Change, to Sink) (shown bool, err error) {
	f.within = (f.within || c.Begins) && !c.Ends
	if f.last.covers(c.Cursor) {
		f.owes = f.within
		return false, nil
	}
	shown = f.show(c)
	if !shown && (!f.owes || f.within) {
		return false, nil
	}
	f.last = f.x.cursor(c.Cursor.Index)
	f.last.place, f.last.form = c.Cursor.Place, backlog.Form
	if f.owes = f.within; !shown {
		return false, to.Progress(f.last, false) // the end of the step
	}
	f.change.Cursor = f.last
	return true, to.Change(&f.change)
}

// show makes f.change of a change. It returns false if the reader does not get it.
func (f *Feed) show(c *backlog.Change) bool {
	keys := f.change.Keys[:0]
	for _, key := range c.Keys {
		if f.rights.Key(key) {
			keys = append(keys, key)
		}
	}
	whole := len(keys) == len(c.Keys)
	keys = slices.CompactFunc(keys, bytes.Equal) // MOVE changes one name in two databases
	f.change = Change{Time: c.Time, DB: c.DB, Keys: keys, Type: c.Type.String(), Cause: c.Cause.String(), More: f.within}
	if len(c.Keys) > 0 && !f.wants(&f.change) {
		return false
	}
	f.words = c.Args(f.words[:0])
	switch {
	case string(f.words[0]) == "FUNCTION" && (!f.rights.Functions || len(f.Prefixes)+len(f.Types)+len(f.DBs) > 0):
		return false
	case len(c.Keys) > 0 && len(f.DBs) > 0 && !slices.Contains(f.DBs, c.DB) && !slices.Contains(f.DBs, destination(f.words)):
		return false
	case whole && f.rights.Command(f.words):
		f.change.Command = f.words
	}
	return true
}

// destination returns the other database that MOVE or COPY writes to, or -1.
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

// wants looks at the type and the keys of a change. One of whole databases concerns every reader.
func (q *Query) wants(c *Change) bool {
	if len(q.Types) > 0 && !slices.Contains(q.Types, c.Type) {
		return false
	}
	return slices.ContainsFunc(c.Keys, func(key []byte) bool {
		return len(q.Prefixes) == 0 || slices.ContainsFunc(q.Prefixes, func(p []byte) bool { return bytes.HasPrefix(key, p) })
	})
}
