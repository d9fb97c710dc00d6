package api

import "time"

// Level says how old the state may be that a read sees.
type Level struct {
	Kind LevelKind
	// Bound is for Bounded: the read sees all that was acknowledged that long before it came.
	Bound time.Duration
}

// LevelKind is a Level without its bound.
type LevelKind uint8

const (
	// Linearizable reads see all that was acknowledged before they came.
	Linearizable LevelKind = iota
	// Bounded reads need the leader only if this node has not made sure lately.
	Bounded
	// Unbounded reads see what this node has, and never wait for another. Clients call them local.
	Unbounded
)

func (k LevelKind) String() string {
	return [...]string{Linearizable: "linearizable", Bounded: "bounded", Unbounded: "local"}[k]
}

// Reading is how a read was done.
type Reading struct {
	Kind LevelKind
	// Age is how old its state was at most; negative if the node does not know.
	Age time.Duration
}

// Milliseconds returns Age, rounded up; -1 if it is not known.
func (r Reading) Milliseconds() int64 {
	if r.Age < 0 {
		return -1
	}
	return (r.Age + time.Millisecond - 1).Milliseconds()
}

// Freshness says how old a node's state is at most.
type Freshness struct {
	// Age is how long ago the newest read barrier began that has succeeded: all that was
	// acknowledged before is applied here. It is negative if there was none.
	Age time.Duration
	// Then is the leader's clock at that barrier, and Now an estimate of it, in Unix milliseconds.
	Then, Now int64
}
