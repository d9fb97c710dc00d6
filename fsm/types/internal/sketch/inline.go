package sketch

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/paged"
)

// Inline implements keyspace.Inlinable, for a type that sets Storage.Inlines. The buffer is the array followed by the
// header, and the tag is the array's length.
func (v *Value[H]) Inline() (data []byte, tag int, ok bool) {
	n := v.Data.Len()
	return v.Head.Append(v.Data.AppendTo(make([]byte, 0, v.Size()), 0, n)), n, true
}

// OpenInline implements keyspace.Inlinable.
func (v *Value[H]) OpenInline(data []byte, tag, _ int) {
	v.Head, _ = v.Head.Parse(data[tag:])
	v.Data = paged.Over(slices.Clip(data[:tag]))
}
