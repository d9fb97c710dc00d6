package command

import "github.com/raftkv/raftkv/fsm/keyspace"

// Effect derives the effects of a write: commands that reproduce it on a replica, at any later time
// and in any Redis version (see fsm/backlog/DESIGN.md). Changing what is emitted requires a new
// backlog.Form.
type Effect struct {
	// Emit emits the effects of a call that changed the keyspace.
	Emit func(*keyspace.Txn, Args)
	// Fields makes the Txn track which hash fields the call changes.
	Fields bool
}

// The effects that a command can declare in Command.Effects.
var (
	AsVerbatim = Effect{Emit: EmitVerbatim}
	// AsValues emits the new value of every changed key, or a DEL if the key was deleted. It is
	// always correct but may be slow. It suits commands whose result depends on hash table order,
	// rounding, locale or Redis version.
	AsValues   = Effect{Emit: EmitValues}
	AsDeadline = Effect{Emit: emitDeadline}
	// ByHandler emits nothing. It is for handlers that call Txn.Effect themselves.
	ByHandler = Effect{Emit: func(*keyspace.Txn, Args) {}}
)

// Effect returns c.Effects and reports whether it is set. A write that declares none gets AsValues.
func (c *Command) Effect() (e Effect, declared bool) {
	if c.Write != nil && c.Effects.Emit == nil {
		return AsValues, false
	}
	return c.Effects, c.Write != nil
}

// Begin starts recording effects. It must be called before the command's handler runs.
func (e Effect) Begin(t *keyspace.Txn) { t.Effects().Begin(e.Fields) }

// End writes the effects of a call to the replication backlog. err is the handler's result.
func (e Effect) End(t *keyspace.Txn, args Args, err error) {
	effects := t.Effects()
	switch {
	case !effects.Changed():
	case err != nil: // partial write, such as PFADD on a corrupt value
		effects.Retract()
		EmitValues(t, args)
	default:
		e.Emit(t, args)
	}
	effects.End()
}

// EmitVerbatim emits the command unchanged. If the command names a key that is absent here but may
// still exist on a replica, it emits the new values instead.
func EmitVerbatim(t *keyspace.Txn, args Args) {
	if t.Effects().Hidden() {
		EmitValues(t, args)
		return
	}
	t.Effects().Repeat(t.DB(), args)
}

// emitDeadline emits the current deadline of the first key.
func emitDeadline(t *keyspace.Txn, args Args) {
	switch e, ok := t.Get(args[1]); {
	case !ok:
		EmitValues(t, args)
	case e.ExpireAt() == 0:
		t.Effect("PERSIST", args[1], e.Type())
	default:
		t.Effect("PEXPIREAT", args[1], e.Type()).Int(t.ByWall(e.ExpireAt()))
	}
}

// AsPop is the effect of a command that pops from its first non-empty key.
func AsPop(name string) Effect {
	return Effect{Emit: func(t *keyspace.Txn, _ Args) { emitPop(t, name) }}
}

func emitPop(t *keyspace.Txn, name string) *keyspace.Effects {
	from := t.Effects().FirstWritten()
	return t.Effect(name, from.Key, from.Type)
}

// AsMultiPop is the effect of LMPOP, ZMPOP and their blocking forms. numKeys is the index of the
// numkeys argument.
func AsMultiPop(numKeys int) Effect {
	return Effect{Emit: func(t *keyspace.Txn, args Args) {
		n, _ := ParseInt(args[numKeys])
		rest, name := args[numKeys+1+int(n):], "LPOP"
		switch {
		case Is(rest[0], "RIGHT"):
			name = "RPOP"
		case Is(rest[0], "MIN"):
			name = "ZPOPMIN"
		case Is(rest[0], "MAX"):
			name = "ZPOPMAX"
		}
		if e := emitPop(t, name); len(rest) > 1 {
			e.Arg(rest[2]) // the COUNT value
		}
	}}
}
