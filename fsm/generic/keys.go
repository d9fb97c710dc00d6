package generic

import (
	"bytes"
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func genericCommands() []command.Command {
	return []command.Command{
		// generic.go
		declCopy, declDel, declExists, declMove, declRename, declRenameNX, declTouch,
		declType, declUnlink,
		// expire.go
		declExpire, declExpireAt, declExpireTime, declPersist, declPExpire,
		declPExpireAt, declPExpireTime, declPTTL, declTTL,
		// scan.go
		declKeys, declRandomKey, declScan,
		// object.go
		declObject,
		// sort.go
		declSort, declSortRO,
		// dump.go
		declDump,
	}
}

var declCopy = command.Command{
	Command: spec.Command{
		Name: "COPY", Syntax: "source destination [DB destination-db] [REPLACE]",
		Group: spec.Generic, Flags: spec.DenyOOM,
		Keys:  []spec.KeySpec{spec.KeyAt(1, spec.RO|spec.Access), spec.KeyAt(2, spec.OW|spec.Update)},
		Since: "6.2.0", Cost: "O(N) with N the size of the value",
		Summary: "Copies a key's value and time to live to another key.",
	},
	Write:   cmdCopy,
	Grows:   copyGrowth,
	Effects: command.AsVerbatim,
}

func copyGrowth(v *keyspace.View, args command.Args) int64 {
	e, ok := v.Peek(args[1])
	if _, taken := v.Peek(args[2]); !ok || taken && len(args) == 3 {
		return 0
	}
	return int64(e.Size())
}

func cmdCopy(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	from, to := args[1], args[2]
	db, replace := t.DB(), false
	for i := 3; i < len(args); i++ {
		switch {
		case command.Is(args[i], "REPLACE"):
			replace = true
		case command.Is(args[i], "DB") && i+1 < len(args):
			i++
			var err error
			if db, err = parseDB(&t.View, args[i]); err != nil {
				return err
			}
		default:
			return resp.ErrSyntax
		}
	}
	if db == t.DB() && bytes.Equal(from, to) {
		return resp.ErrSameObject
	}
	old, exists := t.In(db).Peek(to)
	free := replace || !exists
	if e, ok := t.Peek(from); ok && free {
		added := e.Size() // the copy shares memory only until it is changed or loaded from a snapshot
		if exists {
			added -= old.Size()
		}
		if !t.Memory.Reserve(max(added, 0)) {
			return resp.ErrWorkingMemory
		}
	}
	done := t.View.Exists(from) && free && t.CopyTo(db, from, to)
	if done {
		t.NotifyIn(db, keyspace.Generic, "copy_to", to)
		t.TxnIn(db).NotifyOverwrite(to)
	}
	command.WriteBool(w, done)
	return nil
}

var declDel = command.Command{
	Command: spec.Command{
		Name: "DEL", Syntax: "key [key ...]", Reach: spec.ManySlots,
		Group: spec.Generic, Keys: spec.AllKeys(spec.RM | spec.Delete),
		Tips:  []string{"request_policy:multi_shard", "response_policy:agg_sum"},
		Since: "1.0.0", Cost: "O(N) with N the number of keys",
		Summary: "Deletes keys.",
	},
	Write:       cmdDel,
	Effects:     command.AsValues,
	Use:         keyspace.MovesDeadline,
	OnlyDeletes: true,
}

func cmdDel(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	var n int64
	for _, key := range args[1:] {
		if command.Remove(t, key) {
			n++
		}
	}
	w.Int(n)
	return nil
}

var declExists = command.Command{
	Command: spec.Command{
		Name: "EXISTS", Syntax: "key [key ...]", Reach: spec.ManySlots,
		Group: spec.Generic, Keys: spec.AllKeys(spec.RO), Flags: spec.Fast,
		Tips:  []string{"request_policy:multi_shard", "response_policy:agg_sum"},
		Since: "1.0.0", Cost: "O(N) with N the number of keys",
		Summary: "Counts how many of the given keys exist.",
	},
	Read: cmdExists,
}

func cmdExists(v *keyspace.View, args command.Args, w *resp.Writer) error {
	var n int64
	for _, key := range args[1:] {
		if v.Exists(key) {
			n++
		}
	}
	w.Int(n)
	return nil
}

var declMove = command.Command{
	Command: spec.Command{
		Name: "MOVE", Syntax: "key db",
		Group: spec.Generic, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Moves a key to another database, unless it already exists there.",
	},
	Write:   cmdMove,
	Effects: command.AsVerbatim,
}

func cmdMove(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	db, err := parseDB(&t.View, args[2])
	if err != nil {
		return err
	}
	if db == t.DB() {
		return resp.ErrSameObject
	}
	_, exists := t.In(db).Peek(args[1])
	done := !exists && t.MoveTo(db, args[1], args[1])
	if done {
		t.Notify(keyspace.Generic, "move_from", args[1])
		t.NotifyIn(db, keyspace.Generic, "move_to", args[1])
	}
	command.WriteBool(w, done)
	return nil
}

var declRename = command.Command{
	Command: spec.Command{
		Name: "RENAME", Syntax: "key newkey",
		Group: spec.Generic,
		Keys: []spec.KeySpec{
			spec.KeyAt(1, spec.RW|spec.Access|spec.Delete),
			spec.KeyAt(2, spec.OW|spec.Update),
		},
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Renames a key, overwriting the destination.",
	},
	Write:   cmdRename,
	Effects: command.AsVerbatim,
}

func cmdRename(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	if !t.Exists(args[1]) {
		return resp.ErrNoSuchKey
	}
	if !bytes.Equal(args[1], args[2]) {
		if err := rename(t, args[1], args[2]); err != nil {
			return err
		}
	}
	w.OK()
	return nil
}

// rename renames a key, which must exist.
func rename(t *keyspace.Txn, from, to []byte) error {
	if err := t.CheckRename(from, to); err != nil {
		return err
	}
	t.Rename(from, to)
	t.Notify(keyspace.Generic, "rename_from", from)
	t.Notify(keyspace.Generic, "rename_to", to)
	t.NotifyOverwrite(to)
	return nil
}

var declRenameNX = command.Command{
	Command: spec.Command{
		Name: "RENAMENX", Syntax: "key newkey",
		Group: spec.Generic, Flags: spec.Fast,
		Keys: []spec.KeySpec{
			spec.KeyAt(1, spec.RW|spec.Access|spec.Delete),
			spec.KeyAt(2, spec.OW|spec.Insert),
		},
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Renames a key, unless the destination exists.",
	},
	Write:   cmdRenameNX,
	Effects: command.AsVerbatim,
}

func cmdRenameNX(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	if !t.Exists(args[1]) {
		return resp.ErrNoSuchKey
	}
	free := !t.Exists(args[2])
	if free {
		if err := rename(t, args[1], args[2]); err != nil {
			return err
		}
	}
	command.WriteBool(w, free)
	return nil
}

var declTouch = command.Command{
	Command: spec.Command{
		Name: "TOUCH", Syntax: "key [key ...]", Reach: spec.ManySlots,
		Group: spec.Generic, Keys: spec.AllKeys(spec.RO), Flags: spec.Fast,
		Tips:  []string{"request_policy:multi_shard", "response_policy:agg_sum"},
		Since: "3.2.1", Cost: "O(N) with N the number of keys",
		Summary: "Counts how many of the given keys exist. Updates their access time for eviction and OBJECT IDLETIME.",
	},
	Read: cmdExists,
}

var declType = command.Command{
	Command: spec.Command{
		Name: "TYPE", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Returns the type of the value stored under a key.",
	},
	Read: cmdType,
}

func cmdType(v *keyspace.View, args command.Args, w *resp.Writer) error {
	if e, ok := v.Get(args[1]); ok {
		w.Simple(v.Types().Name(e.Type()))
	} else {
		w.Simple("none")
	}
	return nil
}

var declUnlink = command.Command{
	Command: spec.Command{
		Name: "UNLINK", Syntax: "key [key ...]", Reach: spec.ManySlots,
		Group: spec.Generic, Keys: spec.AllKeys(spec.RM | spec.Delete), Flags: spec.Fast,
		Tips:  []string{"request_policy:multi_shard", "response_policy:agg_sum"},
		Since: "4.0.0", Cost: "O(N) with N the number of keys",
		Summary: "Deletes keys, as DEL does; both free memory in the background.",
	},
	Write:       cmdDel,
	Effects:     command.AsValues,
	Use:         keyspace.MovesDeadline,
	OnlyDeletes: true,
}

// parseDB parses the database index of COPY and MOVE.
func parseDB(v *keyspace.View, arg []byte) (int, error) {
	n, err := command.ParseInt(arg)
	switch {
	case err != nil:
		return 0, err
	case n < math.MinInt32 || n > math.MaxInt32:
		return 0, resp.ErrIntRange
	case !v.HasDB(int(n)):
		return 0, resp.ErrDBRange
	}
	return int(n), nil
}
