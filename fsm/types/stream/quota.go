package stream

import (
	"cmp"
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Bounds on the bytes of a read's reply. They hold for RESP2 and RESP3, so the protocol does not affect which entries are
// delivered.
const (
	arrayHeaderBytes = len("*1234567890\r\n")
	claimInfoBytes   = 2 * len(":1234567890123456789\r\n") // the idle time and the delivery count
	minEntryBytes    = len("*2\r\n$3\r\n1-1\r\n*0\r\n")
)

// quota is what MAXCOUNT and MAXSIZE still allow the reply of one call. A nil quota allows everything.
type quota struct {
	entries, bytes int64
	header         int  // bytes that are due with the next entry, because it is the first of its stream
	taken          bool // the reply has an entry
	closed         bool // the reply gets no more entries
}

// newQuota returns the whole quota of a call.
func (o *readOptions) newQuota() *quota {
	if !o.capped() {
		return nil
	}
	return &quota{entries: cmp.Or(o.maxCount, math.MaxInt64), bytes: cmp.Or(o.maxSize, math.MaxInt64) - int64(arrayHeaderBytes)}
}

// clone returns a copy for a dry run.
func (q *quota) clone() *quota {
	if q == nil {
		return nil
	}
	c := *q
	return &c
}

func (q *quota) isClosed() bool { return q != nil && q.closed }

// beginStream must precede the entries of each stream.
func (q *quota) beginStream(key []byte) {
	if q != nil {
		q.header = len("*2\r\n") + bulkBytes(len(key)) + arrayHeaderBytes
	}
}

// take reports whether e fits into the reply as its next entry, and if so deducts e from the quota. The first entry
// always fits. For a deleted entry, e has no fields.
func (q *quota) take(e Entry, claims bool) bool {
	if q == nil {
		return true
	}
	if q.closed {
		return false
	}
	q.bytes -= int64(q.header + entryBytes(e) + command.BoolInt(claims)*claimInfoBytes)
	if q.closed = q.bytes < 0 && q.taken; q.closed {
		return false
	}
	q.entries, q.header, q.taken = q.entries-1, 0, true
	q.closed = q.entries == 0 || q.bytes <= 0
	return true
}

// takeRange is take for the n entries of s that begin at from. It returns how many of them fit.
func (o *readOptions) takeRange(v *keyspace.View, s *Stream, from ID, n int) (fit int) {
	if o.quota == nil || n == 0 {
		return n
	}
	if o.quota.closed {
		return 0
	}
	s.Ascend(from, func(e Entry) bool {
		v.Spend(entrySteps(e))
		fit += command.BoolInt(o.quota.take(e, o.claims))
		return fit < n && !o.quota.closed
	})
	return fit
}

// takeHistory is takeRange for a consumer's pending entries.
func (o *readOptions) takeHistory(v *keyspace.View, s *Stream, a historyRead, n int) (fit int) {
	if o.quota == nil || n == 0 {
		return n
	}
	from, _ := a.after.Next()
	a.g.AscendOf(a.c, from, func(p Pending) bool {
		e, _ := s.Get(p.ID)
		e.ID = p.ID
		v.Spend(command.RankSteps + entrySteps(e))
		fit += command.BoolInt(o.quota.take(e, false))
		return fit < n && !o.quota.closed
	})
	return fit
}

// entryBytes returns the size of an entry in a reply.
func entryBytes(e Entry) int {
	var id [48]byte
	n := len("*2\r\n") + bulkBytes(len(e.ID.Append(id[:0])))
	if e.Len() == 0 {
		return n + len("*-1\r\n")
	}
	e.Each(func(field, value []byte) { n += bulkBytes(len(field)) + bulkBytes(len(value)) })
	return n + headerBytes(2*e.Len())
}

func bulkBytes(n int) int { return headerBytes(n) + n + len("\r\n") }

// headerBytes returns the size of the line that announces n bytes or elements.
func headerBytes(n int) int {
	size := len("$0\r\n")
	for ; n > 9; n /= 10 {
		size++
	}
	return size
}
