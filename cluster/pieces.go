package cluster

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
	MaxCommand = 16 << 20
	maxEntry   = 1 << 20   // bytes in one entry
	maxQueued  = 256 << 20 // bytes of pending proposals
	// MaxLarge is the maximum size in bytes of a command or transaction when chunking is available.
	// It fits the longest string plus its key and options.
	MaxLarge = 513 << 20
	// chunkSize is the chunk size while other clients write, since they wait for each chunk to be
	// synced. Otherwise a chunk fills a whole entry.
	chunkSize = 256 << 10
	// keyAllowance lets a value of exactly 1 MiB fit in one entry with its key.
	keyAllowance = 4 << 10
)

// maxProposal returns the maximum proposal size at a cluster version.
func maxProposal(version uint64) int {
	if version >= feature.Chunks {
		return MaxLarge
	}
	return MaxCommand
}

// needsChunking reports whether a proposal must be split into chunks.
func (p *proposer) needsChunking(it *batch.Item) bool {
	whole := batch.Whole
	if it.Ticket.Term == 0 { // forwarding followers rely on the exact limit
		whole += keyAllowance
	}
	return it.Size > whole && !it.System && (p.machine.Version() >= feature.Chunks || it.Size > MaxCommand)
}

// proposeChunk proposes the next chunk of a large proposal and waits for the outcome. The proposal
// has no effect until its last chunk, and returns to the queue between chunks. If a chunk fails,
// the proposal starts over.
func (p *proposer) proposeChunk(it *batch.Item) {
	if p.machine.Version() < feature.Chunks { // accepted before this node joined an older cluster
		p.outbox.queue.Refuse([]*batch.Item{it}, api.ErrTooLarge)
		return
	}
	if term, _ := p.leadership.serving(); it.Ticket.Term != 0 && it.Ticket.Term != term { // Apply would reject the stale ticket
		p.outbox.queue.Refuse([]*batch.Item{it}, api.ErrOutdated)
		return
	}
	if !p.awaitChunkDelay() {
		p.outbox.queue.PutBack([]*batch.Item{it})
		return
	}
	if it.Pieces == nil {
		p.startChunking(it)
	}
	start := time.Now()
	size := chunkSize
	if p.outbox.queue.Rest().IsZero() {
		size = maxEntry
	}
	next := it.Pieces.Next(size)
	part := next.Proposal()
	f := &inflight{writers: []*resp.Writer{p.writer(it.Proto)}, done: make(chan struct{})}
	if next.Last() {
		part.Whole, part.Ticket, f.items = &it.Proposal.Proposal, it.Ticket, []*batch.Item{it}
	}
	p.seal(f, []entry.Proposal{part})
	p.send(f)
	if next.Last() {
		return
	}
	if len(f.writers[0].Bytes()) == 0 {
		it.Pieces.Restart()
		p.outbox.queue.PutBack([]*batch.Item{it})
		return
	}
	it.Pieces.Advance()
	p.outbox.queue.Continue(it, time.Since(start), time.Now().Add(p.leaderWait))
}

// awaitChunkDelay waits until the next chunk is due. It returns false if another proposal arrives
// first.
func (p *proposer) awaitChunkDelay() bool {
	rest := time.Until(p.outbox.queue.Rest())
	if rest <= 0 {
		return true
	}
	t := time.NewTimer(rest)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-p.outbox.queue.Ready():
	case <-p.tasks.ctx.Done():
	}
	return false
}

// startChunking splits a proposal into chunks. The state machine gives an empty reply to a final
// chunk that is out of sequence, as after a leader change. Nothing was applied in that case, so all
// chunks are sent again.
func (p *proposer) startChunking(it *batch.Item) {
	it.Pieces = chunk.Cut(&it.Proposal.Proposal, rand.Uint64(), p.state.batchVersion(nil))
	done := it.Done
	it.Done = func(reply []byte, err error) {
		if err == nil && len(reply) == 0 {
			it.Pieces.Restart()
			p.outbox.queue.PutBack([]*batch.Item{it})
			return
		}
		done(reply, err)
	}
}
