// Package sketch is what the probabilistic types share: each of their values is a small header and one paged array of
// bytes. The package implements storage, snapshots, undo and slot moves for such a value, and leaves the meaning of the
// bytes, the commands and the RDB fields to the type. See DESIGN.md.
package sketch

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
)

// MaxBytes limits the array of a value, so that its DUMP payload always fits in a RESTORE.
const MaxBytes = 500 << 20

// MaxLargeBytes replaces MaxBytes for a Loadable type, from feature.FilterSettings on.
const MaxLargeBytes = 8 << 30

// LargeLimit returns the limit of a Loadable type's array in v.
func LargeLimit(v *keyspace.View) int {
	if v.ClusterVersion >= feature.FilterSettings {
		return MaxLargeBytes
	}
	return MaxBytes
}

// Loadable is a Header whose array may exceed MaxBytes, because a command transfers it in chunks.
type Loadable interface {
	// LoadCommand returns the name of the command. It takes the header with the iterator 1, and data with 1 plus the
	// offset at which the data ends.
	LoadCommand() string
	// ChunkLen returns the length of the longest chunk that may start at an offset.
	ChunkLen(offset int) int
}

const errDumpTooLarge resp.Error = "ERR the filter is larger than 500 MiB, which RESTORE does not accept; use SCANDUMP and LOADCHUNK"

// maxHeldBytes is the length of the longest array whose payload an effect holds in memory.
const maxHeldBytes = 1 << 20

// Header holds the parameters and totals of a value. Given a valid header, the type's commands must cope with any
// bytes in the array.
type Header[H any] interface {
	// Type and Module identify the type. They are also called on the zero value.
	Type() keyspace.Type
	Module() rdb.ModuleType
	// DataLen returns the length of the array, which is at most MaxBytes, or MaxLargeBytes if it is Loadable.
	DataLen() int
	// Size returns the memory of a value without its array.
	Size() int
	// Clone returns a copy that shares no memory.
	Clone() H
	// Append appends the header's snapshot form.
	Append(b []byte) []byte
	// Parse decodes and validates the output of Append. It ignores its receiver.
	Parse(b []byte) (h H, ok bool)
	// Save writes the value's RDB fields.
	Save(w rdb.ModuleWriter, data *paged.Array)
	// Digest adds to d what the RDB form preserves of the value.
	Digest(d *datatype.Digest, data *paged.Array)
}

// Value is a value of a probabilistic type. It implements datatype.Value.
type Value[H Header[H]] struct {
	Head H
	Data paged.Array // has Head.DataLen bytes between commands
}

// New returns a value whose array holds zeros.
func New[H Header[H]](h H) *Value[H] {
	v := &Value[H]{Head: h}
	v.Data.Resize(h.DataLen())
	return v
}

// SizeOf returns the Size of a value with the given header.
func SizeOf[H Header[H]](h H) int64 { return int64(h.Size() + paged.SizeFor(h.DataLen())) }

// Type implements keyspace.Value.
func (v *Value[H]) Type() keyspace.Type { return v.Head.Type() }

// Size implements keyspace.Value. It includes the pages that are not allocated yet, so that filling them needs no
// admission.
func (v *Value[H]) Size() int { return v.Head.Size() + v.Data.Size() }

// Overhead implements keyspace.Value.
func (v *Value[H]) Overhead(int) int { return 0 }

// Len implements keyspace.Collection. A sketch has no members, so a block of its array counts as one.
func (v *Value[H]) Len() int { return 1 + v.Data.Len()/256 }

// Clone implements keyspace.Value.
func (v *Value[H]) Clone() keyspace.Value {
	return &Value[H]{Head: v.Head.Clone(), Data: v.Data.Clone()}
}

// CloneCost implements keyspace.Value.
func (v *Value[H]) CloneCost() (steps, bytes int) {
	bytes = v.Head.Size() + v.Data.CloneBytes()
	return 10 + bytes/64, bytes
}

// Track implements keyspace.Value.
func (v *Value[H]) Track(log *dict.UndoLog) {
	if log.Active() {
		head := v.Head.Clone()
		log.Charge(head.Size())
		log.OnUndo(func() { v.Head = head })
	}
	v.Data.Track(log)
}

// Encoding implements datatype.Value.
func (v *Value[H]) Encoding(*keyspace.View) string { return "raw" }

// Digest implements datatype.Value.
func (v *Value[H]) Digest(_ *keyspace.View, d *datatype.Digest) {
	d.MixNumber(5) // OBJ_MODULE
	v.Head.Digest(d, &v.Data)
}

// Mix adds a header and the first n bytes of an array to d.
func Mix(d *datatype.Digest, header []byte, data *paged.Array, n int) {
	d.Mix(header)
	for _, span := range data.Spans(0, n) {
		d.Mix(span)
	}
}

// Dump implements datatype.Value.
func (v *Value[H]) Dump(view *keyspace.View) []byte {
	return rdb.ModulePayload(view.Memory, v.Head.Module(), v.saveFields)
}

// CheckDump implements datatype.DumpChecker.
func (v *Value[H]) CheckDump() error {
	if v.Data.Len() > MaxBytes {
		return errDumpTooLarge
	}
	return nil
}

// Save implements datatype.Value.
func (v *Value[H]) Save(f *rdb.File, key rdb.Key, _ datatype.Saving) {
	f.Module(key, v.Head.Module(), v.saveFields)
}

// Rewrite implements command.Rewriter.
func (v *Value[H]) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	if l, is := any(v.Head).(Loadable); is && v.Data.Len() > MaxBytes {
		v.rewriteInChunks(t, e, l)
		return
	}
	if v.Data.Len() <= maxHeldBytes {
		command.EmitRestore(t, e, rdb.ModulePayload(nil, v.Head.Module(), v.saveFields))
		return
	}
	command.EmitLongRestore(t, e, func(emit func([]byte)) { rdb.StreamModulePayload(v.Head.Module(), v.saveFields, emit) })
}

// rewriteInChunks omits the chunks that hold only zeros.
func (v *Value[H]) rewriteInChunks(t *keyspace.Txn, e keyspace.Entry, l Loadable) {
	t.Effect("DEL", e.Key(), e.Type())
	EmitHeader(t, l.LoadCommand(), e.Key(), v.Head)
	var chunk []byte
	for from, to := 0, 0; from < v.Data.Len(); from = to {
		to = from + min(l.ChunkLen(from), maxHeldBytes)
		if slices.ContainsFunc(v.Data.Slices(from, to), func(span []byte) bool { return !paged.IsZero(span) }) {
			chunk = v.Data.AppendTo(chunk[:0], from, to)
			t.Effect(l.LoadCommand(), e.Key(), e.Type()).Int(int64(1 + to)).Arg(chunk).Flush()
		}
	}
	if e.ExpireAt() != 0 {
		t.Effect("PEXPIREAT", e.Key(), e.Type()).Int(t.ByWall(e.ExpireAt()))
	}
}

func (v *Value[H]) saveFields(w rdb.ModuleWriter) { v.Head.Save(w, &v.Data) }
