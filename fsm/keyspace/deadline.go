package keyspace

import "math"

// Deadline is a key's expiry time in Unix milliseconds, or 0 for none. A positive value is in log
// time, the monotonic clock carried by Raft log entries, so a relative TTL is immune to clock
// changes. A negative value is the negation of an absolute wall-clock time given by the client.
type Deadline int64

// ByWall returns the deadline for a wall-clock time, which must be positive.
func ByWall(ms int64) Deadline { return Deadline(-ms) }

// byLog converts d to log time, given the wall-clock offset. It returns 0 for no deadline.
func (d Deadline) byLog(offset int64) int64 {
	if d >= 0 {
		return int64(d)
	}
	return max(1, addClamped(-int64(d), -offset)) // 0 would mean no deadline
}

// byWall converts d to wall-clock time.
func (d Deadline) byWall(offset int64) int64 {
	if d < 0 {
		return -int64(d)
	}
	return addClamped(int64(d), offset)
}

// addClamped returns ms+by, saturating at math.MaxInt64.
func addClamped(ms, by int64) int64 {
	if by > 0 && ms > math.MaxInt64-by {
		return math.MaxInt64
	}
	return ms + by
}

// Wall returns the View's wall-clock time in Unix milliseconds. Clients send and receive times on
// this clock.
func (v *View) Wall() int64 { return v.at.Now + v.space.wallOffset }

// ByLog converts d to log time. It returns 0 for no deadline.
func (v *View) ByLog(d Deadline) int64 { return d.byLog(v.space.wallOffset) }

// ByWall converts d to wall-clock time.
func (v *View) ByWall(d Deadline) int64 { return d.byWall(v.space.wallOffset) }
