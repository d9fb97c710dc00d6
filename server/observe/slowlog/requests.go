package slowlog

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// Request is a slow batch of data commands: one command, or the part of a pipeline that ran
// together.
type Request struct {
	At       time.Time // when the request finished
	Took     time.Duration
	Stages   Stages
	Args     []string // one of the commands, truncated and redacted like an Entry's
	Commands int      // data commands in the batch
	Addr     string   // client address
	Name     string   // client name
	Index    uint64   // the log entry that completed a write, or 0
	// Followers is set for a write on the leader.
	Followers []api.FollowerAck
}

// Requests keeps the perWindow slowest requests of each of the last maxWindows windows that had any,
// so that neither an old outlier nor a flood of barely slow requests hides the others.
const (
	windowLength = time.Minute
	maxWindows   = 8
	perWindow    = 16
)

// Requests keeps the slowest recent requests. The zero value is ready to use, and it is safe for
// concurrent use.
type Requests struct {
	// Until windowEnd (in Unix nanoseconds), a request must be slower than floor. These let Admits
	// run without the lock when every request exceeds the threshold.
	floor, windowEnd atomic.Int64

	mu      sync.Mutex
	windows [][]Request // guarded by mu; oldest first; each is sorted, slowest first
}

// Admits reports whether Add would keep a request that finished at the given time.
func (r *Requests) Admits(at time.Time, took time.Duration) bool {
	return int64(took) >= r.floor.Load() || r.startsWindow(at)
}

// startsWindow reports whether at is after the current window, or the clock was set back.
func (r *Requests) startsWindow(at time.Time) bool {
	left := time.Duration(r.windowEnd.Load() - at.UnixNano())
	return left <= 0 || left > 2*windowLength
}

// Add records q with a truncated, redacted copy of args, unless the current window is full of
// slower requests.
func (r *Requests) Add(q Request, args [][]byte) {
	q.Args, q.Followers = truncate(HideSecrets(args)), slices.Clone(q.Followers)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.windows) == 0 || r.startsWindow(q.At) {
		if len(r.windows) == maxWindows {
			r.windows = slices.Delete(r.windows, 0, 1)
		}
		r.windows = append(r.windows, nil)
		r.windowEnd.Store(q.At.Add(windowLength).UnixNano())
		r.floor.Store(0)
	}
	w := &r.windows[len(r.windows)-1]
	i, _ := slices.BinarySearchFunc(*w, q, slowestFirst)
	if *w = slices.Insert(*w, i, q); len(*w) >= perWindow {
		*w = slices.Delete(*w, perWindow, len(*w))
		r.floor.Store(int64((*w)[perWindow-1].Took) + 1)
	}
}

func slowestFirst(a, b Request) int { return cmp.Compare(b.Took, a.Took) }

// Slowest returns the requests, slowest first. The caller must not modify their slices.
func (r *Requests) Slowest() []Request {
	r.mu.Lock()
	all := slices.Concat(r.windows...)
	r.mu.Unlock()
	slices.SortStableFunc(all, slowestFirst)
	return all
}

// Reset removes all requests.
func (r *Requests) Reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.windows = nil
	r.floor.Store(0)
}
