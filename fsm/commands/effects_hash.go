package commands

import (
	"github.com/raftkv/raftkv/fsm/internal/hash"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// emitFields emits the new state of each changed hash field. It cannot repeat the command, because
// a replica may still hold fields that have expired here.
func emitFields(t *keyspace.Txn, args Args) {
	key, changed := args[1], t.Effects().Fields()
	if t.Effects().HasPending() { // the key was deleted, along with its expired fields
		return
	}
	e, _ := t.Get(key)
	value, exists := e.Value().(keyspace.HashValue)
	set, times := memberBatch{t: t, name: "HSET", key: key, typ: keyspace.Hash}, fieldDeadlines{t: t, key: key}
	gone := make([][]byte, 0, 8)
	for _, c := range changed {
		f, ok := hash.Field{}, false
		if exists {
			f, ok = value.Get(c.Name, t.Logged())
		}
		if !ok {
			gone = append(gone, c.Name)
			continue
		}
		if c.Set { // HSET clears the expiry
			set.add(f.Name, f.Value)
		}
		if !c.Set || f.Expires != 0 {
			times.add(f)
		}
	}
	times.emit()
	if len(gone) > 0 {
		t.Effect("HDEL", key, keyspace.Hash).Arg(gone...)
	}
}

// fieldDeadlines emits field expiry times. Consecutive fields with the same time share one command.
type fieldDeadlines struct {
	t      *keyspace.Txn
	key    []byte
	fields []hash.Field
}

func (ft *fieldDeadlines) add(f hash.Field) {
	ft.fields = append(ft.fields, hash.Field{Name: bigcopy.Clone(f.Name), Expires: f.Expires})
}

func (ft *fieldDeadlines) emit() {
	for rest := ft.fields; len(rest) > 0; {
		n := 1
		for n < min(len(rest), maxBatchMembers) && rest[n].Expires == rest[0].Expires {
			n++
		}
		var e *keyspace.Effects
		if rest[0].Expires == 0 {
			e = ft.t.Effect("HPERSIST", ft.key, keyspace.Hash)
		} else {
			e = ft.t.Effect("HPEXPIREAT", ft.key, keyspace.Hash).Int(ft.t.ByWall(keyspace.Deadline(rest[0].Expires)))
		}
		e.Word("FIELDS").Int(int64(n))
		for _, f := range rest[:n] {
			e.Arg(f.Name)
		}
		rest = rest[n:]
	}
}
