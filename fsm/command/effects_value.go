package command

import "github.com/raftkv/raftkv/fsm/keyspace"

// EmitValues emits the full current value of every changed key.
func EmitValues(t *keyspace.Txn, _ Args) {
	for w := range t.Effects().EachWritten {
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
		AddDeadline(t, e, t.Effect("SET", e.Key(), keyspace.String).Value(text))
	} else {
		e.Value().(Rewriter).Rewrite(t, e)
	}
}

// Rewriter is a collection that can describe itself in commands.
type Rewriter interface {
	// Rewrite emits the effects that replace e's key with the collection and e's deadline, usually with
	// EmitMembers or EmitRestore. e is the collection's entry. Steps that it spends are not charged.
	Rewrite(t *keyspace.Txn, e keyspace.Entry)
}

// Configured is a collection that RESTORE completes from the cluster settings, which a replica does not share.
type Configured interface {
	// EmitSettings emits the effects that give the collection at key those properties.
	EmitSettings(t *keyspace.Txn, key []byte)
}

// AddDeadline appends e's deadline, if any, to a SET.
func AddDeadline(t *keyspace.Txn, e keyspace.Entry, set *keyspace.Effects) {
	if e.ExpireAt() != 0 {
		set.Word("PXAT").Int(t.ByWall(e.ExpireAt()))
	}
}

// EmitRestore emits a RESTORE of payload with e's key and deadline.
func EmitRestore(t *keyspace.Txn, e keyspace.Entry, payload []byte) {
	beginRestore(t, e).Arg(payload).Word("REPLACE").Word("ABSTTL")
}

// EmitLongRestore is like EmitRestore for a payload that is too long to hold. It calls each twice: to measure the
// payload, and to copy it into the backlog.
func EmitLongRestore(t *keyspace.Txn, e keyspace.Entry, each func(emit func(chunk []byte))) {
	n := 0
	each(func(chunk []byte) { n += len(chunk) })
	beginRestore(t, e).Stream(n, each).Word("REPLACE").Word("ABSTTL")
}

func beginRestore(t *keyspace.Txn, e keyspace.Entry) *keyspace.Effects {
	at := int64(0)
	if e.ExpireAt() != 0 {
		at = t.ByWall(e.ExpireAt())
	}
	return t.Effect("RESTORE", e.Key(), e.Type()).Int(at)
}

// EmitMembers emits a DEL of e's key, the named command for the members that fill adds, and e's deadline.
func EmitMembers(t *keyspace.Txn, e keyspace.Entry, name string, fill func(*MemberBatch)) {
	t.Effect("DEL", e.Key(), e.Type())
	fill(&MemberBatch{Txn: t, Name: name, Key: e.Key(), Type: e.Type()})
	if e.ExpireAt() != 0 {
		t.Effect("PEXPIREAT", e.Key(), e.Type()).Int(t.ByWall(e.ExpireAt()))
	}
}

// MemberBatch emits a variadic command. It splits the command into batches to bound memory use,
// both here and on replicas.
type MemberBatch struct {
	Txn  *keyspace.Txn
	Name string
	Key  []byte
	Type keyspace.Type

	n, bytes int // size of the current batch
}

// A batch is flushed when it reaches either limit.
const (
	MaxBatchMembers = 1024
	maxBatchBytes   = 1 << 20
)

// Add appends the arguments of one member.
func (m *MemberBatch) Add(words ...[]byte) {
	e := m.Txn.Effects()
	if e == nil {
		return
	}
	if m.n == MaxBatchMembers || m.bytes >= maxBatchBytes {
		e.Flush()
		m.n, m.bytes = 0, 0
	}
	if m.n++; m.n == 1 {
		m.Txn.Effect(m.Name, m.Key, m.Type)
	}
	for _, word := range words {
		e.Copy(word)
		m.bytes += len(word)
	}
}

// AddOne is Add for a member with one argument. It returns true, so that an iteration continues.
func (m *MemberBatch) AddOne(member []byte) bool {
	m.Add(member)
	return true
}
