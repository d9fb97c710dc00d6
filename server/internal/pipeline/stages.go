package pipeline

import (
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/observe/slowlog"
)

// stamps holds what is known about where the Flush in progress spent its time.
type stamps struct {
	entry   api.Trace     // the entry that completed the last proposal; Index is 0 if none did
	read    bool          // the batch was answered after a read barrier
	barrier time.Duration // time from the start of the Flush until that barrier returned
}

// endBarrier records that the batch's read barrier has returned. It reads only the monotonic clock,
// which costs half as much as time.Now.
func (b *Batch) endBarrier() { b.stamps.read, b.stamps.barrier = true, time.Since(b.start) }

// recordStages reports the stages of a slow batch that took total, and returns how long it waited
// before executing. It returns 0 for a batch that is below all thresholds.
func (b *Batch) recordStages(total time.Duration) (waited time.Duration) {
	rec := b.Recorder
	if b.dataCount == 0 || !rec.WantsStages(total) {
		return 0
	}
	q := slowlog.Request{At: b.start.Add(total + b.Waiter.Waited), Took: total, Commands: b.dataCount}
	switch t := &b.stamps.entry; {
	case t.Index != 0:
		q.Stages, q.Index, q.Followers = slowlog.WriteStages(b.start, total, t), t.Index, t.Followers
	case b.stamps.read:
		q.Stages = slowlog.ReadStages(total, b.stamps.barrier)
	default:
		q.Stages[slowlog.Other] = total
	}
	rec.ObserveWaits(&q.Stages)
	if rec.Slowlog.KeepsRequest(q.At, total) {
		rec.LogRequest(b.Info, b.slowestCommand(), q)
	}
	return q.Stages.Waited()
}

// slowestCommand returns the data command that ran longest or, if none was measured, the first.
func (b *Batch) slowestCommand() (args [][]byte) {
	longest := time.Duration(-1)
	for i := range b.items {
		it := &b.items[i]
		if it.decl != nil && it.runTime(0) > longest {
			args, longest = it.args, it.runTime(0)
		}
		if it.txn == nil {
			continue
		}
		for k, q := range it.txn.dataCommands {
			if it.runTime(k) > longest {
				args, longest = q.Args, it.runTime(k)
			}
		}
	}
	return args
}
