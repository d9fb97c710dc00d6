package replica

import (
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
)

// IdleFilter lets a loop skip checks while the log is not growing. The zero value is ready to use.
type IdleFilter struct {
	last uint64          // last log index at the previous check
	due  <-chan struct{} // closed when the next check is due even if the log has not grown
}

// Skip reports whether this check may be skipped. If not, it assumes that the caller performs it.
func (l *IdleFilter) Skip(c *State, t *ticker.Ticker) bool {
	var last uint64
	if r := c.Raft.Load(); r != nil {
		last = r.LastIndex()
	}
	if last == l.last && l.due != nil {
		select {
		case <-l.due:
		default:
			return true
		}
	}
	l.last, l.due = last, t.Next(task.QuiescentInterval)
	return false
}
