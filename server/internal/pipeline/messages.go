package pipeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file handles the commands that only publish a message, such as PUBLISH. They join the batch, and their messages are
// sent once all earlier commands have been answered. Reads run only while the replies are written, so writeReplies leaves a
// gap for each such reply. It sends the messages together and fills the gaps before the output goes to the client.

// maxHeldReplies is how many bytes of replies may wait behind a gap, so that more messages share a round trip to the leader.
const maxHeldReplies = 1 << 20

// A Publication is a command that publishes a message, and replies with the number of receivers.
type Publication struct {
	api.Message
	Decl *spec.Command
	Args [][]byte
	// ToSelf is set if the client receives the message, which must then directly follow the reply.
	ToSelf bool
	// Err is set if the message was not sent.
	Err error

	item   int // index in Batch.items
	offset int // where the reply's gap is in the output
	end    int // where the reply ends in the buffer that fills the gaps
}

// publications holds the Publications of one batch, in order.
type publications struct {
	list    []Publication
	sent    int // list[:sent] are answered
	reached int // list[sent:reached] have gaps
}

// AddPublication appends p to the batch. If silent is set, its reply is dropped.
func (b *Batch) AddPublication(p Publication, silent bool) {
	if b.Stopped() {
		return
	}
	b.push(item{args: p.Args, db: b.db(), silent: silent, publishes: true}, 0, 0)
	p.item = len(b.items) - 1
	b.workspace.publications.list = append(b.workspace.publications.list, p)
	b.publishes = true
}

// leaveGap reserves the place of the next publication's reply.
func (b *Batch) leaveGap() {
	ps := &b.workspace.publications
	p := &ps.list[ps.reached]
	p.offset = b.Out.Replies.Mark()
	if ps.reached++; p.ToSelf {
		b.fillGaps()
		b.Out.MovePushes(b.Out.Replies)
	}
}

// gaps returns the publications whose replies are missing from the output.
func (b *Batch) gaps() []Publication {
	if !b.publishes {
		return nil
	}
	ps := &b.workspace.publications
	return ps.list[ps.sent:ps.reached]
}

// fillGaps sends the messages that have gaps, and inserts their replies into the output.
func (b *Batch) fillGaps() {
	gaps := b.gaps()
	if len(gaps) == 0 {
		return
	}
	for i := range gaps {
		if p := &gaps[i]; b.usersChanged() {
			p.Err = b.Identity.Reauthorize(p.Decl, p.Args)
			b.items[p.item].refused = p.Err != nil
		}
	}
	start := b.cfg.Now()
	b.Session.SendMessages(gaps)
	took := b.cfg.Now().Sub(start)
	b.Waiter.Waited += took // the data commands are not charged for it
	b.bufferedPool.Borrow(b.buffered)
	mark := b.buffered.Mark()
	for i := range gaps {
		b.answerPublication(&gaps[i], took/time.Duration(len(gaps)))
		gaps[i].end = b.buffered.Mark() - mark
	}
	insertReplies(b.Out.Replies, gaps, b.buffered.Bytes()[mark:])
	b.buffered.Truncate(mark)
	b.workspace.publications.sent += len(gaps)
	b.mark = b.Out.Replies.Mark()
}

// answerPublication records p in the statistics, and appends its reply to b.buffered.
func (b *Batch) answerPublication(p *Publication, took time.Duration) {
	it, w, rec := &b.items[p.item], b.buffered, b.Recorder
	if it.refused {
		rec.Rejected(p.Decl)
	} else {
		rec.Call(p.Decl, took, p.Err != nil)
		rec.ObserveLatency(p.Decl, took)
		rec.LogIfSlow(b.Info, p.Args, took)
	}
	mark := w.Mark()
	if p.Err != nil {
		b.WriteError(w, b.Route.WireError(p.Err, nil))
	} else {
		w.Int(int64(p.Receivers + p.Remote))
	}
	if it.silent {
		w.Truncate(mark)
	}
}

// insertReplies inserts each publication's part of replies into w, at its gap.
func insertReplies(w *resp.Writer, gaps []Publication, replies []byte) {
	end := w.Mark()
	w.Raw(replies)
	out := w.Bytes()
	if len(out) < end+len(replies) { // w has refused the memory
		return
	}
	for i, p := range slices.Backward(gaps) {
		from := 0
		if i > 0 {
			from = gaps[i-1].end
		}
		shiftRight(out[p.offset:end+p.end], p.end)
		copy(out[p.offset+from:], replies[from:p.end])
		end = p.offset
	}
}

// shiftRight moves the bytes of b by n places. It copies in steps, because a long copy cannot be preempted.
func shiftRight(b []byte, n int) {
	const step = 1 << 20
	for end := len(b) - n; end > 0; end -= step {
		from := max(end-step, 0)
		copy(b[from+n:], b[from:end])
	}
}

// publicationOf returns the publication of the item with the given index.
func (b *Batch) publicationOf(item int) *Publication {
	list := b.workspace.publications.list
	i, _ := slices.BinarySearchFunc(list, item, func(p Publication, item int) int { return cmp.Compare(p.item, item) })
	return &list[i]
}
