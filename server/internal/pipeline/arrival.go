package pipeline

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/catalog"
)

// arrivals estimates when the commands of a pipeline have reached this node. A connection parses nothing while its previous
// pipeline runs, so the commands that arrive meanwhile are read together. They are assumed to have arrived at even intervals.
// Times are Unix milliseconds by Config.Now.
type arrivals struct {
	previous, read int64 // when the previous and the current pipeline were read
	finished       int64 // when the last batch has ended
	commands       int   // length of the current pipeline; 0 without a connection
	wall           int64 // read, converted to the Config.Wall clock; 0 until it is needed

	used   bool // the client has sent a command that needs its arrival time
	queued bool // input was waiting when the previous pipeline ended
}

// BeginPipeline notes that a pipeline of the given number of commands was read at now.
func (b *Batch) BeginPipeline(now int64, commands int) {
	a := &b.arrivals
	a.previous, a.read, a.commands, a.wall = a.read, now, commands, 0
}

// EndPipeline records whether more input arrived while the pipeline ran. It must be called before the replies are
// sent. After that, pending input could also be the client's response to those replies.
func (b *Batch) EndPipeline() {
	// The check takes a system call, so it follows only a slow pipeline. A client that has not needed an arrival time yet
	// has a higher threshold, equal to minLead in package timeseries. A shorter delay cannot make its first samples
	// collide, because a series may run that far ahead of the clock.
	a, slowMS := &b.arrivals, int64(10)
	if a.used {
		slowMS = 2
	}
	a.queued = a.finished-a.read >= slowMS && b.In != nil && b.In.Pending()
}

func usesArrival(decl *spec.Command) bool {
	return decl.UsesArrival || decl.Kind == spec.Write && catalog.RunsScript(decl)
}

// arrivalTime returns entry.Caller.Arrived for the command that the session is dispatching.
func (b *Batch) arrivalTime() int64 {
	if b.cfg.Machine.Version() < feature.Series810 {
		return 0
	}
	a := &b.arrivals
	if a.commands == 0 {
		return b.cfg.Wall().UnixMilli()
	}
	if a.wall == 0 {
		a.wall = b.cfg.Wall().Add(time.UnixMilli(a.read).Sub(b.cfg.Now())).Round(time.Millisecond).UnixMilli()
	}
	if b.Routed {
		return a.wall - b.RoutedAge
	}
	if a.used = true; !a.queued {
		return a.wall
	}
	later := int64(a.commands - 1 - b.Session.PipelineIndex())
	return a.wall - max(a.read-a.previous, 0)*later/int64(a.commands)
}

// withArrival returns c, or a new caller if c is nil, with an arrival time.
func withArrival(c *api.Script, arrived int64) *api.Script {
	if c == nil {
		c = new(api.Script)
	}
	c.Arrived = arrived
	return c
}
