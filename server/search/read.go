package search

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/search/errcode"
)

const (
	// maxWait is how long a query waits for its index to be built or updated. Its own timeout starts afterwards.
	maxWait = 30 * time.Second
	// slowQuery is the duration from which an index's next query yields to writers as other long reads do.
	slowQuery = 2 * time.Millisecond
)

// ErrShardedTransaction refuses a query inside MULTI.
const ErrShardedTransaction resp.Error = "ERR with several groups, a transaction cannot query a search index"

// ErrDropping refuses a command for an index whose documents are being deleted. The index is not gone until they are.
const ErrDropping resp.Error = "TRYAGAIN the documents of a dropped index with this name are still being deleted"

const (
	errBehind   resp.Error = "TRYAGAIN The index is being built or updated on this node; see INFO search"
	errTimeout  resp.Error = "Timeout limit was reached"
	errInternal resp.Error = "ERR the query failed with an internal error; see the node's log"
)

// A Call is one command whose first argument is an index or alias. Its arity is checked.
type Call struct {
	Args [][]byte
	User string // owns the cursor that the call opens or uses
	// Authorize returns an error unless the user may read all keys that the index covers.
	Authorize func(*schema.Definition) error
}

// A Reply writes the result of a Call. It holds no view and no lock.
type Reply = func(*resp.Writer) error

// A job is a parsed Call.
type job struct {
	Call
	table   *table // in which its index was found
	indexer *indexer
	op      operation
	engine  *Engine
	partial bool // the parts come from several groups
}

// Read answers a call. The caller has run a read barrier, whose result is now. As in Machine.Read, the error may be
// fsm.ErrTickNeeded.
//
// Concurrent queries can fail for lack of memory although each would fit alone. Read retries such queries one at a
// time.
func (e *Engine) Read(ctx context.Context, c Call, now int64) (Reply, error) {
	const maxRetries, retryPause, maxQueueing = 3, 20 * time.Millisecond, 5 * time.Second
	crowded := e.running.Add(1) > 1
	defer e.running.Add(-1)
	reply, err := e.read(ctx, c, now)
	if !errors.Is(err, resp.ErrWorkingMemory) || !crowded && e.running.Load() == 1 {
		return reply, err
	}
	select {
	case e.retrying <- struct{}{}:
		defer func() { <-e.retrying }()
	case <-time.After(maxQueueing):
		return nil, err
	case <-ctx.Done():
		return nil, err
	}
	for i := 0; i < maxRetries && errors.Is(err, resp.ErrWorkingMemory); i++ {
		time.Sleep(retryPause)
		reply, err = e.read(ctx, c, now)
	}
	return reply, err
}

func (e *Engine) read(ctx context.Context, c Call, now int64) (Reply, error) {
	for {
		if e.Groups != nil && e.Machine.Shards().Sharded() {
			return e.readGroups(ctx, c, now)
		}
		j, err := e.parse(e.current(), c)
		if err != nil {
			return nil, err
		}
		var p *part
		if j.op.needsIndex() {
			p, err = e.runAlone(ctx, j, now, scope{})
		}
		switch {
		case errors.Is(err, errOutdated):
		case err != nil:
			return nil, err
		case e.Groups == nil || !e.Machine.Shards().Sharded(): // else the view may lack slots
			return j.reply(ctx, []*part{p})
		}
	}
}

// A Transaction is an EXEC without writes.
type Transaction struct {
	Data  *entry.Proposal // its data commands and watches
	Calls []Call
}

// ReadTransaction runs a transaction on one view. It writes the reply of the data commands like
// Machine.Read, and returns a Reply for each call unless there is an error or a watched key has changed.
func (e *Engine) ReadTransaction(ctx context.Context, txn Transaction, now int64, w *resp.Writer) ([]Reply, error) {
	mark, proto := w.Mark(), w.Proto()
	replies, err := e.tryTransaction(ctx, txn, now, w)
	for errors.Is(err, errOutdated) {
		replies, err = e.tryTransaction(ctx, txn, now, w)
	}
	if err != nil || len(txn.Data.Watches) == 0 {
		return replies, err
	}
	// A key that is unchanged now was also unchanged in the view.
	verdict := resp.NewWriter(2, nil)
	err = e.Machine.Read(&entry.Proposal{Atomic: true, Watches: txn.Data.Watches}, now, verdict)
	if err == nil && string(verdict.Bytes()) == "*0\r\n" {
		return replies, nil
	}
	w.Truncate(mark)
	if w.SetProto(proto); err == nil {
		w.NullArray()
	}
	return nil, err
}

func (e *Engine) tryTransaction(ctx context.Context, txn Transaction, now int64, w *resp.Writer) ([]Reply, error) {
	t := e.current()
	jobs, replies := make([]*job, len(txn.Calls)), make([]Reply, len(txn.Calls))
	var indexers []*indexer
	for i, c := range txn.Calls {
		j, err := e.parse(t, c)
		if err != nil {
			replies[i] = e.failedReply(err)
		} else if jobs[i] = j; j.op.needsIndex() {
			indexers = append(indexers, j.indexer)
		}
	}
	l, err := e.lease(ctx, t, indexers, now)
	if err != nil {
		return nil, err
	}
	defer l.release()
	ctx, stop := yieldToApply(ctx, l.PinnedState)
	defer stop()
	if l.System.Shards().Sharded() {
		return nil, ErrShardedTransaction
	}
	if err := l.Read(txn.Data, now, w); err != nil {
		return nil, err
	}
	for i, j := range jobs {
		if j != nil {
			replies[i] = e.answer(ctx, l, j)
		}
	}
	return replies, nil
}

