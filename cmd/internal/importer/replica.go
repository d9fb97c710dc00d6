package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/importer/aof"
	"github.com/raftkv/raftkv/cmd/internal/importer/translate"
	"github.com/raftkv/raftkv/cmd/internal/progress"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

// position is a point in a master's replication stream. The zero value means that the initial sync
// is incomplete.
type position struct {
	id      string // replication ID
	offset  int64  // offset of the last byte consumed
	db      int    // selected database; the master does not repeat SELECT after a partial resync
	skipped int64  // items skipped since the last full resync
	keys    int64  // see replica.sourceKeys
}

func (p position) String() string {
	return fmt.Sprint(p.id, " ", p.offset, " ", p.db, " ", p.skipped, " ", p.keys)
}

func parsePosition(text string) (p position) {
	if n, _ := fmt.Sscan(text, &p.id, &p.offset, &p.db, &p.skipped, &p.keys); n < 4 { // earlier releases store no keys
		return position{}
	}
	return p
}

// earliest returns the position that all groups have reached. Offsets of different replication IDs
// cannot be compared, so the result is then the zero value.
func earliest(all []position) position {
	if slices.ContainsFunc(all, func(p position) bool { return p.id != all[0].id }) {
		return position{}
	}
	return slices.MinFunc(all, func(a, b position) int { return cmp.Compare(a.offset, b.offset) })
}

// replicaStatus is an immutable snapshot of a replica's progress.
type replicaStatus struct {
	position        // as stored by the cluster
	failed   int64  // commands that failed in the cluster
	failure  string // the first error
}

// replica replicates from one master. Source: valkey/src/replication.c:syncWithPrimary.
type replica struct {
	source  *source
	w       *fanout
	out     *reporter
	acks    *acker
	support // of the cluster

	// Read by other goroutines.
	master      atomic.Pointer[master]
	status      atomic.Pointer[replicaStatus]
	streaming   atomic.Bool  // connected and past the initial sync
	keys, bytes atomic.Int64 // progress of the RDB transfer
	size        atomic.Int64 // size of the RDB file, or 0 if unknown

	// sourceKeys is the master's latest known number of keys in the history that the cluster has copied, or 0. It stands in
	// for the number of copied keys if this user may not count those. The monitor keeps it current, except for a RaftKV source.
	sourceKeys atomic.Int64

	closing atomic.Bool // the import is being closed, so steps may be rejected

	comparison *comparison
	tooLarge   sync.Map // holds a dbKey for each value that the comparison leaves out

	mayShrink bool       // the user allows the first connection to replace all keys; see checkSourceKept
	accepted  bool       // the master has accepted PSYNC at least once
	positions []position // as stored by each of w.routes
}

func newReplica(s *source, m master, w *fanout, out *reporter) *replica {
	w.restrict(m)
	r := &replica{source: s, w: w, out: out, acks: newAcker(), positions: make([]position, len(w.routes))}
	r.acks.exact.Store(s.raftID != "")
	r.master.Store(&m)
	for i, g := range w.routes {
		g.onStep = func() {
			r.positions[i] = parsePosition(g.position())
			r.status.Store(&replicaStatus{earliest(r.positions), w.total("failed"), w.failure()})
			r.acks.onStepStored()
		}
		g.onStep()
	}
	r.sourceKeys.Store(r.status.Load().keys)
	return r
}

// retryableError wraps an error after which the importer reconnects to the source.
type retryableError struct{ error }

// psyncRefusedError means that the master does not allow replication, or not for this user.
type psyncRefusedError struct{ error }

// errFlushed forces a full resync, because FLUSHALL on one master of a Redis Cluster must clear
// only that master's slots.
var errFlushed = errors.New("the master was flushed")

// errForked forces a full resync, because a group that is ahead may have applied commands that the new
// master never received.
var errForked = errors.New("the source failed over while the groups were at different positions")

