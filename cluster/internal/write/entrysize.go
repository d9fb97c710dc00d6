package write

import (
	"math"
	"time"
)

// A connection has one entry in flight, so its bulk load pays a round trip per entry. Entries therefore
// grow until the round trip is a small part of their commit, and shrink again before they hold up other
// clients for much longer than that.
const (
	maxEntryScale = 3 // entries have up to maxEntryBytes<<maxEntryScale bytes

	// The range for the commit time of a full entry, in round trips.
	minFullCommit, maxFullCommit = 5, 10

	// memoryPerByte is the free memory that each byte of a larger entry needs. hashicorp/raft reads up to 64
	// entries at once, whatever their size, and a node that restarts or catches up holds several such batches.
	memoryPerByte = 4 * 64
	// diskPerByte is the same for the disk, whose reserve covers only entries of the usual size in flight. A byte
	// is stored in the log and in the next snapshot.
	diskPerByte = 2 * maxOverlapping
)

// EntrySize returns the bytes of proposals that fit into the next entry. It is safe for concurrent use.
func (p *Proposer) EntrySize() int {
	scale := p.entryScale.Load()
	if scale == 0 {
		return maxEntryBytes
	}
	if _, serving := p.Leadership.Serving(); !serving || p.Disk.RejectsWrites() || p.Evictor != nil && p.Evictor.WriteRate() > 0 {
		return maxEntryBytes
	}
	return maxEntryBytes << min(scale, p.scaleLimit())
}

// scaleLimit returns the highest scale that the members' memory and this node's disk allow.
func (p *Proposer) scaleLimit() int32 {
	return affordableScale(p.freeMemory(), p.Disk.Headroom())
}

// freeMemory returns the bytes that every member can still allocate.
func (p *Proposer) freeMemory() int64 {
	if p.Evictor == nil {
		return math.MaxInt64
	}
	return p.Evictor.Room()
}

// affordableScale returns the highest scale for the given free bytes.
func affordableScale(memory, disk int64) (scale int32) {
	for scale < maxEntryScale && 2*maxEntryBytes<<scale <= min(memory/memoryPerByte, disk/diskPerByte) {
		scale++
	}
	return scale
}

// resizeEntries adapts EntrySize to an entry that was applied.
func (p *Proposer) resizeEntries(f *Inflight) {
	if len(f.data) > maxEntryBytes/2 {
		p.entryScale.Store(nextScale(p.entryScale.Load(), f, p.Peers.QuorumRoundTrip()))
	}
}

func nextScale(scale int32, f *Inflight, roundTrip time.Duration) int32 {
	switch took := f.committed.Sub(f.proposed); {
	case f.cut || took > maxFullCommit*roundTrip: // what follows a cut is logged again
		return max(scale-1, 0)
	case len(f.data) > maxEntryBytes<<scale/2 && took < minFullCommit*roundTrip:
		return min(scale+1, maxEntryScale)
	}
	return scale
}
