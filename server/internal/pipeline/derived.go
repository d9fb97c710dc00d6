package pipeline

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/users"
)

// A Reader runs a read in place of Machine.Read, and has the same contract.
type Reader func(p *api.Content, now int64, w *resp.Writer) error

// ReadDerived runs a session command that reads state derived from the keyspace, and names no keys. It waits for the
// session's read level and calls read, again after each fsm.ErrTickNeeded. The batch must be empty.
func (b *Batch) ReadDerived(read func(now int64) error) error {
	if b.Refusal != nil && !isNotLeader(b.Refusal) {
		b.Failure = b.Refusal
		return b.Refusal
	}
	now, err := b.awaitLevel(true)
	if err != nil {
		b.Refusal, b.Failure = err, err
		return err
	}
	if b.Route.ShardState().Sharded() || b.cfg.Buffers.LimitsReads() {
		if err := b.beginQuery(); err != nil {
			return err
		}
	}
	b.reader = func(_ *api.Content, now int64, _ *resp.Writer) error { return read(now) }
	defer func() { b.reader = nil }()
	return b.readAtLevel(new(api.Content), now, nil)
}

// beginQuery waits until the session command may build its reply.
func (b *Batch) beginQuery() error {
	if b.query == nil {
		b.query = b.cfg.Buffers.AwaitQuery(b.Session.Context())
	}
	return b.Session.Context().Err()
}

func (b *Batch) readMachine(p *api.Content, now int64, w *resp.Writer) error {
	if b.readErr != nil {
		return b.readErr
	}
	if b.reader != nil {
		return b.reader(p, now, w)
	}
	return b.cfg.Machine.Read(p, now, w)
}

// EachLocal calls fn for each session command with the account that will run it. a runs the first command.
func (t *Transaction) EachLocal(a *users.Account, fn func(*Queued, *users.Account)) {
	for i := range t.Queue {
		if q := &t.Queue[i]; q.Local != nil {
			fn(q, a)
			a = q.Local.NextAccount(q, a)
		}
	}
}
