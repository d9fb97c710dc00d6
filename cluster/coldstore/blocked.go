package coldstore

import (
	"container/list"
	"sync"
	"time"
)

// maxReads caps the reads in flight. Each may block a thread, and the runtime ends a process that has 10,000 threads.
const maxReads = 1024

// blocked holds the start time of each read that is waiting for the disk, oldest first. It is global because files
// outlive their Store in snapshots, and a process runs one node.
var blocked struct {
	mu    sync.Mutex
	reads list.List // guarded by mu
}

// readEnded is signaled when a read leaves blocked.reads.
var readEnded = sync.NewCond(&blocked.mu)

// BlockedFor returns how long the oldest read of a cold value has been waiting for the disk, or 0 if none is.
func BlockedFor() time.Duration {
	blocked.mu.Lock()
	defer blocked.mu.Unlock()
	if oldest := blocked.reads.Front(); oldest != nil {
		return time.Since(oldest.Value.(time.Time))
	}
	return 0
}

// beginBlocked waits until fewer than maxReads are in flight, and adds one. Calls must not nest.
func beginBlocked() *list.Element {
	blocked.mu.Lock()
	defer blocked.mu.Unlock()
	for blocked.reads.Len() >= maxReads {
		readEnded.Wait()
	}
	return blocked.reads.PushBack(time.Now())
}

func endBlocked(read *list.Element) {
	blocked.mu.Lock()
	defer blocked.mu.Unlock()
	blocked.reads.Remove(read)
	readEnded.Signal()
}