// run replicates, reconnecting as needed, until ctx is canceled or a permanent error occurs.
func (r *replica) run(ctx context.Context) error {
	r.comparison.restart(ctx)
	for logged := ""; ; {
		err := r.follow(ctx)
		if r.streaming.Swap(false) {
			logged = ""
		}
		r.keys.Store(0)
		r.comparison.interrupt()
		r.w.discard() // the master resends everything after the last step
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, errResharding) || needsFullResync(err) {
			err = cmp.Or(r.w.commit(""), err)
		}
		if _, again := err.(retryableError); !again && !needsFullResync(err) {
			return cmp.Or(r.w.sync(), err)
		}
		if err := r.w.sync(); err != nil {
			return err
		}
		m := *r.master.Load()
		if logged == "" {
			logged = err.Error()
			r.out.printf("Reconnecting to %s: %v", m.address, err)
		}
		sleep.For(ctx, retryInterval)
		if m, err = r.source.masterOf(ctx, m); errors.Is(err, errResharding) {
			return err
		}
		r.master.Store(&m)
	}
}

func needsFullResync(err error) bool { return errors.Is(err, errFlushed) || errors.Is(err, errForked) }

// follow replicates over a single connection until it fails.
func (r *replica) follow(ctx context.Context) error {
	m := *r.master.Load()
	c, err := client.Dial(ctx, m.address)
	if err != nil {
		return retryableError{err}
	}
	var acks sync.WaitGroup
	acking, cancel := context.WithCancel(ctx)
	defer acks.Wait()
	defer c.Close()
	defer cancel()
	stored := r.status.Load().position
	at, full, err := r.handshake(c, stored)
	if err == nil && full && stored.id != "" && stored.id != at.id && !r.mayShrink {
		err = r.w.checkSourceKept(ctx, m, func() (int64, error) { return r.sourceKeys.Load(), nil })
	}
	if err != nil {
		return err
	}
	r.mayShrink = false
	if !full && slices.ContainsFunc(r.positions, func(p position) bool { return p.offset > at.offset && p.id != at.id }) {
		return errForked
	}
	for i, g := range r.w.routes {
		g.ahead = !full && r.positions[i].offset > at.offset
	}
	r.acks.received.Store(at.offset)
	r.acks.requested.Store(0)
	acks.Go(func() { r.acks.run(acking, c, func() int64 { return r.stored(at.id) }) })
	conv := &converter{out: r.out, support: r.support, sharded: r.w.sharded(), db: at.db, skipped: at.skipped}
	if full {
		r.comparison.restart(ctx)
		err = r.load(c, m, conv)
	} else {
		r.out.printf("Resuming from %s at offset %d.", m.address, at.offset)
	}
	if err != nil {
		return err
	}
	return r.stream(c, m, conv, at)
}

// handshake requests the stream following at. It returns the position where the stream starts, and
// whether a full RDB transfer precedes it.
func (r *replica) handshake(c *client.Conn, at position) (_ position, full bool, err error) {
	if err := r.source.checkNotSharded(c); err != nil {
		return at, false, err
	}
	// The last capability is for a source that is RaftKV. Redis ignores it.
	if _, err := c.Do("REPLCONF", "capa", "eof", "capa", "psync2", "capa", "raftkv-modules"); err != nil && client.Code(err) == "" {
		return at, false, retryableError{err}
	}
	// Valkey picks the RDB format from the replica's version; without it, a master with hash field
	// TTLs refuses to sync.
	if _, err := c.Do("REPLCONF", "version", "9.1.0"); err != nil && client.Code(err) == "" {
		return at, false, retryableError{err}
	}
	c.Send(client.Args("PSYNC", cmp.Or(at.id, "?"), strconv.FormatInt(at.offset+1, 10))...)
	_ = c.Flush() // Line reports any error
	line, err := c.Line()
	if err != nil && !isTransient(err) && !r.accepted {
		return at, false, psyncRefusedError{fmt.Errorf("%s refuses PSYNC: %w", c.Address, err)}
	}
	if err != nil {
		return at, false, retryableError{err}
	}
	r.accepted = true
	switch words := strings.Fields(line); {
	case words[0] == "+CONTINUE" && at.id != "":
		if len(words) > 1 { // the replication ID changed in a failover
			at.id = words[1]
		}
		return at, false, nil
	case words[0] == "+FULLRESYNC" && len(words) == 3:
		if offset, err := strconv.ParseInt(words[2], 10, 64); err == nil {
			return position{id: words[1], offset: offset}, true, nil
		}
	}
	return at, false, fmt.Errorf("unexpected PSYNC reply from %s: %.80q", c.Address, line)
}

