package api

import "time"

// SlowEntry reports log entries that take more than a second to apply on this node. While one runs,
// the node serves no data.
type SlowEntry struct {
	Index   uint64        // log index of the slow entry being applied; 0 if there is none
	Running time.Duration // how long it has been running
	Total   int64         // slow entries since the process started, including a running one
}
