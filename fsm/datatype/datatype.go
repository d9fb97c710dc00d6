// Package datatype defines what a value type must provide: a Type, which is its row in the Table, and the methods
// of Value. The rest of the state machine works through these alone. Package types has the product's table.
package datatype

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Type describes a value type, as RedisModuleTypeMethods does for a Redis module.
type Type struct {
	// Storage covers the keyspace, snapshots and slot moves.
	keyspace.Storage
	// From is the cluster version that introduced the type. Below it, its commands are unknown and RESTORE
	// rejects its payloads, so no value of the type can exist.
	From uint64
	// Commands holds the declarations of the type's commands.
	Commands []command.Command

	// Kind is the type's form in RDB payloads and files. For rdb.Module, Module is the name of the module type.
	Kind   rdb.Kind
	Module string
	// Restore starts to build a value from a payload. The decoder refills o with each successive part.
	Restore func(t *keyspace.Txn, o *rdb.Object) Restorer
	// Estimate predicts the cost of restoring one part, which has not been validated.
	Estimate func(v *keyspace.View, o *rdb.Object) Estimate
}

// Value is a value of any type but string. An Expiring value's methods omit expired members, unless they
// say otherwise.
type Value interface {
	keyspace.Collection
	command.Rewriter
	// Encoding returns the reply of OBJECT ENCODING, which must depend only on replicated state.
	Encoding(v *keyspace.View) string
	// Digest adds the value to d as DEBUG DIGEST does in Redis, starting with the number of its object type.
	Digest(v *keyspace.View, d *Digest)
	// Dump returns the reply of DUMP. It reserves its memory on v.Memory.
	Dump(v *keyspace.View) []byte
	// Save writes the value of a snapshot to an RDB file. It runs concurrently with Apply.
	Save(f *rdb.File, key rdb.Key, s Saving)
}

// Of returns the value of e. ok is false for a string.
func Of(e keyspace.Entry) (v Value, ok bool) {
	v, ok = e.Value().(Value)
	return v, ok
}

// DumpChecker is implemented by a Value that can be too large for Dump.
type DumpChecker interface {
	// CheckDump returns the error of DUMP, or nil.
	CheckDump() error
}

// Describer is implemented by a Value that adds fields to the reply of DEBUG OBJECT.
type Describer interface {
	// Describe returns the fields, each after a space.
	Describe(v *keyspace.View) string
}
