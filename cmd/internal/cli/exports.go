package cli

import "github.com/raftkv/raftkv/server/metrics"

// exportMetrics collects the metrics of Redis replicas and the change feed.
func (p *process) exportMetrics() metrics.Exports {
	x := p.server.Exports()
	replicas, n := x.Replicas(), x.Counts()
	e := metrics.Exports{
		Replicas: int64(len(replicas)), Readers: n.Readers, BacklogBytes: p.machine.Backlog().Stats().Bytes, OldestIndex: x.Oldest(),
		Full: n.Full, Continued: n.Continued, Slow: n.Slow, Changes: n.Changes, Gone: n.Gone,
	}
	applied := p.machine.Applied().Index
	for _, r := range replicas {
		e.Lag = max(e.Lag, applied-min(r.Index, applied))
	}
	return e
}
