package disk

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// hashicorp/raft replicates an entry only after StoreLogs returns. To overlap the leader's write
// with replication, StoreLogs on the leader returns as soon as the write has started. Raft then
// counts the leader's copy toward the quorum before it is durable, so callers must use DurableIndex
// or AwaitDurable before relying on a commit. See cluster/DESIGN.md.

// pendingAppend is an append in flight that Raft considers complete.
type pendingAppend struct {
	entries []*raft.Log
	started chan error    // receives the result for Raft
	done    chan struct{} // closed when the write finishes
	err     error         // valid once done is closed
}

func (p *pendingAppend) first() uint64 { return p.entries[0].Index }

// DurableIndex returns index, lowered if necessary to the last entry that is durable on this disk.
// The caller must have read index from Raft before the call.
func (d *Disk) DurableIndex(index uint64) uint64 {
	if p := d.pending.Load(); p != nil {
		return min(index, p.first()-1)
	}
	return index
}

// AwaitDurable blocks until the already appended entry at index is durable on this disk. It returns
// false if the write failed, in which case the process is about to exit.
func (d *Disk) AwaitDurable(index uint64) bool {
	p := d.pending.Load()
	if p == nil || index < p.first() {
		return true
	}
	<-p.done
	return p.err == nil
}

// HasPendingAppend reports whether an append that Raft considers complete is still being written.
func (d *Disk) HasPendingAppend() bool { return d.pending.Load() != nil }

// awaitPending waits for the pending append, if any, to finish. Every other write must call it
// first.
func (d *Disk) awaitPending() error {
	p := d.pending.Load()
	if p == nil {
		return nil
	}
	<-p.done
	return p.err
}

// canOverlap reports whether Raft may continue before es is durable. Only commands qualify: Raft
// acts on its internal entries using its own commit index, which Durable cannot correct.
func (g *guardedLog) canOverlap(es []*raft.Log) bool {
	isInternal := func(e *raft.Log) bool { return e.Type != raft.LogCommand }
	return g.early != nil && len(es) > 0 && g.d.cfg.IsLeader() && !slices.ContainsFunc(es, isInternal)
}

// appendOverlapped starts an append and returns as soon as only an I/O error could make it fail. If
// the store cannot guarantee that early, it returns when the entries are durable.
func (g *guardedLog) appendOverlapped(es []*raft.Log) error {
	p := &pendingAppend{entries: es, started: make(chan error, 1), done: make(chan struct{})}
	select {
	case g.idleWriter <- p:
	default:
		go g.writeAppends(p)
	}
	return <-p.started
}

// writeAppends writes p and then further appends, until the node stops. Growing the stack of a new
// goroutine would add 3% to the CPU time of each append.
func (g *guardedLog) writeAppends(p *pendingAppend) {
	for {
		g.writeAppend(p)
		select {
		case p = <-g.idleWriter:
		case <-g.d.cfg.Stopped:
			return
		}
	}
}

func (g *guardedLog) writeAppend(p *pendingAppend) {
	d, early := g.d, false
	p.err = d.timed(func() error {
		return g.early.StoreLogsEarly(p.entries, func() {
			early = true
			d.pending.Store(p)
			p.started <- nil
			faults.AwaitDisk()
			faults.SlowDisk()
			faults.LimitRate(p.entries)
		})
	})
	switch {
	case !early:
		p.started <- p.err
	case p.err != nil: // the append stays pending forever
		d.cfg.Fail(fmt.Errorf("cannot write the Raft log: %w", p.err))
	default:
		d.pending.Store(nil)
	}
	close(p.done)
}

// asEarlyStore returns logs as an EarlyStore, or nil if it does not support StoreLogsEarly.
func asEarlyStore(logs raft.LogStore) logstore.EarlyStore {
	if e, ok := logs.(logstore.EarlyStore); ok && e.StoresEarly() {
		return e
	}
	return nil
}

// getPending looks up an entry in the pending append.
func (d *Disk) getPending(index uint64, log *raft.Log) bool {
	p := d.pending.Load()
	if p == nil || index < p.first() || index-p.first() >= uint64(len(p.entries)) {
		return false
	}
	*log = *p.entries[index-p.first()]
	return true
}

// LastIndex includes the pending append.
func (g *guardedLog) LastIndex() (uint64, error) {
	if p := g.d.pending.Load(); p != nil {
		return p.entries[len(p.entries)-1].Index, nil
	}
	return g.LogStore.LastIndex()
}
