package write

import (
	"math/rand/v2"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

const (
	// MaxCommand is the maximum size in bytes of a command or transaction below cluster version 4.
	MaxCommand    = 16 << 20
	maxEntryBytes = 1 << 20 // bytes in one entry, unless the followers are distant
	// maxStartedBytes limits the total size of the proposals whose chunks are being logged, not counting the largest.
	maxStartedBytes = 256 << 20
	// minWaiterBytes is the memory that blocked commands from followers may always use, even if less is free.
	minWaiterBytes = 256 << 20
	// MaxLarge is the maximum size in bytes of a command or transaction when chunking is available.
	// It fits the longest string plus its key and options.
	MaxLarge = 513 << 20
	// ChunkSize is the size of a chunk when other clients are also writing. It is small because
	// their writes wait for each chunk to be synced. With no other writers, a chunk fills a whole
	// entry.
	ChunkSize = 256 << 10
	// KeyAllowance is extra space allowed in an entry, so that a value of exactly 1 MiB fits in it
	// together with its key.
	KeyAllowance = 4 << 10
)

// maxProposal returns the maximum proposal size at a cluster version.
func maxProposal(version uint64) int {
	if version >= feature.Chunks {
		return MaxLarge
	}
	return MaxCommand
}

// needsChunking reports whether a proposal must be split into chunks.
func (p *Proposer) needsChunking(it *batch.Item) bool {
	whole := batch.MaxUnchunked
	if it.Ticket.Term == 0 { // not for forwarded proposals, because followers rely on the exact limit
		whole += KeyAllowance
	}
	return it.Size > whole && !it.System && (p.Machine.Version() >= feature.Chunks || it.Size > MaxCommand)
}

// proposeChunk proposes the next chunk of a large proposal and waits for the outcome. The proposal
// has no effect until its last chunk, and returns to the queue between chunks. If a chunk fails,
// the proposal starts over.
func (p *Proposer) proposeChunk(it *batch.Item) {
	if p.Machine.Version() < feature.Chunks { // the proposal was accepted before this node joined a cluster at an older version
		p.Outbox.Queue.Refuse([]*batch.Item{it}, api.ErrTooLarge)
		return
	}
	if term, _ := p.Leadership.Serving(); it.Ticket.Term != 0 && it.Ticket.Term != term { // Apply would reject the stale ticket
		p.Outbox.Queue.Refuse([]*batch.Item{it}, api.ErrOutdated)
		return
	}
	if !p.awaitChunkDelay() {
		p.Outbox.Queue.PutBack([]*batch.Item{it})
		return
	}
	if it.Chunks == nil {
		p.startChunking(it)
	}
	start := time.Now()
	size := ChunkSize
	if p.Outbox.Queue.NextChunkAt().IsZero() {
		size = maxEntryBytes
	}
	next := it.Chunks.Next(size)
	part := next.Proposal()
	f := &Inflight{Writers: []*resp.Writer{p.writer(it.Proto)}, done: make(chan struct{})}
	if next.Last() {
		part.Whole, part.Ticket, f.items = &it.Proposal.Proposal, it.Ticket, []*batch.Item{it}
		f.leased = it.Lease != nil
	} else {
		f.partial = it
	}
	p.buildBatch(f, []entry.Proposal{part})
	p.send(f)
	if next.Last() || f.abandoned {
		return
	}
	if len(f.Writers[0].Bytes()) == 0 {
		it.Chunks.Restart()
		p.Outbox.Queue.PutBack([]*batch.Item{it})
		return
	}
	it.Chunks.Advance()
	p.Outbox.Queue.Continue(it, time.Since(start), time.Now().Add(p.LeaderWait))
}

// awaitChunkDelay waits until the next chunk is due. It returns false if another proposal arrives
// first.
func (p *Proposer) awaitChunkDelay() bool {
	rest := time.Until(p.Outbox.Queue.NextChunkAt())
	if rest <= 0 {
		return true
	}
	t := time.NewTimer(rest)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-p.Outbox.Queue.Ready():
	case <-p.Tasks.Ctx.Done():
	}
	return false
}

// startChunking splits a proposal into chunks. The state machine gives an empty reply to a final
// chunk that is out of sequence, as after a leader change. Nothing was applied in that case, so all
// chunks are sent again.
func (p *Proposer) startChunking(it *batch.Item) {
	it.Chunks = chunk.Split(&it.Proposal.Proposal, rand.Uint64(), p.State.BatchVersion(nil))
	done := it.Done
	it.Done = func(reply []byte, err error) {
		if err == nil && len(reply) == 0 {
			it.Chunks.Restart()
			p.Outbox.Queue.PutBack([]*batch.Item{it})
			return
		}
		done(reply, err)
	}
}
