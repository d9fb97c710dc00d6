package poison

import (
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/uring"
)

// writeTimeout is how long one write of the crash file may take before callers stop waiting for it.
const writeTimeout = time.Second

// A recorder writes the latest record in the background, so that a stalled crash file does not stall Apply. It is safe
// for concurrent use.
type recorder struct {
	// write stores a record. Errors are ignored: a failed write only loses the diagnosis of a later crash, and the log
	// store reports failing disks.
	write func(record) error

	mu         sync.Mutex
	pending    *record       // guarded by mu; nil if no record waits for its write
	writeStart time.Time     // guarded by mu; when the write in flight began
	drained    chan struct{} // guarded by mu; nil unless drain runs, which closes it
}

// set replaces the pending record. It never blocks.
func (r *recorder) set(rec record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = &rec
	if r.drained == nil {
		r.drained, r.writeStart = make(chan struct{}), time.Now()
		go r.drain()
	}
}

// flush waits until the latest record is written, or the write in flight is older than writeTimeout. A hung file
// therefore delays only the first caller.
func (r *recorder) flush() {
	for { // the latest record may wait behind an earlier write, and gets a timeout of its own
		r.mu.Lock()
		drained, left := r.drained, time.Until(r.writeStart.Add(writeTimeout))
		r.mu.Unlock()
		if drained == nil || left <= 0 {
			return
		}
		select {
		case <-drained:
			return
		case <-time.After(left):
		}
	}
}

func (r *recorder) drain() {
	for rec := r.next(); rec != nil; rec = r.next() {
		uring.Isolate(func() { _ = r.write(*rec) })
	}
}

// next takes the pending record. If it returns nil, drain must return.
func (r *recorder) next() *record {
	r.mu.Lock()
	defer r.mu.Unlock()
	rec := r.pending
	if r.pending, r.writeStart = nil, time.Now(); rec == nil {
		close(r.drained)
		r.drained = nil
	}
	return rec
}
