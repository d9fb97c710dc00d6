package write

import (
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
)

// An effect is what a proposal does to the size of the data. Higher values are less welcome on a full
// disk.
type effect int

const (
	flushes effect = iota
	deletes
	changesMetadata // users, settings, or the state that all groups share
	mayAdd
)

// minRemeasured is the size of the queued writes below which the log's spare file lasts until the disk monitor's
// next check.
const minRemeasured = 1 << 20

// awaitSpace delays the next entry while a compaction frees disk space, or until the disk monitor has
// decided between a leadership transfer and rejecting writes.
func (p *Proposer) awaitSpace() {
	// A log that cannot create a file costs the leader its term, and another process may just have filled the volume.
	if size, r := p.Outbox.Queue.Bytes(), p.State.Raft.Load(); size > minRemeasured && r != nil && size > r.Logs.Unused() {
		p.Disk.Remeasure(p.Tasks.Go)
	}
	waited := p.Disk.Delay(func() bool {
		if p.Disk.RejectsWrites() || !p.Disk.AwaitsCompaction() && !p.Disk.NearReserve() {
			return false
		}
		_, serving := p.Leadership.Serving()
		return serving
	})
	if waited { // the delay is not time without a leader
		p.Outbox.Queue.Idle(time.Now().Add(p.LeaderWait))
	}
}

// admitToReserve returns the proposals that may use the reserve of a full disk, and fails the others with
// ErrDiskFull.
func (p *Proposer) admitToReserve(items []*batch.Item) []*batch.Item {
	claimed, unused := 0, p.State.Raft.Load().Logs.Unused()
	allowance := p.Peers.DeleteAllowance()
	return p.Outbox.Queue.RefuseIf(items, api.ErrDiskFull, func(it *batch.Item) bool {
		var fits bool
		switch size := int64(claimed + it.Size); p.effectOf(&it.Proposal.Proposal) {
		case flushes:
			fits = p.Disk.ClaimForDeletes(size, unused, true)
		case deletes:
			fits = size <= allowance && p.Disk.ClaimForDeletes(size, unused, false)
		case changesMetadata:
			fits = p.Disk.ClaimForMetadata(int64(it.Size), int64(claimed), allowance)
		case mayAdd:
			return !it.System // the cluster's own commands, such as the steps of a slot move, always pass
		}
		if fits {
			claimed += it.Size
		}
		return !fits
	})
}

// effectOf returns the highest effect of a proposal's writes.
func (p *Proposer) effectOf(proposal *entry.Proposal) effect {
	if proposal.System {
		if len(proposal.Commands) == 1 && isMetadata(proposal.Commands[0].Args) {
			return changesMetadata
		}
		return mayAdd
	}
	highest := flushes
	for i := range proposal.Commands {
		if c := &proposal.Commands[i]; !c.Read {
			decl, err := p.Machine.Lookup(c.Args)
			if err != nil {
				return mayAdd
			}
			highest = max(highest, commandEffect(decl))
		}
	}
	return highest
}

// isMetadata reports whether a system command changes users, settings, or the state that all groups share.
func isMetadata(args [][]byte) bool {
	return system.ForClients(args) || len(args) > 0 && string(args[0]) == system.CmdCommon
}

// commandEffect counts as deletes the writes that Redis allows above maxmemory. The flags of scripts
// and of RAFT.* commands do not show what they store. A read that is logged with the writes stores nothing.
func commandEffect(decl *spec.Command) effect {
	decl, _ = decl.Bare()
	switch name := decl.FullName(); {
	case name == "flushall" || name == "flushdb":
		return flushes
	case decl.Kind != spec.Write, name == "script|flush" || name == "function|flush" || name == "function|delete":
		return deletes
	case decl.Flags&spec.DenyOOM != 0 || decl.Group == spec.Scripting || strings.HasPrefix(name, "raft."):
		return mayAdd
	}
	return deletes
}

// FailForSpace fails the queued proposals and the entries in flight, because no quorum can store them.
// The entries are in the local log, and may commit once there is space.
func (o *Outbox) FailForSpace() {
	o.Queue.Refuse(o.Queue.TakeAll(), api.ErrDiskFull)
	for _, f := range o.entries() {
		o.abort(f, api.ErrUnknownNoSpace)
	}
}
