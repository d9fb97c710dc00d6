package script

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/lua"
)

// Limits are what one call of a script or function may use.
type Limits struct {
	lua.Limits
	// Written is how many bytes the script may write and publish, and Reply how many it may return.
	Written, Reply int
	// CheapArguments lowers the price of arguments that fit the Runner's buffer. Older cluster
	// versions lack it.
	CheapArguments bool
	// WrittenHint and ReplyHint end the errors of those limits.
	WrittenHint, ReplyHint string
}

// useLimits sets the limits of the following runs.
func (r *Runner) useLimits(l *Limits) {
	r.limits = *l
	if r.Limits.Steps > 0 {
		r.limits.Steps, r.limits.Memory, r.limits.Written = r.Limits.Steps, r.Limits.Memory, 4*r.Limits.Memory
	}
}

// CheckWritten returns a lua.Limit if the running script may not write that many bytes.
func (r *Runner) CheckWritten(bytes int) error {
	if bytes > r.limits.Written {
		return lua.Limit("script writes more than " + megabytes(r.limits.Written) + r.limits.WrittenHint)
	}
	return nil
}

func (r *Runner) errLongReply() error {
	return lua.Limit("the script's reply would be longer than " + megabytes(r.limits.Reply) + r.limits.ReplyHint)
}

func megabytes(bytes int) string { return strconv.Itoa(bytes>>20) + " MB" }
