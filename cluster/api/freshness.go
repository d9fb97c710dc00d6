package api

import "time"

// Level is the consistency level of a read.
type Level struct {
	Kind LevelKind
	// Bound is the maximum staleness of a Bounded read.
	Bound time.Duration
}

// LevelKind is a Level without its bound.
type LevelKind uint8

const (
	// Linearizable reads see every write acknowledged before they arrived.
	Linearizable LevelKind = iota
	// Bounded reads contact the leader only if the last read barrier is older than the bound.
	Bounded
	// Unbounded reads use the local state and never wait for a peer. This level is called "local"
	// in commands and replies.
	Unbounded
)

func (k LevelKind) String() string {
	return [...]string{Linearizable: "linearizable", Bounded: "bounded", Unbounded: "local"}[k]
}

// Reading describes how a read was served.
type Reading struct {
	Kind LevelKind
	// Age is an upper bound on the staleness of the state, or negative if unknown.
	Age time.Duration
}

// Milliseconds returns Age rounded up to milliseconds, or -1 if it is unknown.
func (r Reading) Milliseconds() int64 {
	if r.Age < 0 {
		return -1
	}
	return (r.Age + time.Millisecond - 1).Milliseconds()
}

// Freshness bounds the staleness of a node's state.
type Freshness struct {
	// Age is the time since the start of the latest successful read barrier, or negative if there
	// was none. Every write acknowledged before that start is applied locally.
	Age time.Duration
	// Then is the leader's clock reading at the latest read barrier, and Now is an estimate of the
	// leader's clock at present. Both are Unix milliseconds.
	Then, Now int64
}
