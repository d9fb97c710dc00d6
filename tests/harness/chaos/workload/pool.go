//go:build linux

package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// All lists the workloads that a run has by default.
var All = []check.Workload{
	check.Register, check.Counter, check.Appends, check.ListAppend, check.TTL,
	check.Queue, check.Groups, check.Messages, check.Cached, check.Locks, check.Limits, check.Levels, check.Once,
	check.Search, check.JSON, check.Bloom, check.Pipelines, check.Census,
}

// optional lists the other workloads.
var optional = []check.Workload{check.HTTP, check.Series, check.Ledger}

// postable lists the workloads that can send their commands over HTTP.
var postable = []check.Workload{
	check.Register, check.Counter, check.Appends, check.ListAppend, check.TTL, check.Once, check.JSON, check.Bloom, check.Series,
}

// Permissions returns ACL rules that allow the work of all clients in this package, but no other keys and no
// administration.
func Permissions() []any {
	rules := []any{"+@all", "-@admin", "-@dangerous", "+keys", "&probe", "&" + newsPrefix + "*", "&" + shardPrefix + "*"}
	for _, prefix := range slices.Concat([]check.Workload{"probe", "stale", "late", "scratch", "chain", "filler", "ballast"}, All, optional) {
		rules = append(rules, fmt.Sprintf("~%s:*", prefix))
	}
	return rules
}

// modes are assigned to a workload's clients round-robin. Any three consecutive modes include
// Forwarded.
var modes = []Mode{Plain, Forwarded, Follower, Forwarded, Cluster}

// localModes are the modes that read from the client's own side's node.
var localModes = []Mode{Follower, Forwarded}

// Options configures a Pool.
type Options struct {
	Seed      uint64
	Places    []Place
	Workloads []check.Workload
	// Each is the number of clients per workload on each side.
	Each int
	// Pace is the mean think time between operations. It keeps histories short enough to check.
	Pace time.Duration
	// LowLimits, while true, adds transactions that often exceed the limits of LowerLimits to check.ListAppend.
	// It may be nil.
	LowLimits *atomic.Bool
	// HTTPCommands, while true, makes the clients of some workloads send a third of their operations over HTTP. It may be nil.
	HTTPCommands *atomic.Bool
}

// contenders is the number of clients competing for a lock.
const contenders = 20

// Pool is a set of clients that run until stopped.
type Pool struct {
	opts    Options
	rec     *Recorder
	stop    context.CancelFunc
	working sync.WaitGroup
}

// Start starts all clients.
func Start(rec *Recorder, opts Options) *Pool {
	ctx, cancel := context.WithCancel(context.Background())
	c := &Pool{opts: opts, rec: rec, stop: cancel}
	number, deal := 0, int(opts.Seed%uint64(len(modes)))
	for at, w := range opts.Workloads {
		if w == check.Levels {
			c.startReaders(ctx)
			continue
		}
		if w == check.Pipelines || w == check.Census {
			c.startRouted(ctx, w)
			continue
		}
		clients := opts.Each * len(opts.Places)
		if w == check.Locks {
			clients = contenders
		}
		keys := newKeys(w, clients)
		for i := range clients {
			side, row := i%len(opts.Places), i/len(opts.Places)
			mode := modes[(deal+at+side+3*row)%len(modes)] // so the clients on one side differ, too
			number++
			producer := row == 0 && (opts.Each > 1 || (deal+side)%2 == 0) // a side's only client may have to consume
			worker := &worker{
				Session: NewSession(rec, opts.Places[side], mode), keys: keys, workload: w, producer: producer,
				groups: map[string]bool{}, read: map[string]string{}, working: ctx, lowLimits: opts.LowLimits,
				created: map[string]bool{}, httpCommands: opts.HTTPCommands,
				rnd: rand.New(rand.NewPCG(opts.Seed, uint64(number))),
			}
			if w == check.Search {
				worker.searcher = NewSession(rec, opts.Places[(side+1)%len(opts.Places)], localModes[row%len(localModes)])
			}
			c.working.Go(func() { worker.work(ctx, opts.Pace) })
		}
		for i, place := range opts.Places {
			switch w {
			case check.Messages:
				c.working.Go(func() { listen(ctx, rec, place, i) })
			case check.Cached:
				c.working.Go(func() { runCachingClients(ctx, rec, place, opts.Pace) })
			}
		}
	}
	return c
}

