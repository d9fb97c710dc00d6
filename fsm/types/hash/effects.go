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
	set, timed := command.MemberBatch{Txn: t, Name: "HSET", Key: key, Type: TypeID}, false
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
		timed = timed || !c.Set || f.Expires != 0
	}
	if timed {
		times := fieldDeadlines{t: t, key: key}
		for _, c := range changed {
			if f, ok := value.Get(c.Name, t.Logged()); ok && (!c.Set || f.Expires != 0) {
				times.add(f)
			}
		}
		times.emit()
	}
	if len(gone) > 0 {
		t.Effect("HDEL", key, TypeID).Arg(gone...)
	}
}

// Rewrite implements command.Rewriter. It includes expired fields, whose HDEL comes later.
func (m *Map) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	command.EmitMembers(t, e, "HSET", func(set *command.MemberBatch) {
		m.Each(0, func(f Field) bool {
			set.Add(f.Name, f.Value)
			return true
		})
		if !m.MayExpire() {
			return
		}
		times := fieldDeadlines{t: t, key: e.Key()}
		m.Each(0, func(f Field) bool {
			if f.Expires != 0 {
				times.add(f)
			}
			return true
		})
		times.emit()
	})
}

// fieldDeadlines emits field expiry times. Consecutive fields with the same time share one command.
// It flushes as it goes, because no limit counts the memory of pending effects, so the fields' HSETs
// must have been emitted before the first add.
type fieldDeadlines struct {
	t   *keyspace.Txn
	key []byte

	names   [][]byte // the fields of the next command
	expires int64    // their expiry time
	pending int      // fields emitted since the last flush
}

func (ft *fieldDeadlines) add(f Field) {
	if f.Expires != ft.expires || len(ft.names) == command.MaxBatchMembers {
		ft.emit()
	}
	ft.names, ft.expires = append(ft.names, bigcopy.Clone(f.Name)), f.Expires
}

// emit emits the command for the fields that were added since the previous call.
func (ft *fieldDeadlines) emit() {
	if len(ft.names) == 0 {
		return
	}
	if ft.pending >= command.MaxBatchMembers {
		ft.t.Effects().Flush()
		ft.pending = 0
	}
	var e *keyspace.Effects
	if ft.expires == 0 {
		e = ft.t.Effect("HPERSIST", ft.key, TypeID)
	} else {
		e = ft.t.Effect("HPEXPIREAT", ft.key, TypeID).Int(ft.t.ByWall(keyspace.Deadline(ft.expires)))
	}
	e.Word("FIELDS").Int(int64(len(ft.names))).Arg(ft.names...)
	ft.pending, ft.names = ft.pending+len(ft.names), ft.names[:0]
}
