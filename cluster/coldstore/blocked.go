package coldstore

import (
	"container/list"
	"sync"
	"time"
)

// maxBlocked caps the calls in flight. Each may block a thread, and the runtime ends a process that has 10,000 threads.
const maxBlocked = 1024

// BlockedFor ignores a call until it has taken this long. A write may have to sync megabytes or to free a large file,
// which takes seconds on a slow disk that works.
const readGrace, writeGrace = 0, 5 * time.Second

// call is a file system call that clients may be waiting for.
type call struct {
	start time.Time
	grace time.Duration
}

// blocked holds the calls in flight, oldest first. It is global because files outlive their Store in snapshots, and a
// process runs one node.
var blocked struct {
	mu    sync.Mutex
	calls list.List // guarded by mu
}

// callEnded is signaled when a call leaves blocked.calls.
var callEnded = sync.NewCond(&blocked.mu)

// BlockedFor returns how long the oldest read or write of a cold file has been waiting for the disk, or 0 if none is.
func BlockedFor() time.Duration {
	blocked.mu.Lock()
	defer blocked.mu.Unlock()
	for e := blocked.calls.Front(); e != nil; e = e.Next() {
		c := e.Value.(call)
		if age := time.Since(c.start); age >= c.grace {
			return age
		}
	}
	return 0
}

// beginBlocked waits until fewer than maxBlocked calls are in flight, and adds one. Calls must not nest.
func beginBlocked(grace time.Duration) *list.Element {
	blocked.mu.Lock()
	defer blocked.mu.Unlock()
	for blocked.calls.Len() >= maxBlocked {
		callEnded.Wait()
	}
	return blocked.calls.PushBack(call{time.Now(), grace})
}

func endBlocked(e *list.Element) {
	blocked.mu.Lock()
	defer blocked.mu.Unlock()
	blocked.calls.Remove(e)
	callEnded.Signal()
}
