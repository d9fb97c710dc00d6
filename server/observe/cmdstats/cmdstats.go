// Package cmdstats records executed commands in INFO commandstats, LATENCY and SLOWLOG.
package cmdstats

import (
	"cmp"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/clients"
	"github.com/raftkv/raftkv/server/observe/latency"
	"github.com/raftkv/raftkv/server/observe/slowlog"
	"github.com/raftkv/raftkv/server/observe/stats"
)

// A Recorder records commands. It is safe for concurrent use.
type Recorder struct {
	Stats   *stats.Stats
	Slowlog *slowlog.Log
	Latency *latency.Monitor
	Catalog *catalog.Commands
	Now     func() time.Time
	// OnWrite, if set, is called with the client-observed latency of n writes.
	OnWrite func(n int, took time.Duration)
}

// Call records one call of a session command, or of a command issued by a script.
func (r *Recorder) Call(decl *spec.Command, took time.Duration, failed bool) {
	u := r.Stats.Of(decl)
	u.Ran(1, took)
	if failed {
		u.Failed()
	}
}

// DataCalls records n calls of a data command. each is the duration of one call, and total is the
// duration of the whole batch.
func (r *Recorder) DataCalls(decl *spec.Command, n int, each, total time.Duration) {
	u := r.Stats.Of(withoutPrefix(decl))
	u.Ran(n, each)
	if !u.Write {
		r.Stats.Read(n, total)
		return
	}
	r.Stats.Wrote(n, total)
	if r.OnWrite != nil {
		r.OnWrite(n, total)
	}
}

// Failed records that a data command returned an error.
func (r *Recorder) Failed(decl *spec.Command) { r.Stats.Of(withoutPrefix(decl)).Failed() }

// Rejected records a command that did not run. It ignores a nil decl.
func (r *Recorder) Rejected(decl *spec.Command) {
	if decl != nil {
		r.Stats.Of(withoutPrefix(decl)).Rejected()
	}
}

// ObserveLatency reports a command's duration to the latency monitor.
func (r *Recorder) ObserveLatency(decl *spec.Command, took time.Duration) {
	if decl.Flags&spec.Fast != 0 {
		r.Latency.Observe(latency.FastCommand, took)
	} else {
		r.Latency.Observe(latency.Command, took)
	}
}

// LogIfSlow adds a slow command to SLOWLOG without retaining args. c is nil for a command issued by
// a script; as in Redis, its entry names no client.
func (r *Recorder) LogIfSlow(c *clients.Client, args [][]byte, took time.Duration) {
	if !r.Slowlog.Slow(took) {
		return
	}
	if r.skipsSlowlog(args) {
		return
	}
	e := slowlog.Entry{At: r.Now().Unix(), Took: took.Microseconds()}
	if c != nil {
		// An HTTP request has no address, but Jedis fails unless it can parse one.
		e.Addr, e.Name = cmp.Or(c.Addr(), "?:0"), loggedName(c.Name())
	}
	r.Slowlog.Add(e, args)
}

// WantsStages reports whether a batch was slow enough for the slow log or the latency monitor.
func (r *Recorder) WantsStages(total time.Duration) bool {
	return r.Slowlog.Slow(total) || r.Latency.IsSpike(total)
}

// ObserveWaits reports a batch's waits to the latency monitor. The disk reports its own writes.
func (r *Recorder) ObserveWaits(s *slowlog.Stages) {
	r.Latency.Observe(latency.Queue, s[slowlog.Queue])
	r.Latency.Observe(latency.Forward, s[slowlog.Forward])
	r.Latency.Observe(latency.Replication, s[slowlog.Replication])
	r.Latency.Observe(latency.ReadQuorum, s[slowlog.Quorum])
}

// LogRequest adds a batch to RAFT.SLOWLOG without retaining args, which is one of its commands.
func (r *Recorder) LogRequest(c *clients.Client, args [][]byte, q slowlog.Request) {
	if len(args) > 0 && !r.skipsSlowlog(args) {
		q.Addr, q.Name = c.Addr(), loggedName(c.Name())
		r.Slowlog.Requests.Add(q, args)
	}
}

func (r *Recorder) skipsSlowlog(args [][]byte) bool {
	decl := r.Catalog.Find(args)
	return decl != nil && decl.Flags&spec.SkipSlowlog != 0
}

func withoutPrefix(decl *spec.Command) *spec.Command {
	bare, _ := decl.Bare()
	return bare
}

// loggedName truncates a client's name for the slow log, whose entries stay in memory after the client has gone.
func loggedName(name string) string {
	const maxName = 4 << 10
	if len(name) > maxName {
		return name[:maxName] + "..."
	}
	return name
}
