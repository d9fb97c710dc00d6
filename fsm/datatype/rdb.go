package datatype

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Restorer builds a value from the parts of a payload, which is untrusted.
type Restorer struct {
	// Add consumes the current part. It returns false if the part is invalid, for example because of a
	// duplicate member.
	Add func() bool
	// Done returns the value, or nil if it is invalid. The value is empty if all its members have expired.
	Done func() Value
}

// Estimate is the predicted cost of restoring a part of a payload. It decides whether a logged RESTORE runs,
// so changing it requires a new cluster version.
type Estimate struct {
	Steps int // to decode and insert the part
	// Min and Max bound the memory that the part adds to the keyspace, and Typical is reserved for it.
	Min, Max int64
	Typical  int
}

// MaxRecordOverhead bounds the memory that a record of any table takes beyond its data.
const MaxRecordOverhead = 128

// ItemCosts describes what it costs to restore one of the Items of an rdb.Object.
type ItemCosts struct {
	Steps       int
	MaxOverhead int64
	// Size returns the typical memory of an item of n bytes.
	Size func(n int) int
}

// RecordCosts are the costs of an item that becomes a record of a table.
var RecordCosts = ItemCosts{Steps: command.RankSteps, MaxOverhead: MaxRecordOverhead, Size: func(n int) int { return n + 16 }}

// Estimate implements Type.Estimate for a type whose parts consist of Items.
func (c ItemCosts) Estimate(_ *keyspace.View, o *rdb.Object) (e Estimate) {
	const minOverhead = 2
	for _, item := range o.Items {
		n := int64(len(item))
		e.Steps += c.Steps + len(item)/16
		e.Min += n + minOverhead
		e.Max += 2*n + n/4 + c.MaxOverhead
		e.Typical += c.Size(len(item))
	}
	return e
}

// Saving describes the snapshot that is being written to an RDB file.
type Saving struct {
	Keys *keyspace.Snapshot
	Now  int64 // log time
	// DropFieldExpiry omits the deadlines of members.
	DropFieldExpiry bool
}

// Needs is a set of RDB features that only some servers have.
type Needs uint8

// The features; see fsm/rdb/DESIGN.md.
const (
	FieldExpiry Needs = 1 << iota
	StreamRefs
	EdgeItems // the value must also be a Replayer
)

// Demanding is implemented by a Value whose RDB form may need more than Redis 7.0.
type Demanding interface {
	// Needs returns the features that the value uses at log time now.
	Needs(now int64) Needs
}

// Replayer is implemented by a Value that a replica may have to receive as commands instead of in a file.
type Replayer interface {
	// Payload returns the value's payload for t, as the input of rdb.Replay.
	Payload(t rdb.Target, s Saving) []byte
}
