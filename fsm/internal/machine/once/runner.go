// Package once runs a command at most once, and repeats its reply to a retry. It implements RAFT.SESSION and
// the prefixes RAFT.ONCE and RAFT.IDEMPOTENT on a replycache.Store, and leaves running the wrapped command to its
// caller.
//
// Replies are stored as recordings that yield both RESP2 and RESP3. A session keeps the replies with the
// highest sequence numbers, and rejects any number up to the highest that it has dropped. A limit can
// therefore lose a reply, but never runs a command twice. Idempotency keys are unordered, so none is evicted
// early; new ones are rejected instead.
package once

import (
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// Runner runs the deduplicated commands of log entries.
type Runner struct {
	// Memory meters the recorded replies.
	Memory *workmem.Meter

	recorder resp.Writer
	// A transaction drops no stored reply before its last command, so that its attempts stay valid.
	untrimmed []uint64 // the sessions that it has used
	limit     int64    // Call.replyLimit before the transaction used its first session
	// replyBytes counts the replies stored since the entry began or a transaction ended. It caps what the
	// next transaction stores, so it is replicated behavior.
	replyBytes int
}

// Command runs the command that follows a prefix.
type Command func(w *resp.Writer) error

// BeginEntry must precede the commands of each log entry.
func (r *Runner) BeginEntry() { r.replyBytes = 0 }

// Once implements RAFT.ONCE. If inTransaction is set, EndTransaction must follow.
func (r *Runner) Once(c *Call, inTransaction bool, run Command, w *resp.Writer) error {
	t, err := c.Attempt()
	if err != nil {
		return err
	}
	if len(r.untrimmed) == 0 {
		r.limit = c.replyLimit()
	}
	if t.done {
		replay(t.reply, w)
	} else {
		text, err := r.record(c, run, w)
		if err != nil {
			return err
		}
		if !inTransaction || r.replyBytes <= replycache.MaxSessionBytes { // otherwise store only that it ran
			t.reply.Text, r.replyBytes = text, r.replyBytes+len(text)
		}
		c.Store.Put(t.session, t.seq, t.reply)
	}
	c.Store.Renew(t.session, c.Now)
	if inTransaction {
		r.untrimmed = append(r.untrimmed, t.session)
	} else {
		c.Store.Trim(t.session)
		c.Store.Shrink(t.session, r.limit)
	}
	return nil
}

// RolledBack forgets the sessions that the running transaction has used.
func (r *Runner) RolledBack() { r.untrimmed = r.untrimmed[:0] }

// EndTransaction enforces the size limits of the sessions that a transaction has used.
func (r *Runner) EndTransaction(store *replycache.Store) {
	for _, id := range r.untrimmed {
		store.Trim(id)
		store.Shrink(id, r.limit)
	}
	r.untrimmed, r.replyBytes = nil, 0
}

// Idempotent implements RAFT.IDEMPOTENT. inner holds the arguments of the wrapped command.
func (r *Runner) Idempotent(c *Call, inner [][]byte, run Command, w *resp.Writer) error {
	tag, err := c.tag(inner)
	name, sum := replycache.NameOf(c.Owner, c.Args[1]), checksum(c.DB, inner)
	stored, done := c.Store.Request(name, c.Now)
	switch {
	case done && stored.Checksum != sum:
		return resp.ErrKeyReused
	case !done && err != nil:
		return err
	case !done && (!c.Store.HasCapacity() || c.Store.PinnedBytes() > c.Allowance):
		return resp.ErrTooManyIdempotencyKeys
	}
	w.Array(2)
	if done {
		w.Int(1)
		replay(stored, w)
		return nil
	}
	w.Int(0)
	text, err := r.record(c, run, w)
	if err == nil {
		c.Store.PutRequest(name, replycache.Reply{Checksum: sum, Tag: tag, Text: text}, c.Now)
	}
	return err
}

// record runs a command, writes its reply to w, and returns the recording to store, or nil if it is
// too long. The recording is identical on all replicas and valid until the next call. The error is a
// limit that left the command without effect, so that a retry may run it.
func (r *Runner) record(c *Call, run Command, w *resp.Writer) ([]byte, error) {
	rec := &r.recorder
	rec.Record(replycache.MaxReply, w != nil)
	rec.SetGuard(r.Memory)
	err := run(rec)
	if dispatch.Aborts(err, c.System.Effective()) {
		*rec = resp.Writer{}
		return nil, err
	}
	if err != nil {
		dispatch.WriteError(rec, 0, err)
	}
	w.Replay(rec.Bytes())
	if rec.TooLong() {
		*rec = resp.Writer{} // release the oversized buffer
		return nil, nil
	}
	return rec.Bytes(), nil
}

func replay(stored replycache.Reply, w *resp.Writer) {
	if len(stored.Text) == 0 {
		w.Error(resp.ErrReplyNotKept)
	} else {
		w.Replay(stored.Text)
	}
}
