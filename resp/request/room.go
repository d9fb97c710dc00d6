package request

import (
	"sync"
	"time"
)

// Room limits the memory that the large commands of all connections use together. When it
// is used up, new ones are refused. But a command that has been arriving slowly for a long
// time is cut off first, so that no client can block the memory.
type Room struct {
	most int64
	now  func() time.Time

	mu     sync.Mutex
	used   int64              // guarded by mu
	places map[*Place]placing // guarded by mu; the connections that use memory
}

// placing is what one connection uses.
type placing struct {
	bytes int64
	since time.Time // when its command began to arrive; zero once it is complete
}

// slowAfter is how long a command may take to arrive before it can be cut off.
const slowAfter = 10 * time.Second

// NewRoom returns a Room of that many bytes. now returns the current time.
func NewRoom(most int64, now func() time.Time) *Room {
	return &Room{most: most, now: now, places: map[*Place]placing{}}
}

// Place is one connection's share of a Room. Its methods must not be called concurrently.
// A nil Place has no limit.
type Place struct {
	room *Room
	cut  func()
	gone bool // guarded by room.mu; its connection was cut off
}

// Place returns a Place that uses no memory yet. cut must close its connection. It is
// called in a new goroutine.
func (r *Room) Place(cut func()) *Place { return &Place{room: r, cut: cut} }

// Take sets how many bytes the connection needs for the command that is arriving. It
// returns false, and changes nothing, if there is no room for that many.
func (p *Place) Take(bytes int64) bool {
	if p == nil {
		return true
	}
	r := p.room
	r.mu.Lock()
	defer r.mu.Unlock()
	mine := r.places[p]
	if bytes <= 0 {
		r.used -= mine.bytes
		delete(r.places, p)
		return true
	}
	for bytes > mine.bytes && r.used-mine.bytes+bytes > r.most {
		if !r.cutSlowestLocked(p) {
			return false
		}
	}
	if p.gone {
		return false
	}
	if mine.since.IsZero() {
		mine.since = r.now()
	}
	r.used += bytes - mine.bytes
	mine.bytes = bytes
	r.places[p] = mine
	return true
}

// Keep marks the command as complete. From now on it is not cut off, because it may be
// running. Keep returns false if it was cut off already; then it must not run.
func (p *Place) Keep() bool {
	if p == nil {
		return true
	}
	r := p.room
	r.mu.Lock()
	defer r.mu.Unlock()
	if mine, takes := r.places[p]; takes {
		mine.since = time.Time{}
		r.places[p] = mine
	}
	return !p.gone
}

// cutSlowestLocked cuts off the connection whose command has arrived most slowly, but never
// p's. It returns false if none has taken long. The caller holds r.mu.
func (r *Room) cutSlowestLocked(p *Place) bool {
	var slowest *Place
	var least float64
	now := r.now()
	for q, at := range r.places {
		took := now.Sub(at.since)
		if q == p || at.since.IsZero() || took < slowAfter {
			continue
		}
		if rate := float64(at.bytes) / took.Seconds(); slowest == nil || rate < least {
			slowest, least = q, rate
		}
	}
	if slowest == nil {
		return false
	}
	r.used -= r.places[slowest].bytes
	delete(r.places, slowest)
	slowest.gone = true
	go slowest.cut()
	return true
}
