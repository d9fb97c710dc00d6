package hash

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

var asFields = command.Effect{Emit: emitFields, Fields: true}

// emitFields emits the new state of each changed hash field. It cannot repeat the command, because
// a replica may still hold fields that have expired here.
func emitFields(t *keyspace.Txn, args command.Args) {
	key, changed := args[1], t.Effects().Fields()
	if t.Effects().HasPending() { // the key was deleted, along with its expired fields
		return
	}
	e, _ := t.Get(key)
	value, exists := e.Value().(*Map)
	set, times := command.MemberBatch{Txn: t, Name: "HSET", Key: key, Type: TypeID}, fieldDeadlines{t: t, key: key}
	gone := make([][]byte, 0, 8)
	for _, c := range changed {
		f, ok := Field{}, false
		if exists {
			f, ok = value.Get(c.Name, t.Logged())
		}
		if !ok {
			gone = append(gone, c.Name)
			continue
		}
		if c.Set { // HSET clears the expiry
			set.Add(f.Name, f.Value)
		}
		if !c.Set || f.Expires != 0 {
			times.add(f)
		}
	}
	times.emit()
	if len(gone) > 0 {
		t.Effect("HDEL", key, TypeID).Arg(gone...)
	}
}

// Rewrite implements command.Rewriter. It includes expired fields, whose HDEL comes later.
func (m *Map) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	command.EmitMembers(t, e, "HSET", func(set *command.MemberBatch) {
		times := fieldDeadlines{t: t, key: e.Key()}
		m.Each(0, func(f Field) bool {
			if set.Add(f.Name, f.Value); f.Expires != 0 {
				times.add(f)
			}
			return true
		})
		times.emit()
	})
}

// fieldDeadlines emits field expiry times. Consecutive fields with the same time share one command.
type fieldDeadlines struct {
	t      *keyspace.Txn
	key    []byte
	fields []Field
}

func (ft *fieldDeadlines) add(f Field) {
	ft.fields = append(ft.fields, Field{Name: bigcopy.Clone(f.Name), Expires: f.Expires})
}

func (ft *fieldDeadlines) emit() {
	for rest := ft.fields; len(rest) > 0; {
		n := 1
		for n < min(len(rest), command.MaxBatchMembers) && rest[n].Expires == rest[0].Expires {
			n++
		}
		var e *keyspace.Effects
		if rest[0].Expires == 0 {
			e = ft.t.Effect("HPERSIST", ft.key, TypeID)
		} else {
			e = ft.t.Effect("HPEXPIREAT", ft.key, TypeID).Int(ft.t.ByWall(keyspace.Deadline(rest[0].Expires)))
		}
		e.Word("FIELDS").Int(int64(n))
		for _, f := range rest[:n] {
			e.Arg(f.Name)
		}
		rest = rest[n:]
	}
}
