package pipeline

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/route"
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

// ReadHeld runs a read without keys at the session's level, and returns the slots that the group held meanwhile. Unless
// slot is negative, the group must own it. Only routed sessions call it.
func (b *Batch) ReadHeld(slot int, read func() (shard.Table, error)) (shard.Table, error) {
	now, err := b.awaitLevel(true)
	if err == nil && slot >= 0 {
		_, err = b.Gate.AwaitOnce(b.Session.Context(), route.OnSlot(slot))
	}
	if due, ok := b.cfg.Machine.NextDue(); err == nil && ok && due <= now && b.Route.Level().Kind != api.Unbounded {
		err = b.cfg.Barriers.Tick(b.Session.Context(), now)
	}
	if err == nil && b.cfg.Buffers.LimitsReads() {
		err = b.beginQuery()
	}
	if err != nil {
		return nil, err
	}
	return read()
}

// Resolve returns the arguments of a blocking read with each "$" replaced by its stream's last ID.
func (b *Batch) Resolve(decl *spec.Command, args [][]byte) ([][]byte, error) {
	key, _ := spec.FirstKey(decl, args)
	p := api.Content{DB: b.db(), Commands: []api.Command{{Args: args, Read: true}}}
	_, err := b.ReadHeld(resp.Slot(key), func() (shard.Table, error) {
		b.probe(&p)
		return nil, nil
	})
	return p.Commands[0].Args, err
}