// Stop stops each client after its current operation.
func (c *Pool) Stop() {
	c.stop()
	c.working.Wait()
}

// keys allocates a workload's keys. Two are active at a time, each for as many operations as can be
// checked.
type keys struct {
	workload check.Workload
	each     int64
	given    atomic.Int64
}

func newKeys(w check.Workload, clients int) *keys {
	const unknownShare = 0.05
	return &keys{workload: w, each: int64(check.OpsPerKey(clients, unknownShare))}
}

// next returns the key for one operation.
func (k *keys) next(r *rand.Rand) string {
	at := k.given.Add(1) / (2 * k.each)
	return k.name(2*at + int64(r.IntN(2)))
}

// retired returns the number of keys that are no longer active.
func (k *keys) retired() int64 { return 2 * (k.given.Load() / (2 * k.each)) }

// name returns the workload's nth key.
func (k *keys) name(n int64) string { return fmt.Sprintf("%s:%s%d", k.workload, Tag(int(n)), n) }

// group returns three related keys in one slot.
func (k *keys) group() []string {
	at := k.given.Add(1) / (2 * k.each)
	name := k.name(at)
	return []string{name + "x", name + "y", name + "z"}
}

// worker is one client of a Pool.
type worker struct {
	*Session
	workload  check.Workload
	keys      *keys
	rnd       *rand.Rand
	lowLimits *atomic.Bool
	producer  bool              // adds to the queues and streams, which the other clients consume
	groups    map[string]bool   // streams whose group is known to exist
	read      map[string]string // last ID read from each stream
	working   context.Context   // canceled when the pool stops
	session   string            // for RAFT.ONCE; "" until it is open
	seq       int               // last sequence number used in the session
	searcher  *Session          // on another side; only for check.Search

	httpCommands *atomic.Bool
	created      map[string]bool // time series that are known to exist
	answered     answeredRequest // the write that check.HTTP replays next, if any
}

func (w *worker) work(ctx context.Context, pace time.Duration) {
	defer w.Close()
	if w.searcher != nil {
		defer w.searcher.Close()
	}
	for ctx.Err() == nil {
		// Let the operation finish, because canceling it would make its outcome unknown.
		w.step(context.WithoutCancel(ctx))
		pause := time.NewTimer(time.Duration(float64(pace) * (0.5 + w.rnd.Float64())))
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
		}
	}
}

// step does one operation.
func (w *worker) step(ctx context.Context) {
	w.caller.overHTTP = w.httpCommands != nil && w.httpCommands.Load() && slices.Contains(postable, w.workload) && w.rnd.IntN(3) == 0
	dice := w.rnd.IntN(100)
	switch w.workload {
	case check.Counter:
		w.counter(ctx, dice)
	case check.Appends, check.JSON, check.Bloom:
		w.appends(ctx, dice)
	case check.ListAppend:
		w.transaction(ctx, dice)
	case check.TTL:
		w.expiry(ctx, dice)
	case check.Queue:
		w.queue(ctx, dice)
	case check.Groups:
		w.group(ctx, dice)
	case check.Messages:
		w.publish(ctx)
	case check.Cached:
		w.replace(ctx)
	case check.Locks:
		w.useLock(ctx, dice)
	case check.Limits:
		w.admission(ctx)
	case check.Once:
		w.countOnce(ctx, dice)
	case check.Search:
		w.search(ctx, dice)
	case check.HTTP:
		w.httpKey(ctx, dice)
	case check.Series:
		w.series(ctx, dice)
	case check.Ledger:
		w.do(ctx, check.Append, check.Op{Key: w.keys.next(w.rnd), Arg: w.Token()})
	default:
		w.register(ctx, dice)
	}
}

func (w *worker) do(ctx context.Context, kind check.Kind, op check.Op) {
	op.Kind, op.Workload = kind, w.workload
	w.Do(ctx, op)
}

