package commands

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// Effect derives the effects of a write: commands that reproduce it on a replica, at any later time
// and in any Redis version (see fsm/backlog/DESIGN.md). Changing what is emitted requires a new
// backlog.Form.
type Effect struct {
	// emit emits the effects of a call that changed the keyspace.
	emit func(*keyspace.Txn, Args)
	// fields makes the Txn track which hash fields the call changes.
	fields bool
}

// The effects that a command can declare in Command.Effects.
var (
	asVerbatim = Effect{emit: emitVerbatim}
	// asValues emits the new value of every changed key, or a DEL if the key was deleted. It is
	// always correct but may be slow. It suits commands whose result depends on hash table order,
	// rounding, locale or Redis version.
	asValues   = Effect{emit: emitValues}
	asFields   = Effect{emit: emitFields, fields: true}
	asDeadline = Effect{emit: emitDeadline}
	asFloatSum = Effect{emit: emitFloatSum}
	asRestore  = Effect{emit: emitRestoreCall}
	// byHandler emits nothing. It is for handlers that call Txn.Effect themselves.
	byHandler = Effect{emit: func(*keyspace.Txn, Args) {}}
)

// Effect returns c.Effects and reports whether it is set. A write that declares none gets asValues.
func (c *Command) Effect() (e Effect, declared bool) {
	if c.Write != nil && c.Effects.emit == nil {
		return asValues, false
	}
	return c.Effects, c.Write != nil
}

// Begin starts recording effects. It must be called before the command's handler runs.
func (e Effect) Begin(t *keyspace.Txn) { t.Effects().Begin(e.fields) }

// End writes the effects of a call to the replication backlog. err is the handler's result.
func (e Effect) End(t *keyspace.Txn, args Args, err error) {
	effects := t.Effects()
	switch {
	case !effects.Changed():
	case err != nil: // partial write, such as PFADD on a corrupt value
		effects.Retract()
		emitValues(t, args)
	default:
		e.emit(t, args)
	}
	effects.End()
}

// emitVerbatim emits the command unchanged. If the command names a key that is absent here but may
// still exist on a replica, it emits the new values instead.
func emitVerbatim(t *keyspace.Txn, args Args) {
	if t.Effects().Hidden() {
		emitValues(t, args)
		return
	}
	t.Effects().Repeat(t.DB(), args)
}

// emitDeadline emits the current deadline of the first key.
func emitDeadline(t *keyspace.Txn, args Args) {
	switch e, ok := t.Get(args[1]); {
	case !ok:
		emitValues(t, args)
	case e.ExpireAt() == 0:
		t.Effect("PERSIST", args[1], e.Type())
	default:
		t.Effect("PEXPIREAT", args[1], e.Type()).Int(t.ByWall(e.ExpireAt()))
	}
}

// asSet returns the effect of a command that stores the argument at index valueIndex as a string.
func asSet(valueIndex int) Effect {
	return Effect{emit: func(t *keyspace.Txn, args Args) {
		if len(args) == 3 && len(args[0]) == len("SET") {
			t.Effects().Repeat(t.DB(), args)
		} else if e, ok := t.Get(args[1]); ok {
			emitString(t, e, args[valueIndex])
		} else {
			emitValues(t, args)
		}
	}}
}

// emitFloatSum emits the result of INCRBYFLOAT, because a replica's arithmetic depends on its CPU.
func emitFloatSum(t *keyspace.Txn, args Args) {
	text, _, _ := t.String(args[1])
	t.Effect("SET", args[1], keyspace.String).Arg(flatten(text)).Word("KEEPTTL")
}

// emitRestoreCall forwards the payload if Redis 7.0 can read it, and emits the new value otherwise.
func emitRestoreCall(t *keyspace.Txn, args Args) {
	const trailer, lastType = 2 + 8, 19 // version and checksum; RDB_TYPE_STREAM_LISTPACKS_2
	payload := args[3]
	e, ok := t.Get(args[1])
	if !ok || payload[0] > lastType || binary.LittleEndian.Uint16(payload[len(payload)-trailer:]) > rdb.Version {
		emitValues(t, args)
		return
	}
	emitRestore(t, e, payload)
}

// asPop is the effect of a command that pops from its first non-empty key.
func asPop(name string) Effect {
	return Effect{emit: func(t *keyspace.Txn, _ Args) { emitPop(t, name) }}
}

func emitPop(t *keyspace.Txn, name string) *keyspace.Effects {
	from := t.Effects().Written()[0]
	return t.Effect(name, from.Key, from.Type)
}

// asMultiPop is the effect of LMPOP, ZMPOP and their blocking forms. numKeys is the index of the
// numkeys argument.
func asMultiPop(numKeys int) Effect {
	return Effect{emit: func(t *keyspace.Txn, args Args) {
		n, _ := parseInt(args[numKeys])
		rest, name := args[numKeys+1+int(n):], "LPOP"
		switch {
		case is(rest[0], "RIGHT"):
			name = "RPOP"
		case is(rest[0], "MIN"):
			name = "ZPOPMIN"
		case is(rest[0], "MAX"):
			name = "ZPOPMAX"
		}
		if e := emitPop(t, name); len(rest) > 1 {
			e.Arg(rest[2]) // the COUNT value
		}
	}}
}

// withoutTimeout returns the effect of a blocking command such as BLMOVE. It emits the named
// non-blocking command with the same arguments, minus the trailing timeout.
func withoutTimeout(name string) Effect {
	word := []byte(name)
	return Effect{emit: func(t *keyspace.Txn, args Args) {
		var plain [5][]byte
		t.Effects().Repeat(t.DB(), append(append(plain[:0], word), args[1:len(args)-1]...))
	}}
}
