package fsm

import (
	"errors"
	"sync"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/memo"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/luahost"
	"github.com/raftkv/raftkv/fsm/internal/machine/readlock"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// ErrTickNeeded is returned by Read if a key has expired by the leader's clock but not yet by log
// time, the timestamp of the last applied entry. Retry after a new entry (a tick) has advanced log
// time.
var ErrTickNeeded = errors.New("a key has expired by the leader's clock but not yet by log time")

// ErrUnserved is returned by Read if the group may not read a slot that the proposal uses. Apply sets
// entry.Command.Unserved instead.
var ErrUnserved = guard.ErrUnserved

// A ReadScheduler balances long reads against writers.
type ReadScheduler = readlock.Scheduler

// SetReadScheduler must be called before m is used. Without a scheduler, long reads are not limited
// and a writer overtakes reads at once.
func (m *Machine) SetReadScheduler(s ReadScheduler) { m.mu.Scheduler = s }

// Read runs a read-only proposal against the current state. Reads may run concurrently, and a long
// read also runs concurrently with Apply, whose changes it does not see. now is this node's estimate
// of the leader's clock, and is used for remaining TTLs; it is clamped to at least the log time.
//
// The only errors are ErrTickNeeded and ErrUnserved, and both leave w unchanged.
func (m *Machine) Read(p *entry.Proposal, now int64, w *resp.Writer) error {
	r := newReader(m, w)
	defer r.release()
	return r.schedule(p, now)
}

// schedule runs p, after waiting for the ReadScheduler if p is likely to take long.
func (r *reader) schedule(p *entry.Proposal, now int64) error {
	scheduler := r.m.mu.Scheduler
	r.mustBeShort, r.hasCold = scheduler != nil, r.m.hasColdValues()
	r.cold.InPlace = r.hasCold && !onlyCommands(p)
	err := r.run(p, now)
	if r.cold.InPlace = true; !r.cold.Empty() {
		r.cold.Load() // without a view, which a writer would wait for
		err = r.run(p, now)
	}
	if err == nil || !errors.Is(err, errLongRead) {
		return err
	}
	scheduler.BeginLong() // wait without a view, which would pin memory
	defer scheduler.EndLong()
	r.mustBeShort = false
	return r.run(p, now)
}

// errLongRead means that a read must wait for the ReadScheduler.
var errLongRead = errors.New("the read is likely to take long")

// errColdValues means that a read must run again after reader.cold has been loaded.
var errColdValues = errors.New("the read needs cold values")

// readState is what a read needs besides the keys, as of one log position.
type readState struct {
	*published
	cache    *memo.Cache
	access   AccessTracker
	onNotify func(Class, []Notification)
	classes  Class
}

// readState returns the current readState. The caller must hold mu.
func (m *Machine) readState() readState {
	s := m.status.load()
	return readState{s, m.cache, m.access, m.observers.OnNotify, m.observers.Classes(s.system)}
}

// reader runs one read-only proposal.
type reader struct {
	m          *Machine
	shared     *readlock.View[readState] // nil unless run is in progress
	given      *readlock.View[readState] // the view to read, or nil for the current state
	state      *readState                // of shared
	at         keyspace.Instant
	w          *resp.Writer
	guard      guard.Guard
	tickNeeded bool
	// mustBeShort makes the read fail with errLongRead if it is likely to take long.
	mustBeShort bool
	// hasCold is set if some values are on disk. The views then record the cold values that they need in cold. Unless
	// cold.InPlace is set, a read that needs values from disk fails with errColdValues.
	hasCold bool
	cold    cold.Reads

	hits, misses uint64
	missed       []Notification // keymiss notifications, if enabled
	client       int64

	// The remaining fields are reused across proposals.
	view     keyspace.View
	estimate keyspace.View // for isLong, whose lookups must not count as hits or misses
	finder   dispatch.Finder
	prefetch dispatch.Prefetcher
	memory   workmem.Meter
	scripts  *luahost.Engine // nil until the first script
	breaker  luahost.Breaker
}

var readers = sync.Pool{New: func() any { return new(reader) }}

func newReader(m *Machine, w *resp.Writer) *reader {
	r := readers.Get().(*reader)
	r.m, r.w, r.memory.Heap = m, w, m.pressure.Heap
	r.finder.Use(m.commands)
	r.prefetch.Use(m.commands)
	w.SetGuard(&r.memory)
	return r
}

// release resets r and returns it to the pool.
func (r *reader) release() {
	r.w.SetGuard(nil)
	r.memory.Finish()
	r.m, r.w, r.given, r.hasCold = nil, nil, nil, false
	readers.Put(r)
}

// run runs p on the current state. If it returns an error, it has written nothing.
func (r *reader) run(p *entry.Proposal, now int64) error {
	unchanged := r.enter(p, now)
	defer r.leave(p)
	w := r.w
	mark, proto := w.Mark(), w.Proto()
	var err, refusal error
	if r.guard = guard.New(&r.finder, r.state.system); r.guard.Enabled() && p.Atomic {
		refusal = r.guard.Check(p.Commands, p.Watches, false)
	}
	switch {
	case errors.Is(refusal, ErrUnserved):
		return refusal
	case refusal != nil:
		dispatch.WriteError(w, mark, refusal)
	case !r.shared.Keys.Space().HasDB(p.DB):
		w.Error(resp.ErrDBRange)
	case !unchanged:
		w.NullArray()
	default:
		if p.Atomic {
			w.Array(len(p.Commands))
		}
		r.client = p.Client
		err = r.runCommands(p, mark)
	}
	if !r.cold.Empty() {
		err = errColdValues
	} else if err == nil && r.tickNeeded {
		err = ErrTickNeeded
	}
	if err != nil {
		w.Truncate(mark)
		w.SetProto(proto)
		return err
	}
	r.m.status.countLookups(r.hits, r.misses)
	if len(r.missed) > 0 {
		r.state.onNotify(r.state.classes, r.missed)
	}
	return nil
}

// enter acquires a view of the current state, and reports whether the keys that p watches are
// unchanged in it. Expiry of a key or field counts as a change only once log time reaches the
// deadline. If it has not yet, the read fails with ErrTickNeeded.
func (r *reader) enter(p *entry.Proposal, now int64) (unchanged bool) {
	m, watching := r.m, p.Atomic && len(p.Watches) > 0
	if r.given != nil {
		r.shared, watching = m.mu.Join(r.given), false
	} else if !watching {
		r.shared = m.mu.EnterCurrent()
	}
	if r.shared == nil {
		m.mu.RLock()
		defer m.mu.RUnlock()
		r.shared = m.mu.Enter(m.keys, m.readState())
	}
	r.state = &r.shared.State
	r.at = keyspace.Instant{Logged: r.state.now, Now: max(now, r.state.now)}
	if !watching {
		return true
	}
	for i := range p.Watches { // a view has no versions of absent keys, so use the keyspace itself
		if w := &p.Watches[i]; m.keys.HasDB(w.DB) {
			v := m.keys.View(w.DB, r.at)
			v.Watch(w.Key)
			r.tickNeeded = r.tickNeeded || v.TickNeeded()
		}
	}
	return guard.WatchesUnchanged(m.keys, r.state.system.Shards(), p.Watches, r.at.Logged)
}

// leave undoes enter.
func (r *reader) leave(p *entry.Proposal) {
	r.cold.Release()
	r.prefetch.Drop()
	r.view.Reset(nil, 0, keyspace.Instant{})
	if r.m.mu.Leave(r.shared) {
		for i := range p.Commands {
			p.Commands[i].Overtaken = p.Commands[i].Caller != nil
		}
	}
	r.shared, r.state, r.tickNeeded, r.hits, r.misses, r.missed = nil, nil, false, 0, 0, nil
}

// runCommands runs the commands of p, whose reply begins at start. The only errors are errLongRead and
// ErrUnserved.
func (r *reader) runCommands(p *entry.Proposal, start int) error {
	v, keys := &r.view, r.shared.Keys.Space()
	r.openView(p.DB)
	r.breaker = luahost.Breaker{Armed: p.Atomic}
	check, proto := r.mustBeShort, r.w.Proto()
	for i := range p.Commands {
		if p.Commands[i].Proto != 0 {
			r.w.SetProto(int(p.Commands[i].Proto))
		}
		if db := p.DBOf(i); db != v.DB() {
			if !keys.HasDB(db) {
				r.w.Error(resp.ErrDBRange)
				continue
			}
			r.closeView()
			r.openView(db)
		}
		hint := -1
		if len(p.Commands) > 1 {
			hint = r.prefetch.Hint(keys, p, i, nil)
			v.Expect(&r.prefetch.Keys, hint)
		}
		mark := r.w.Mark()
		c, err := r.prefetch.Find(&r.finder, hint, p.Commands[i].Args, v.ClusterVersion)
		if err == nil && r.guard.Enabled() && !p.Atomic && !r.guard.Allows(c, p.Commands[i].Args) {
			if err = r.guard.Check(p.Commands[i:i+1], nil, false); errors.Is(err, ErrUnserved) {
				return err
			}
		}
		if err == nil && c.FindsKeys() {
			err = c.CheckCaller(v, &p.Commands[i])
		}
		if err == nil {
			// The commands so far were all fast. They have no side effects, so they may run again.
			if check && (!c.Fast || len(p.Commands)+len(p.Commands[i].Args) > command.LongRead) {
				if check = false; r.isLong(p, i) {
					return errLongRead
				}
			}
			if r.hasCold {
				v.Cold = r.coldReadsFor(c)
			}
			began := r.m.timer.Start(c, &p.Commands[i])
			if c.Script != nil {
				err = r.runScript(c, &p.Commands[i])
			} else {
				err = c.RunRead(v, p.Commands[i].Args, r.w)
			}
			r.m.timer.Stop(&p.Commands[i], began)
		}
		if r.w.Refused() {
			err = resp.ErrWorkingMemory
		}
		if err == nil {
			continue
		}
		if p.Atomic && dispatch.Aborts(err, r.version()) {
			dispatch.WriteError(r.w, start, resp.ExecAbort(err))
			r.w.SetProto(proto)
			r.missed = nil
			break
		}
		dispatch.WriteError(r.w, mark, err)
	}
	r.closeView()
	return nil
}

// isLong reports whether the commands of p from the given index on are likely to take long.
func (r *reader) isLong(p *entry.Proposal, from int) bool {
	const visitsPerMicro = 10
	visits, v := 0, &r.estimate
	defer v.Reset(nil, 0, keyspace.Instant{})
	for i := from; i < len(p.Commands) && visits < command.LongRead; i++ {
		cmd := &p.Commands[i]
		visits += len(cmd.Args)
		switch c, err := r.finder.Find(cmd.Args, r.version()); {
		case err != nil || c.Fast || !keyspace.IsDBNumber(p.DBOf(i)):
		case c.Read != nil:
			v.Reset(r.shared.Keys.Space(), p.DBOf(i), r.at)
			if v.ClusterVersion = r.version(); r.hasCold {
				v.Cold = r.coldReadsFor(c)
			}
			visits += c.Visits(v, cmd.Args)
		case cmd.Caller != nil:
			visits += int(cmd.Caller.Cost) * visitsPerMicro
		}
	}
	return visits >= command.LongRead
}

// IsLongRead reports whether the read-only commands of p are likely to take milliseconds in the
// current state. Such a read should not share a log entry with writes, because it would run
// inside Apply.
func (m *Machine) IsLongRead(p *entry.Proposal) bool {
	r := newReader(m, nil)
	defer r.release()
	r.enter(p, 0)
	defer r.leave(p)
	return r.isLong(p, 0)
}

// openView points the view at db.
func (r *reader) openView(db int) {
	s := r.state
	r.view.Reset(r.shared.Keys.Space(), db, r.at)
	r.view.NextSeed, r.view.ClusterVersion, r.view.Concurrent = r.m.nextSeed, r.version(), true
	r.w.LongDoubles(r.version() < feature.Redis72)
	r.view.Cache, r.view.Access, r.view.Memory = s.cache, s.access, &r.memory
	if s.onNotify != nil && s.classes&keyspace.Misses != 0 {
		r.view.Missed = func(db int, key []byte) {
			r.missed = append(r.missed, Notification{Class: keyspace.Misses, Event: "keymiss", DB: db, Key: key, Client: r.client})
		}
	}
}

// version returns the cluster version in effect.
func (r *reader) version() uint64 { return r.state.system.Effective() }

// closeView adds the view's hit and miss counts to r, and records whether the read must fail with
// ErrTickNeeded.
func (r *reader) closeView() {
	v := &r.view
	r.tickNeeded = r.tickNeeded || v.TickNeeded()
	r.hits, r.misses = r.hits+v.Hits, r.misses+v.Misses
}

// runScript runs a scripting command as a read.
func (r *reader) runScript(c *dispatch.Command, cmd *entry.Command) error {
	if !c.CanRead() {
		return dispatch.ErrNotARead
	}
	if r.breaker.Rejects(c) {
		return luahost.ErrSkipped
	}
	r.cold.InPlace = true
	if r.scripts == nil {
		r.scripts = &luahost.Engine{Cache: new(script.Cache)}
	}
	call := luahost.Call{
		Command: c, Client: cmd, DB: r.view.DB(), Databases: r.shared.Keys.Space().Databases(),
		Version: r.version(), Seed: r.m.status.nextSeed(), Now: r.view.Wall() * 1000,
		Scope: r.guard.ScriptScope(c, cmd.Args), Limits: scriptLimits(r.state.system), Table: r.m.commands, Timer: r.m.timer,
	}
	call.Limits.Meter = &r.memory
	r.scripts.Cache.Registry, r.scripts.Unlogged = r.state.scripts, &r.m.unlogged
	err := c.CheckMemory(&r.view, r.w, r.scripts.Read(&call, r, r.w))
	r.scripts.Cache.Registry, r.scripts.Unlogged = script.Registry{}, nil // the next user of r may be another Machine
	r.breaker.Observe(err)
	r.View(call.DB) // the script may have selected another database
	return err
}

// View points the view at db, and returns it. It implements luahost.Viewer.
func (r *reader) View(db int) *keyspace.View {
	if reads := r.view.Cold; r.view.DB() != db {
		r.closeView()
		r.openView(db)
		r.view.Cold = reads
	}
	return &r.view
}