// stored returns the offset that the cluster has stored for replication ID id, or 0.
func (r *replica) stored(id string) int64 {
	if s := r.status.Load(); s.id == id && r.streaming.Load() {
		return s.offset
	}
	return 0
}

// load replaces the keys in the master's slots with the contents of its RDB file. The import has no
// position until the load completes, so an interruption causes another full resync.
func (r *replica) load(c *client.Conn, m master, conv *converter) error {
	r.out.printf("Copying all keys from %s.", m.address)
	start := time.Now()
	file, size, err := c.File()
	if err != nil {
		return retryableError{err}
	}
	in := &errorRecorder{Reader: file}
	records, err := rdbfile.NewReader(in)
	if err == nil {
		records.SplitAt = conv.splitAt()
		r.tooLarge.Clear()
		r.size.Store(size)
		for _, g := range r.w.routes {
			g.clearFirst = g.share(scope{databases: importstep.AllDatabases, slots: m.slots})
		}
		if home := r.w.home(); !m.ownsSlotZero() { // a flush of the home group would drop the indexes that another master sends
			home.clearFirst.slots = intersect(m.slots, home.slots)
		}
	}
	if err == nil && m.ownsSlotZero() {
		r.w.home().add(flushFunctions)
	}
	r.w.beginKeys(sortWindow())
	defer r.w.beginKeys(0) // frees the buffers
	for err == nil {
		var record *rdb.Record
		if record, err = records.Next(); err == nil {
			err = r.sendRecord(record, m, conv)
			r.bytes.Store(records.Offset())
		}
	}
	if err == io.EOF {
		_, err = io.Copy(io.Discard, in) // consume the EOF mark
	}
	if in.err != nil {
		return retryableError{in.err}
	}
	if err == nil {
		err = r.w.flushKeys()
	}
	if err == nil {
		_, copied := r.w.keyCounts()
		if r.source.raftID == "" {
			r.sourceKeys.Store(copied)
		}
		r.out.printf("Copied %s from %s, %s, in %s.", plural(copied, "key"), m.address, progress.Size(r.bytes.Load()), elapsedSince(start))
	}
	return err
}

func (r *replica) sendRecord(record *rdb.Record, m master, conv *converter) error {
	if record.What == rdb.Aux && m.ownsSlotZero() {
		if err := conv.sendIndexes(r.w, record); err != nil {
			return err
		}
	}
	if c, is := loadCodeCommand(record, true); is && m.ownsSlotZero() {
		if err := r.w.flushKeys(); err != nil {
			return err
		}
		return r.w.home().put(c)
	}
	if record.What == rdb.Aux && string(record.Key) == "repl-stream-db" { // set if the master is itself a replica
		db, _ := strconv.Atoi(string(record.Value))
		conv.db = max(db, 0)
	}
	if record.What != rdb.Value && record.What != rdb.Foreign {
		return nil
	}
	if record.Part != rdb.Whole {
		return r.sendPart(record, m, conv)
	}
	c, ok := conv.key(record)
	if !ok {
		return nil
	}
	if !m.ownsKey(record.Key) {
		return errResharding
	}
	r.keys.Add(1)
	return r.w.putKey(c)
}

func (r *replica) sendPart(record *rdb.Record, m master, conv *converter) error {
	if !m.ownsKey(record.Key) {
		return errResharding
	}
	if v := r.w.long; record.Part == rdb.LastPart {
		if r.keys.Add(1); v != nil && v.size > int64(min(maxComparedSize, memoryShare(comparedDivisor))) {
			r.tooLarge.Store(dbKey{record.DB, string(record.Key)}, true)
		}
	}
	return r.w.putPart(record, conv, false)
}

