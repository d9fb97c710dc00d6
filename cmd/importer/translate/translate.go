// Package translate turns what Redis and Valkey send to their replicas, or write to an AOF, into
// commands that RaftKV has. It sees one command at a time, and no data.
package translate

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp/spec"
)

// declared knows the commands. It belongs to no cluster, so it has those of all versions.
var declared = fsm.New()

// Error says that no commands of RaftKV do exactly what a command does.
type Error struct {
	Command string // in upper case
	Key     []byte // its first key, or nil
	Reason  string
}

func (e *Error) Error() string {
	if e.Key == nil {
		return fmt.Sprintf("%.60q cannot be imported: %s", e.Command, e.Reason)
	}
	return fmt.Sprintf("%.60q on the key %.200q cannot be imported: %s", e.Command, e.Key, e.Reason)
}

// Append appends the commands that do what args did: none, one or several, which must run together.
// They share memory with args, which is not changed. now is the source's time in Unix
// milliseconds. The error is an *Error. SELECT, MULTI, EXEC, PING, REPLCONF and messages are
// left to the caller.
func Append(dst [][][]byte, args [][]byte, now int64) ([][][]byte, error) {
	if _, err := declared.Lookup(args); err != nil {
		return dst, refuse(args, "RaftKV does not have this command")
	}
	return append(dst, args), nil
}

// Keys appends the keys that a command names. It takes commands before and after Append. Of a
// command that it does not know, such as a module's, it takes the first argument.
func Keys(dst [][]byte, args [][]byte) [][]byte {
	c, err := declared.Lookup(args)
	if err != nil {
		return append(dst, args[min(1, len(args)):min(2, len(args))]...)
	}
	var room [8]spec.KeyPos
	found, _ := spec.Keys(room[:0], c, args)
	for _, k := range found {
		dst = append(dst, args[k.Pos])
	}
	return dst
}

func refuse(args [][]byte, reason string) error {
	e := &Error{Reason: reason}
	if len(args) > 0 {
		e.Command = spec.Upper(args[0])
	}
	if keys := Keys(nil, args); len(keys) > 0 {
		e.Key = append([]byte{}, keys[0]...)
	}
	return e
}
