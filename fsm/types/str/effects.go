package str

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// asSet returns the effect of a command that stores the argument at index valueIndex as a string.
func asSet(valueIndex int) command.Effect {
	return command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
		if len(args) == 3 && len(args[0]) == len("SET") {
			t.Effects().Repeat(t.DB(), args)
		} else if e, ok := t.Get(args[1]); ok {
			emitString(t, e, args[valueIndex])
		} else {
			command.EmitValues(t, args)
		}
	}}
}

var asFloatSum = command.Effect{Emit: emitFloatSum}

// emitFloatSum emits the result of INCRBYFLOAT, because a replica's arithmetic depends on its CPU.
func emitFloatSum(t *keyspace.Txn, args command.Args) {
	text, _, _ := t.String(args[1])
	t.Effect("SET", args[1], keyspace.String).Arg(text.Bytes()).Word("KEEPTTL")
}

// emitString emits a SET of value with e's key and deadline.
func emitString(t *keyspace.Txn, e keyspace.Entry, value []byte) {
	command.AddDeadline(t, e, t.Effect("SET", e.Key(), keyspace.String).Arg(value))
}