// The comparison holds several copies of a value. It leaves out one that was sent in parts and exceeds maxComparedSize, or
// that fraction of the memory limit.
const maxComparedSize, comparedDivisor = 64 << 20, 16

type dbKey struct {
	db  int
	key string
}

func (r *replica) isTooLarge(db int, key string) bool {
	_, is := r.tooLarge.Load(dbKey{db, key})
	return is
}

// stream applies the master's command stream. A step is sent when it is full, the input is idle or the
// comparison needs it, but never inside a transaction.
func (r *replica) stream(c *client.Conn, m master, conv *converter, at position) error {
	commands := aof.NewCommandReader(c.In)
	var keys [][]byte
	var definesIndex bool // the next step has a command for a search index
	for idle := true; ; idle = c.In.Buffered() == 0 {
		for i, g := range r.w.routes {
			g.ahead = g.ahead && r.positions[i].offset > at.offset
		}
		if stop := idle || r.comparison.awaits(at.offset); !conv.inMulti && (stop || definesIndex || r.w.full()) {
			err := r.store(&at, conv, definesIndex)
			if definesIndex = false; err == nil && stop { // commands for the next step accumulate while we wait
				err = r.w.sync()
			}
			if r.streaming.Store(err == nil); err == nil && stop {
				err = r.comparison.run(c.In, at)
			}
			if err != nil {
				return err
			}
		}
		args, n, err := commands.Next()
		if err != nil {
			return retryableError{err}
		}
		at.offset += int64(n)
		if r.acks.received.Store(at.offset); isGetAck(args) {
			r.acks.request(at.offset - int64(n))
		}
		if !m.ownsAllSlots() && !is(args[0], "SELECT") && !isNoOp(args) {
			keys = translate.Keys(keys[:0], args)
			switch {
			case slices.ContainsFunc(keys, func(key []byte) bool { return !m.ownsKey(key) }):
				return errResharding
			case is(args[0], "FLUSHALL"), is(args[0], "FLUSHDB"):
				return errFlushed
			case isCodeCommand(args) && !m.ownsSlotZero():
				continue
			}
		}
		translated, err := conv.command(args)
		if err != nil {
			return err
		}
		r.comparison.note(at.offset, conv.db, args)
		definesIndex = definesIndex || translate.IsSearch(args[0])
		for _, args := range translated {
			if err := r.w.add(conv.inSelectedDB(args), conv.inMulti); err != nil {
				return fmt.Errorf("%w; %w: run raftkv import --abort, and start again with --flush", err, errCannotResume)
			}
		}
	}
}

// store sends the next step and completes at, its position. The comparison makes up for a failed command on a
// key, but does not see all of a search index. A failure in a step that defines one therefore counts as a loss.
func (r *replica) store(at *position, conv *converter, definesIndex bool) error {
	at.db, at.skipped, at.keys = conv.db, conv.skipped, r.sourceKeys.Load()
	if !definesIndex {
		return r.w.commit(at.String())
	}
	if err := r.w.sync(); err != nil {
		return err
	}
	before := intField(r.w.home().reply, "failed")
	if err := r.w.commit(at.String()); err != nil {
		return err
	}
	if err := r.w.sync(); err != nil || intField(r.w.home().reply, "failed") == before {
		return err
	}
	conv.skip(0, "a change to a search index, which failed in the cluster")
	return r.store(at, conv, false)
}

// errorRecorder remembers a read error, to distinguish connection failures from corrupt data.
type errorRecorder struct {
	io.Reader
	err error
}

func (w *errorRecorder) Read(b []byte) (int, error) {
	n, err := w.Reader.Read(b)
	if err != nil && err != io.EOF {
		w.err = err
	}
	return n, err
}

func elapsedSince(t time.Time) time.Duration {
	took := time.Since(t)
	if took < 10*time.Second {
		return took.Round(time.Millisecond)
	}
	return took.Round(time.Second)
}
