package dispatch

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
)

// ErrNotARead rejects a write submitted as a read. Clients never see it, because the server
// classifies commands before it submits them.
const ErrNotARead resp.Error = "ERR a command that writes cannot run as a read"

const errNoCapacity = resp.LimitError(resp.ErrOOM)

// WriteError replaces everything written since mark with an error reply.
func WriteError(w *resp.Writer, mark int, err error) {
	w.Truncate(mark)
	var reply resp.Error
	if !errors.As(err, &reply) {
		reply = resp.Error("ERR " + err.Error())
	}
	w.Error(reply)
}

// Aborts reports whether err is one of our own limits, at a cluster version in which such an error
// aborts the enclosing transaction or script and leaves no trace.
func Aborts(err error, version uint64) bool {
	return err != nil && version >= feature.AtomicLimits && isLimit(err)
}

func isLimit(err error) bool {
	_, is := errors.AsType[resp.LimitError](err)
	return is || IsScriptLimit(err)
}

// IsScriptLimit reports whether a script has exceeded a limit.
func IsScriptLimit(err error) bool {
	_, is := errors.AsType[lua.LimitError](err)
	return is
}
