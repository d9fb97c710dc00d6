package sketch

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// MaxSteps limits the work of one call, which is the product of its arguments and the value's parameters.
const MaxSteps = command.MaxRepeatedSteps

// ErrWork refuses a call that exceeds MaxSteps.
const ErrWork resp.LimitError = "ERR this command would take more than 500 million steps on this key; split it into smaller ones"

// CheckWork returns ErrWork if a call may not take the given steps. An import must accept whatever its source has run.
func CheckWork(v *keyspace.View, steps int64) error {
	if steps > MaxSteps && !v.Imported && !v.Offline() {
		return ErrWork
	}
	return nil
}

// MaxChunk is the most data that a SCANDUMP returns, as in Redis.
const MaxChunk = 16 << 20

// The key specifications of commands with one key.
var (
	ReadKey   = spec.OneKey(spec.RO | spec.Access)
	InsertKey = spec.OneKey(spec.RW | spec.Insert)
	UpdateKey = spec.OneKey(spec.RW | spec.Access | spec.Update)
)

// Find returns the value at key for reading, or errAbsent.
func Find[H Header[H]](v *keyspace.View, key []byte, errAbsent error) (*Value[H], error) {
	value, ok, err := keyspace.Find[*Value[H]](v, key)
	if !ok && err == nil {
		err = errAbsent
	}
	return value, err
}

// Edit returns the value at key for writing, or errAbsent.
func Edit[H Header[H]](t *keyspace.Txn, key []byte, errAbsent error) (*Value[H], error) {
	value, ok, err := keyspace.Edit[*Value[H]](t, key)
	if !ok && err == nil {
		err = errAbsent
	}
	return value, err
}

// Peek returns the value at key without counting an access. The value is nil if the key holds another type.
func Peek[H Header[H]](v *keyspace.View, key []byte) (value *Value[H], exists bool) {
	e, exists := v.Peek(key)
	if exists {
		value, _ = e.Value().(*Value[H])
	}
	return value, exists
}

// Creates returns Command.Grows and Command.Expands for a command that creates its key with the header from parse.
func Creates[H Header[H]](parse func(command.Args) (H, error)) func(*keyspace.View, command.Args) int64 {
	return CreatesIn(func(_ *keyspace.View, args command.Args) (H, error) { return parse(args) })
}

// CreatesIn is like Creates, for a header that depends on the cluster's settings or version.
func CreatesIn[H Header[H]](parse func(*keyspace.View, command.Args) (H, error)) func(*keyspace.View, command.Args) int64 {
	return func(v *keyspace.View, args command.Args) int64 {
		if _, exists := v.Peek(args[1]); !exists {
			if h, err := parse(v, args); err == nil {
				return SizeOf(h)
			}
		}
		return 0
	}
}

// Create stores a new value at key, and replies OK.
func Create[H Header[H]](t *keyspace.Txn, key []byte, h H, w *resp.Writer) error {
	t.Set(key, New(h), 0)
	w.OK()
	return nil
}

// EmitHeader emits the named LOADCHUNK command, which creates an empty filter whatever the replica's settings are.
func EmitHeader[H Header[H]](t *keyspace.Txn, name string, key []byte, h H) {
	if t.Effects() != nil {
		t.Effect(name, key, h.Type()).Int(1).Arg(h.Append(nil)).Flush()
	}
}

// AsReserve returns the effect of a command that creates an empty filter: the command itself while the settings have
// their defaults, and else the named LOADCHUNK command.
func AsReserve[H Header[H]](name string, hasDefaults func(*keyspace.View) bool) command.Effect {
	return command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
		if v, _ := Peek[H](&t.View, args[1]); v != nil && !hasDefaults(&t.View) && !t.Effects().Hidden() {
			EmitHeader(t, name, args[1], v.Head)
		} else {
			command.EmitVerbatim(t, args)
		}
	}}
}

// Option returns the position of the first argument that is word, or -1. word must be in upper case.
func Option(args command.Args, word string) int {
	return slices.IndexFunc(args, func(arg []byte) bool { return len(arg) == len(word) && command.Is(arg, word) })
}

// Letter returns byte i of an option in lower case, or 0. Redis recognizes some options by one or two letters.
func Letter(arg []byte, i int) byte {
	switch {
	case i >= len(arg):
		return 0
	case 'A' <= arg[i] && arg[i] <= 'Z':
		return arg[i] - 'A' + 'a'
	}
	return arg[i]
}

// WrongArity returns the arity error of a call.
func WrongArity(args command.Args) error { return resp.WrongArity(string(args[0])) }

// ArgumentVisits is Command.CountVisits for a command that looks up each argument.
func ArgumentVisits(_ *command.Command, _ *keyspace.View, args command.Args) int { return len(args) }

// LargeReply is Command.Unbounded for a command whose reply can be as large as the value.
func LargeReply(command.Args) bool { return true }

// WriteField writes an entry of the map that an INFO command returns.
func WriteField[N ~int | ~int64 | ~uint16 | ~uint64](w *resp.Writer, name string, n N) {
	w.Simple(name)
	w.Int(int64(n))
}
