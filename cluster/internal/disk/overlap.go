package disk

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// The library sends an entry to the followers only when StoreLogs has returned. So on the leader,
// StoreLogs returns as soon as the write has begun, and all disks work at once. The library then
// counts a copy that is not durable yet. Durable and Await take that back (cluster/DESIGN.md, "Both
// disks at once").

// pending is an append that the library takes for done.
type pending struct {
	entries []*raft.Log
	done    chan struct{} // closed when the write has ended
	err     error         // set before that
}

func (p *pending) first() uint64 { return p.entries[0].Index }

// Durable lowers an index of the log to the last one that is on this disk. The caller must have got
// the index before the call.
func (d *Disk) Durable(index uint64) uint64 {
	if p := d.pending.Load(); p != nil {
		return min(index, p.first()-1)
	}
	return index
}

// Await waits until an entry that was stored is on this disk. It returns false if it never will be:
// the process is about to end then.
func (d *Disk) Await(index uint64) bool {
	p := d.pending.Load()
	if p == nil || index < p.first() {
		return true
	}
	<-p.done
	return p.err == nil
}

// Overlaps reports whether the write that is under way is one that the library does not wait for.
func (d *Disk) Overlaps() bool { return d.pending.Load() != nil }

// settle waits for the pending append. Every other write comes after it.
func (d *Disk) settle() error {
	p := d.pending.Load()
	if p == nil {
		return nil
	}
	<-p.done
	return p.err
}

// overlaps reports whether the library may go on before these entries are durable. It acts on its
// own entries by its own count, so those must not be early.
func (g *guardedLog) overlaps(es []*raft.Log) bool {
	own := func(e *raft.Log) bool { return e.Type != raft.LogCommand }
	return g.early != nil && len(es) > 0 && g.d.cfg.Proposes() && !slices.ContainsFunc(es, own)
}

// begin appends entries, and returns as soon as only a broken disk could keep them from being stored.
// If the store cannot know that before, it returns when they are durable.
func (g *guardedLog) begin(es []*raft.Log) error {
	d, p := g.d, &pending{entries: es, done: make(chan struct{})}
	answer := make(chan error, 1)
	go func() {
		early := false
		p.err = d.timed(func() error {
			return g.early.StoreLogsEarly(es, func() {
				early = true
				d.pending.Store(p)
				answer <- nil
				faults.AwaitDisk()
				faults.SlowDisk()
			})
		})
		switch {
		case !early:
			answer <- p.err
		case p.err != nil: // it stays pending for ever
			d.cfg.Fail(fmt.Errorf("the Raft log cannot be written: %w", p.err))
		default:
			d.pending.Store(nil)
		}
		close(p.done)
	}()
	return <-answer
}

// early returns the store as one that tells when an append has begun, or nil if it cannot.
func early(logs raft.LogStore) logstore.EarlyStore {
	if e, ok := logs.(logstore.EarlyStore); ok && e.StoresEarly() {
		return e
	}
	return nil
}

// getPending looks for an entry among those that are being written.
func (d *Disk) getPending(index uint64, log *raft.Log) bool {
	p := d.pending.Load()
	if p == nil || index < p.first() || index-p.first() >= uint64(len(p.entries)) {
		return false
	}
	*log = *p.entries[index-p.first()]
	return true
}

// LastIndex counts the entries that are being written.
func (g *guardedLog) LastIndex() (uint64, error) {
	if p := g.d.pending.Load(); p != nil {
		return p.entries[len(p.entries)-1].Index, nil
	}
	return g.LogStore.LastIndex()
}
