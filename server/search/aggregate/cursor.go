package aggregate

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"hash/crc32"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

// Limits of a node's cursors.
const (
	maxCursors     = 128 // of one user on one index
	maxAllCursors  = 4096
	maxCursorBytes = 512 << 20
	maxIdle        = 5 * time.Minute

	defaultCount = 1000
)

const (
	errTooManyCursors resp.Error = "Too many cursors allocated for index: the INDEX_CURSOR_LIMIT is 128"
	errCursorsFull    resp.Error = "OOM the open cursors of this node hold too many rows: read or delete them"
	errCursorTooLarge resp.Error = "OOM this node has no memory to keep the rows of the cursor: load fewer fields, or narrow the query"
)

// CursorOptions holds the arguments of WITHCURSOR.
type CursorOptions struct {
	count int
	idle  time.Duration
}

func parseCursorOptions(w *schema.Words) *CursorOptions {
	o := &CursorOptions{defaultCount, maxIdle}
	for {
		switch {
		case w.Accept("COUNT"):
			o.count = w.Int("COUNT", 1, math.MaxInt)
		case w.Accept("MAXIDLE"):
			o.idle = time.Duration(min(w.Int("MAXIDLE", 1, math.MaxInt), int(maxIdle.Milliseconds()))) * time.Millisecond
		default:
			return o
		}
	}
}

// A CursorID is a hash of the node's name, followed by random bits. It is below 2^53, so JavaScript and Lua keep it exact.
type CursorID int64

const (
	randomBits = 32
	nodeBits   = 21
)

func firstID(node string) CursorID {
	return CursorID(crc32.ChecksumIEEE([]byte(node))%(1<<nodeBits)) << randomBits
}

// MayBeAt reports whether the named node may have issued id.
func (id CursorID) MayBeAt(node string) bool { return id>>randomBits<<randomBits == firstID(node) }

// An Owner identifies who may use a cursor, and for what.
type Owner struct {
	User     string
	Revision uint64 // of the definition, against which each use is authorized
}

// Cursors holds the unread rows of a node's cursors, so a cursor shows the data as of its FT.AGGREGATE. It is safe for
// concurrent use, and the zero value is empty.
type Cursors struct {
	// Room, if set, returns the memory that is free apart from the cursors. They outlive their requests, so they
	// leave a part of it to writes: half, or a quarter if there is only one.
	Room func() int64

	mu    sync.Mutex
	byID  map[CursorID]*cursor
	bytes atomic.Int64 // changed under mu
}

type cursor struct {
	Result
	CursorOptions
	owner  Owner
	expiry *time.Timer
}

// A Page is one reply of a cursor.
type Page struct {
	Result
	Next CursorID // 0 after the last row
}

// Write writes the reply.
func (p *Page) Write(w *resp.Writer) {
	w.Array(2)
	p.Result.Write(w)
	w.Int(int64(p.Next))
}

// Open returns the first rows of a result, and keeps any others in a new cursor. As in Redis, only a page that is not
// full ends a cursor, so the last one may be empty.
func (t *Cursors) Open(node string, owner Owner, r *Result, o *CursorOptions) (*Page, error) {
	if len(r.rows) < o.count {
		return &Page{Result: *r}, nil
	} else if len(r.rows) == o.count {
		r.bytes = 0
	}
	room := int64(math.MaxInt64)
	if t.Room != nil {
		room = t.Room()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch bytes := int64(r.bytes); {
	case len(t.byID) == maxAllCursors || t.count(owner) == maxCursors:
		return nil, errTooManyCursors
	case bytes > min(maxCursorBytes, max(room-room/4, 0)):
		return nil, errCursorTooLarge
	case bytes > 0 && t.Bytes() > 0 && t.Bytes()+bytes > min(maxCursorBytes, room/2):
		return nil, errCursorsFull
	case t.byID == nil:
		t.byID = make(map[CursorID]*cursor)
	}
	var id CursorID
	for id == 0 || t.byID[id] != nil {
		var random [randomBits / 8]byte
		rand.Read(random[:])
		id = firstID(node) | CursorID(binary.BigEndian.Uint32(random[:]))
	}
	c := &cursor{*r, *o, owner, time.AfterFunc(o.idle, func() { t.Delete(id, owner) })}
	t.byID[id] = c
	t.bytes.Add(int64(r.bytes))
	return t.next(id, c, 0), nil
}

// Read returns the next rows of a cursor, or nil if owner has no such cursor. A count of 0 keeps the previous one.
func (t *Cursors) Read(id CursorID, owner Owner, count int) *Page {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.byID[id]
	if c == nil || c.owner != owner {
		return nil
	}
	c.expiry.Reset(c.idle)
	return t.next(id, c, count)
}

// Delete deletes a cursor, and reports whether owner had it.
func (t *Cursors) Delete(id CursorID, owner Owner) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.byID[id]
	if c == nil || c.owner != owner {
		return false
	}
	t.remove(id, c)
	return true
}

// Bytes returns the memory of all cursors.
func (t *Cursors) Bytes() int64 { return t.bytes.Load() }

// Clear deletes all cursors.
func (t *Cursors) Clear() { t.DeleteFunc(func(Owner) bool { return true }) }

// DeleteFunc deletes the cursors whose owners satisfy del.
func (t *Cursors) DeleteFunc(del func(Owner) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, c := range t.byID {
		if del(c.owner) {
			t.remove(id, c)
		}
	}
}

// CursorStats counts one user's cursors. Those of other users would reveal their activity.
type CursorStats struct{ all, onIndex int }

// Stats returns the cursor_stats of FT.INFO for owner.
func (t *Cursors) Stats(owner Owner) CursorStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := CursorStats{onIndex: t.count(owner)}
	for _, c := range t.byID {
		if c.owner.User == owner.User {
			s.all++
		}
	}
	return s
}

// Write writes s as Redis does. A cursor holds finished rows, so it is always idle.
func (s CursorStats) Write(w *resp.Writer) {
	w.Map(4)
	w.Simple("global_idle")
	w.Int(int64(s.all))
	w.Simple("global_total")
	w.Int(int64(s.all))
	w.Simple("index_capacity")
	w.Int(maxCursors)
	w.Simple("index_total")
	w.Int(int64(s.onIndex))
}

func (t *Cursors) count(owner Owner) (n int) {
	for _, c := range t.byID {
		if c.owner == owner {
			n++
		}
	}
	return n
}

func (t *Cursors) next(id CursorID, c *cursor, count int) *Page {
	c.count = cmp.Or(count, c.count)
	page, n := &Page{c.Result, id}, min(c.count, len(c.rows))
	if page.rows, c.rows = c.rows[:n], c.rows[n:]; len(c.rows) == 0 {
		t.bytes.Add(-int64(c.bytes))
		c.rows, c.total, c.bytes = nil, 0, 0
	}
	if n < c.count {
		t.remove(id, c)
		page.Next = 0
	}
	return page
}

func (t *Cursors) remove(id CursorID, c *cursor) {
	c.expiry.Stop()
	t.bytes.Add(-int64(c.bytes))
	delete(t.byID, id)
}