// answer runs one job of a transaction.
func (e *Engine) answer(ctx context.Context, l *lease, j *job) Reply {
	if ctx.Err() != nil { // a short job would not notice
		return e.failedReply(context.Cause(ctx))
	}
	var p *part
	var err error
	if j.op.needsIndex() {
		if p, err = e.run(ctx, l, j, scope{}); err != nil {
			return e.failedReply(err)
		}
	}
	reply, err := j.reply(ctx, []*part{p})
	if err != nil {
		return e.failedReply(err)
	}
	return reply
}

// reply combines the parts of a job.
func (j *job) reply(ctx context.Context, parts []*part) (Reply, error) {
	reply, err := j.op.reply(ctx, j, parts)
	if err != nil {
		return nil, err
	}
	j.indexer.usage.record(j.op)
	return func(w *resp.Writer) error { return writeGuarded(j.engine.Machine, w, reply) }, nil
}

func (e *Engine) failedReply(err error) Reply {
	return func(*resp.Writer) error { return e.ClientError(err) }
}

// ClientError returns an error, which may be nil, as clients get it. Codes are optional because applications compare
// the start of the text: Redis OM for Node.js looks for "Syntax error" there.
func (e *Engine) ClientError(err error) error {
	if e.ErrorCodes {
		return errcode.Add(err)
	}
	return errcode.Plain(err)
}

// parse resolves, authorizes and parses a call.
func (e *Engine) parse(t *table, c Call) (*job, error) {
	def, err := e.resolve(t, c.Args, c.Args[1])
	if err == nil {
		err = c.Authorize(def)
	}
	if err != nil {
		return nil, err
	}
	j := &job{Call: c, table: t, indexer: t.byName[def.Name], engine: e}
	meter := e.Machine.NewMeter()
	if j.op, err = parseOperation(c.Args, def, e.Machine.SearchSettings(), meter); !meter.Finish() {
		return nil, resp.ErrWorkingMemory
	}
	return j, err
}

// resolve returns the definition that an argument of a command names.
func (e *Engine) resolve(t *table, args [][]byte, name []byte) (*schema.Definition, error) {
	if def := t.catalog.Resolve(string(name)); def != nil {
		return def, nil
	}
	if _, dropping := t.catalog.ResolveDrop(string(name)); dropping {
		return nil, ErrDropping
	}
	if v := e.Machine.Version(); v != 0 && v < feature.Search {
		return nil, resp.Error(resp.UnknownCommand(args).Error() + "(" + feature.Unavailable(feature.Search, v) + ")")
	}
	if slices.Contains([]string{"FT.INFO", "FT.TAGVALS"}, spec.Upper(args[0])) {
		return nil, schema.ErrUnknownIndex
	}
	return nil, schema.NoSuchIndex(string(name))
}

// lease is like acquire, but waits for at most maxWait and checks the view.
func (e *Engine) lease(ctx context.Context, t *table, list []*indexer, now int64) (*lease, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, maxWait, errBehind)
	defer cancel()
	l, err := e.acquire(ctx, list...)
	if err != nil {
		return nil, err
	}
	if err := l.check(t.catalog, now); err != nil {
		l.release()
		return nil, err
	}
	return l, nil
}

// runAlone runs a job on a view of its own.
func (e *Engine) runAlone(ctx context.Context, j *job, now int64, s scope) (*part, error) {
	if x := j.indexer; x.slow.Load() && !x.walking.Load() {
		defer e.Machine.BeginLongRead()()
	}
	l, err := e.lease(ctx, j.table, []*indexer{j.indexer}, now)
	if err != nil {
		return nil, err
	}
	defer l.release()
	ctx, stop := yieldToApply(ctx, l.PinnedState)
	defer stop()
	start := time.Now()
	p, err := e.run(ctx, l, j, s)
	j.indexer.slow.Store(time.Since(start) >= slowQuery)
	return p, err
}

// run evaluates a job on this group's documents, within its timeout.
func (e *Engine) run(ctx context.Context, l *lease, j *job, s scope) (p *part, err error) {
	if timeout := j.op.timeout(); timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, errTimeout)
		defer cancel()
	}
	b := l.buildOf(j.indexer)
	t := &target{build: b, scope: s, source: &source{reader: reader{def: b.def, meter: e.Machine.NewMeter()}, view: openKeys(l.PinnedState)}}
	defer t.source.meter.Finish()
	defer func() {
		if v := recover(); v != nil { // a query changes nothing, so the index stays usable
			e.Log.Error("a search query panicked", "index", b.def.Name, "panic", fmt.Sprint(v), "stack", string(debug.Stack()))
			p, err = nil, errInternal
		}
	}()
	p = &part{Slots: e.readableSlots(l.System.Shards())}
	if err = j.op.run(ctx, t, p); err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	} else if t.source.meter.Exceeded() {
		err = resp.ErrWorkingMemory
	}
	return p, err
}

// awaitTicks calls read until log time has reached every deadline that has passed at now.
func (e *Engine) awaitTicks(ctx context.Context, now int64, read func() error) error {
	for range 3 { // one Tick is enough unless a snapshot is installed in between
		err := read()
		if !errors.Is(err, fsm.ErrTickNeeded) {
			return err
		}
		if err := e.Cluster.Tick(ctx, now); err != nil {
			return err
		}
	}
	return api.ErrOverloaded
}
