package api

import "time"

// Freshness says how old a node's state is at most.
type Freshness struct {
	// Age is how long ago the newest read barrier began that has succeeded: all that was
	// acknowledged before is applied here. It is negative if there was none.
	Age time.Duration
	// Then is the leader's clock at that barrier, and Now an estimate of it, in Unix milliseconds.
	Then, Now int64
}
