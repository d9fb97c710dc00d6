package script

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/workmem"
)

// Limits bounds one call of a script or function.
type Limits struct {
	lua.Limits
	// Written caps the bytes that the script writes and publishes. Reply caps the bytes that it
	// returns.
	Written, Reply int
	// CheapArguments lowers the step cost of arguments that fit in the Runner's buffer. It is false
	// in older cluster versions.
	CheapArguments bool
	// FatalArguments makes a command with overlong arguments abort the script. In older cluster
	// versions it raises an ordinary error.
	FatalArguments bool
	// WrittenHint and ReplyHint are appended to the errors for those limits.
	WrittenHint, ReplyHint string
	// Meter, if set, accounts for the heap and the reply as working memory.
	Meter *workmem.Meter
}

// useLimits sets the limits of the following runs.
func (r *Runner) useLimits(l *Limits) {
	r.limits = *l
	r.limits.Heap = l.Meter
	if r.Limits.Steps > 0 {
		r.limits.Steps, r.limits.Memory, r.limits.Written = r.Limits.Steps, r.Limits.Memory, 4*r.Limits.Memory
		r.limits.HostSteps = r.Limits.HostSteps
	}
}

// CheckWritten returns a lua.LimitError if bytes exceeds the script's write limit.
func (r *Runner) CheckWritten(bytes int) error {
	if bytes > r.limits.Written {
		return lua.LimitError("script writes more than " + megabytes(r.limits.Written) + r.limits.WrittenHint)
	}
	return nil
}

func (r *Runner) replyLimitError() error {
	return lua.LimitError("the script's reply would be longer than " + megabytes(r.limits.Reply) + r.limits.ReplyHint)
}

func megabytes(bytes int) string { return strconv.Itoa(bytes>>20) + " MB" }
