package commands

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/internal/hash"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// emitValues emits the full current value of every changed key.
func emitValues(t *keyspace.Txn, _ Args) {
	for _, w := range t.Effects().Written() {
		in := t.TxnIn(w.DB)
		if e, ok := in.Get(w.Key); ok {
			emitValue(in, e)
		} else {
			in.Effect("DEL", w.Key, w.Type)
		}
		t.Effects().Flush()
	}
}

func emitValue(t *keyspace.Txn, e keyspace.Entry) {
	if text, isText := e.Text(); isText {
		addDeadline(t, e, t.Effect("SET", e.Key(), keyspace.String).Value(text))
		return
	}
	if e.Type() == keyspace.Stream { // only RESTORE can rebuild a stream exactly
		uncounted := t.View
		uncounted.Memory = nil
		emitRestore(t, e, dumpPayload(&uncounted, e.Key(), e))
		return
	}
	t.Effect("DEL", e.Key(), e.Type())
	emitMembers(t, e)
	if e.ExpireAt() != 0 {
		t.Effect("PEXPIREAT", e.Key(), e.Type()).Int(t.ByWall(e.ExpireAt()))
	}
}

// emitString emits a SET of value with e's key and deadline.
func emitString(t *keyspace.Txn, e keyspace.Entry, value []byte) {
	addDeadline(t, e, t.Effect("SET", e.Key(), keyspace.String).Arg(value))
}

// addDeadline appends e's deadline, if any, to a SET.
func addDeadline(t *keyspace.Txn, e keyspace.Entry, set *keyspace.Effects) {
	if e.ExpireAt() != 0 {
		set.Word("PXAT").Int(t.ByWall(e.ExpireAt()))
	}
}

// emitRestore emits a RESTORE of payload with e's key and deadline.
func emitRestore(t *keyspace.Txn, e keyspace.Entry, payload []byte) {
	at := int64(0)
	if e.ExpireAt() != 0 {
		at = t.ByWall(e.ExpireAt())
	}
	t.Effect("RESTORE", e.Key(), e.Type()).Int(at).Arg(payload).Word("REPLACE").Word("ABSTTL")
}

// flatten returns text as one slice, valid until the next write.
func flatten(text keyspace.Text) []byte {
	if first := text.Chunk(0); len(first) == text.Len() {
		return first
	}
	b := make([]byte, 0, text.Len())
	text.Each(func(chunk []byte) { b = resp.AppendInSteps(b, chunk) })
	return b
}

// emitMembers emits the commands that build e's collection from an empty key.
func emitMembers(t *keyspace.Txn, e keyspace.Entry) {
	m := memberBatch{t: t, key: e.Key(), typ: e.Type()}
	add := func(member []byte) bool {
		m.add(member)
		return true
	}
	switch value := e.Value().(type) {
	case keyspace.ListValue:
		m.name = "RPUSH"
		value.Ascend(0, add)
	case keyspace.SetValue:
		m.name = "SADD"
		value.Each(add)
	case keyspace.ZSetValue:
		m.name = "ZADD"
		var text [32]byte
		value.Each(func(member []byte, score float64) bool {
			m.add(strconv.AppendFloat(text[:0], score, 'g', -1, 64), member)
			return true
		})
	case keyspace.HashValue:
		m.name = "HSET"
		times := fieldDeadlines{t: t, key: e.Key()}
		value.Each(0, func(f hash.Field) bool { // include expired fields; their HDEL comes later
			if m.add(f.Name, f.Value); f.Expires != 0 {
				times.add(f)
			}
			return true
		})
		times.emit()
	}
}

// memberBatch emits a variadic command. It splits the command into batches to bound memory use,
// both here and on replicas.
type memberBatch struct {
	t    *keyspace.Txn
	name string
	key  []byte
	typ  keyspace.Type

	n, bytes int // size of the current batch
}

// A batch is flushed when it reaches either limit.
const (
	maxBatchMembers = 1024
	maxBatchBytes   = 1 << 20
)

// add appends the arguments of one member.
func (m *memberBatch) add(words ...[]byte) {
	e := m.t.Effects()
	if e == nil {
		return
	}
	if m.n == maxBatchMembers || m.bytes >= maxBatchBytes {
		e.Flush()
		m.n, m.bytes = 0, 0
	}
	if m.n++; m.n == 1 {
		m.t.Effect(m.name, m.key, m.typ)
	}
	for _, word := range words {
		e.Copy(word)
		m.bytes += len(word)
	}
}
