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
	// MaxLarge is the size in bytes of the largest command or transaction that is taken if
	// large ones are logged in pieces. It has room for the longest string, its key and some
	// options.
	MaxLarge = 513 << 20
	// pieceSize is the size of a piece while others write, because they wait until the piece is
	// on the disks. If nobody else writes, a piece is as large as any entry.
	pieceSize = 256 << 10
	// keyRoom lets a value of exactly 1 MiB go into one entry, with its key.
	keyRoom = 4 << 10
)

// maxProposal returns the size of the largest proposal that is accepted at a cluster
// version.
func maxProposal(version uint64) int {
	if version >= feature.Chunks {
		return MaxLarge
	}
	return MaxCommand
}

// inPieces reports whether a proposal is logged in pieces.
func (p *proposer) inPieces(it *batch.Item) bool {
	whole := batch.Whole
	if it.Ticket.Term == 0 { // a follower counts on the exact limit
		whole += keyRoom
	}
	return it.Size > whole && !it.System && (p.machine.Version() >= feature.Chunks || it.Size > MaxCommand)
}

// proposePiece logs the next piece of a large proposal and waits for its outcome. Until
// the last piece is sent, the proposal is certainly not done. Between two pieces it lies
// in the queue like any other. If anything goes wrong with a piece, the proposal begins
// again.
func (p *proposer) proposePiece(it *batch.Item) {
	if p.machine.Version() < feature.Chunks { // it was accepted before this node joined an older cluster
		p.outbox.queue.Refuse([]*batch.Item{it}, api.ErrTooLarge)
		return
	}
	if term, _ := p.leadership.serving(); it.Ticket.Term != 0 && it.Ticket.Term != term { // it would never be taken
		p.outbox.queue.Refuse([]*batch.Item{it}, api.ErrOutdated)
		return
	}
	if !p.rested() {
		p.outbox.queue.PutBack([]*batch.Item{it})
		return
	}
	if it.Pieces == nil {
		p.begin(it)
	}
	start := time.Now()
	size := pieceSize
	if p.outbox.queue.Rest().IsZero() {
		size = maxEntry
	}
	piece := it.Pieces.Next(size)
	part := piece.Proposal()
	f := &flight{writers: []*resp.Writer{p.writer(it.Proto)}, done: make(chan struct{})}
	if piece.Last() {
		part.Whole, part.Ticket, f.items = &it.Proposal.Proposal, it.Ticket, []*batch.Item{it}
	}
	p.seal(f, []entry.Proposal{part})
	p.send(f)
	if piece.Last() {
		return
	}
	if len(f.writers[0].Bytes()) == 0 {
		it.Pieces.Restart()
		p.outbox.queue.PutBack([]*batch.Item{it})
		return
	}
	it.Pieces.Advance()
	p.outbox.queue.Continue(it, time.Since(start), time.Now().Add(p.cfg.LeaderWait))
}

// rested waits until it is time for the next piece. It reports false if something else came
// that is to be logged first.
func (p *proposer) rested() bool {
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
	case <-p.ctx.Done():
	}
	return false
}

// begin has a proposal logged in pieces. The Machine replies nothing to a last piece that does
// not follow the others, as after a change of leaders. Nothing was done then, and all pieces
// are sent again.
func (p *proposer) begin(it *batch.Item) {
	it.Pieces = chunk.Cut(&it.Proposal.Proposal, rand.Uint64(), p.batchVersion(nil))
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
