package commands

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// A handler reserves memory on View.Memory if the amount depends on the data rather than on the
// arguments. A Write handler also reserves its reply, because it cannot fail once it has written. A
// refusal makes View.Exhausted report true, and the command fails whatever the handler returns.
//
// The amounts decide whether a logged command runs, so changing one requires a new cluster version.

// Sizes in bytes, as on a 64-bit machine.
const (
	wordBytes  = 8
	sliceBytes = 24
	pickBytes  = 16 // a member of a sample without repeats

	bulkOverhead = 8  // the framing of a reply element
	numberReply  = 24 // a score or stream ID in a reply
)

// reserveReply reserves n bytes of a write's reply. The reply to a script counts as the script's memory.
func reserveReply(v *keyspace.View, n int) bool { return v.Scripted || v.Memory.ReserveReply(n) }

// reserveFields reserves a reply with the values of the named fields.
func reserveFields(v *keyspace.View, h keyspace.HashView, names Args) error {
	steps := v.Steps
	for i := 0; i < len(names) && !v.Memory.Exceeded(); i++ {
		f, _ := h.Get(names[i])
		reserveReply(v, len(f.Value)+bulkOverhead)
	}
	v.Steps = steps // the handler charges for its own lookups
	return memoryError(v)
}

// memoryError returns an error if the command has been refused memory.
func memoryError(v *keyspace.View) error {
	if v.Memory.Exceeded() {
		return resp.ErrWorkingMemory
	}
	return nil
}

// appendReserved appends an item of the given size to a list that only this function extends. It
// drops the item if the memory is refused.
func appendReserved[T any](v *keyspace.View, list []T, item T, size int) []T {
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
