package coldstore

import (
	"container/list"
	"sync"
	"time"
)

// maxBlocked caps the calls in flight. Each may block a thread, and the runtime ends a process that has 10,000 threads.
const maxBlocked = 1024

// blocked holds the start time of each file system call that clients may be waiting for, oldest first. It is global
// because files outlive their Store in snapshots, and a process runs one node.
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
	if oldest := blocked.calls.Front(); oldest != nil {
		return time.Since(oldest.Value.(time.Time))
	}
	return 0
}

// beginBlocked waits until fewer than maxBlocked calls are in flight, and adds one. Calls must not nest.
func beginBlocked() *list.Element {
	blocked.mu.Lock()
	defer blocked.mu.Unlock()
	for blocked.calls.Len() >= maxBlocked {
		callEnded.Wait()
	}
	return blocked.calls.PushBack(time.Now())
}

func endBlocked(call *list.Element) {
	blocked.mu.Lock()
	defer blocked.mu.Unlock()
	blocked.calls.Remove(call)
	callEnded.Signal()
}