func (w *worker) register(ctx context.Context, dice int) {
	key, token := w.keys.next(w.rnd), w.Token()
	switch {
	case w.routed() && w.rnd.IntN(5) == 0:
		w.split(ctx, dice, []string{key, w.keys.next(w.rnd), w.keys.next(w.rnd)})
	case dice < 40:
		w.do(ctx, check.Get, check.Op{Key: key})
	case dice < 62:
		w.do(ctx, check.Set, check.Op{Key: key, Arg: token})
	case dice < 72:
		w.do(ctx, check.SetNX, check.Op{Key: key, Arg: token})
	case dice < 82:
		w.do(ctx, check.GetSet, check.Op{Key: key, Arg: token})
	case dice < 87:
		w.do(ctx, check.Del, check.Op{Key: key})
	case dice < 90:
		w.do(ctx, check.Exists, check.Op{Key: key})
	default:
		w.CAS(ctx, w.workload, key, token)
	}
}

func (w *worker) counter(ctx context.Context, dice int) {
	key := w.keys.next(w.rnd)
	switch {
	case dice < 60:
		w.do(ctx, check.Incr, check.Op{Key: key})
	case dice < 70:
		w.do(ctx, check.IncrBy, check.Op{Key: key, Arg: strconv.Itoa(1 + w.rnd.IntN(9))})
	default:
		w.do(ctx, check.Get, check.Op{Key: key})
	}
}

func (w *worker) appends(ctx context.Context, dice int) {
	key := w.keys.next(w.rnd)
	if dice < 60 {
		w.do(ctx, check.Append, check.Op{Key: key, Arg: w.Token()})
	} else {
		w.do(ctx, check.Get, check.Op{Key: key})
	}
}

// transaction reads and appends in one MULTI, in a script, or with a single command, which is a
// transaction too.
func (w *worker) transaction(ctx context.Context, dice int) {
	group := w.keys.group()
	w.rnd.Shuffle(len(group), func(i, j int) { group[i], group[j] = group[j], group[i] })
	switch {
	case dice < 10:
		w.do(ctx, check.Append, check.Op{Key: group[0], Arg: w.Token()})
	case dice < 25:
		w.do(ctx, check.Get, check.Op{Key: group[0]})
	case dice < 50 && w.lowLimits != nil && w.lowLimits.Load():
		w.nearLimit(ctx, group[0], group[1])
	default:
		var steps []check.Step
		for _, key := range group[:2+w.rnd.IntN(2)] {
			step := check.Step{Kind: check.Get, Key: key}
			if w.rnd.IntN(2) == 0 {
				step.Kind, step.Arg = check.Append, w.Token()
			}
			steps = append(steps, step)
		}
		if dice%2 == 0 {
			w.Txn(ctx, w.workload, steps)
		} else {
			w.Script(ctx, w.workload, steps)
		}
	}
}

func (w *worker) expiry(ctx context.Context, dice int) {
	key, token := w.keys.next(w.rnd), w.Token()
	ttl := time.Duration(300+w.rnd.IntN(4000)) * time.Millisecond
	switch {
	case dice < 30:
		w.do(ctx, check.Get, check.Op{Key: key})
	case dice < 50:
		w.do(ctx, check.Set, check.Op{Key: key, Arg: token, TTL: ttl})
	case dice < 55:
		w.do(ctx, check.Set, check.Op{Key: key, Arg: token})
	case dice < 65:
		w.do(ctx, check.SetNX, check.Op{Key: key, Arg: token, TTL: ttl})
	case dice < 80:
		w.do(ctx, check.PTTL, check.Op{Key: key})
	case dice < 86:
		w.do(ctx, check.Persist, check.Op{Key: key})
	case dice < 93:
		w.do(ctx, check.PExpire, check.Op{Key: key, TTL: ttl})
	case dice < 96:
		w.do(ctx, check.Exists, check.Op{Key: key})
	default:
		w.do(ctx, check.Del, check.Op{Key: key})
	}
}

// Known returns an error if any name is not a workload.
func Known(names []check.Workload) error {
	known := slices.Concat(All, optional)
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("unknown workload %q; choose from %v", name, known)
		}
	}
	return nil
}
