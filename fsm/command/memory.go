package command

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// A handler reserves memory on View.Memory if the amount depends on the data rather than on the
// arguments, for which see Command.ParseMemory. A Write handler also reserves its reply, because it cannot
// fail once it has written. A refusal makes View.Exhausted report true, and the command fails whatever the
// handler returns.
//
// The amounts decide whether a logged command runs, so changing one requires a new cluster version.

// Sizes in bytes, as on a 64-bit machine.
const (
	WordBytes  = 8
	SliceBytes = 24
	PickBytes  = 16 // a member of a sample without repeats

	BulkOverhead = 8  // the framing of a reply element
	NumberReply  = 24 // a score or stream ID in a reply
)

// ReserveReply reserves n bytes of a write's reply. The reply to a script counts as the script's memory.
func ReserveReply(v *keyspace.View, n int) bool { return v.Scripted || v.Memory.ReserveReply(n) }

// MemoryError returns an error if the command has been refused memory.
func MemoryError(v *keyspace.View) error {
	if v.Memory.Exceeded() {
		return resp.ErrWorkingMemory
	}
	return nil
}

// AppendReserved appends an item of the given size to a list that only this function extends. It
// drops the item if the memory is refused.
func AppendReserved[T any](v *keyspace.View, list []T, item T, size int) []T {
	const short = 1024 // from here on, the capacity does not depend on the Go runtime
	if n := len(list); n == short || n > short && n == cap(list) {
		if v.Memory.Exceeded() || !v.Memory.Reserve((n+n/4)*size) {
			return list
		}
		list = append(make([]T, 0, n+n/4), list...)
		v.Memory.Release(n * size)
	}
	return append(list, item)
}

// StringCost bounds the memory used by a string of the given size, including table or chunk
// overhead.
func StringCost(size int64) int64 {
	return size + min(size, keyspace.InlineMax)/8 + size/1000
}

// SumGrowth bounds how much longer the sum of two long doubles is than their texts. Only an exponent
// or hexadecimal digits make a short text stand for a long number.
func SumGrowth(a, b []byte) int64 {
	const compact, decimals = "eExX", 24
	if len(b) > cfloat.MaxLongDoubleLen || len(a) > cfloat.MaxLongDoubleLen || bytes.ContainsAny(a, compact) || bytes.ContainsAny(b, compact) {
		return cfloat.MaxLongDoubleLen + cfloat.MaxLongDoubleLen/8
	}
	return decimals
}
