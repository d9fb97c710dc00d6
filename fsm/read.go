package fsm

import (
	"errors"
	"sync"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/resp"
)

// ErrTickNeeded is returned by Read if a key has expired by the leader's clock but not yet by log
// time, the timestamp of the last applied entry. Retry after a new entry (a tick) has advanced log
// time.
var ErrTickNeeded = errors.New("a key has expired by the leader's clock but not yet by log time")

// Read runs a read-only proposal against the current state. Reads may run concurrently. now is this
// node's estimate of the leader's clock, and is used for remaining TTLs; it is clamped to at least
// the log time.
//
// The only error is ErrTickNeeded, in which case w is unchanged.
func (m *Machine) Read(p *entry.Proposal, now int64, w *resp.Writer) error {
	r := readers.Get().(*reader)
	defer r.release()
	m.mu.RLock()
	defer m.mu.RUnlock()
	logged := m.status.current.now
	r.m, r.w, r.at = m, w, keyspace.Instant{Logged: logged, Now: max(now, logged)}
	mark, proto := w.Mark(), w.Proto()
	switch {
	case !isDB(p.DB):
		w.Error(resp.ErrDBRange)
	case p.Atomic && !r.watchesUnchanged(p.Watches):
		w.NullArray()
	default:
		if p.Atomic {
			w.Array(len(p.Commands))
		}
		r.client = p.Client
		r.runCommands(p)
	}
	if r.tickNeeded {
		w.Truncate(mark)
		w.SetProto(proto)
		return ErrTickNeeded
	}
	m.status.countLookups(r.hits, r.misses)
	r.notifyMisses()
	return nil
}

// reader runs one read-only proposal while holding the Machine's read lock.
type reader struct {
	m          *Machine
	at         keyspace.Instant
	w          *resp.Writer
	tickNeeded bool

	hits, misses uint64
	missed       []Notification // keymiss notifications, if enabled
	client       int64

	// The remaining fields are reused across proposals.
	view     keyspace.View
	finder   finder
	prefetch prefetcher

	cache cacheView

	runner  *script.Runner // nil until the first script
	host    host
	breaker breaker
}

var readers = sync.Pool{New: func() any { return new(reader) }}

// release resets r and returns it to the pool.
func (r *reader) release() {
	r.prefetch.drop()
	r.view.Reset(nil, 0, keyspace.Instant{})
	r.cache = cacheView{}
	r.m, r.w, r.tickNeeded, r.hits, r.misses, r.missed = nil, nil, false, 0, 0, nil
	readers.Put(r)
}

// watchesUnchanged reports whether the watched keys are unchanged. Expiry of a key or field counts
// as a change only once log time reaches the deadline. If it has not yet, the read fails with
// ErrTickNeeded.
func (r *reader) watchesUnchanged(watches []entry.Watch) bool {
	for i := range watches {
		if w := &watches[i]; isDB(w.DB) {
			v := r.m.keys.View(w.DB, r.at)
			v.Watch(w.Key)
			r.tickNeeded = r.tickNeeded || v.TickNeeded()
		}
	}
	return watchesUnchanged(r.m.keys, watches, r.at.Logged)
}

func (r *reader) runCommands(p *entry.Proposal) {
	v := &r.view
	r.openView(p.DB)
	r.breaker = breaker{armed: p.Atomic}
	for i := range p.Commands {
		if p.Commands[i].Proto != 0 {
			r.w.SetProto(int(p.Commands[i].Proto))
		}
		if db := p.DBOf(i); db != v.DB() {
			if !isDB(db) {
				r.w.Error(resp.ErrDBRange)
				continue
			}
			r.closeView()
			r.openView(db)
		}
		hint := -1
		if len(p.Commands) > 1 {
			hint = r.prefetch.hint(r.m.keys, p, i, nil)
			v.Expect(&r.prefetch.keys, hint)
		}
		mark := r.w.Mark()
		c, err := r.prefetch.find(&r.finder, hint, p.Commands[i].Args, v.ClusterVersion)
		if err == nil {
			began := r.m.timer.start(c, &p.Commands[i])
			if c.Script != nil {
				err = r.runScript(c, &p.Commands[i])
			} else {
				err = c.read(v, p.Commands[i].Args, r.w)
			}
			r.m.timer.stop(&p.Commands[i], began)
		}
		if err != nil {
			writeError(r.w, mark, err)
		}
	}
	r.closeView()
}

// openView points the view at db.
func (r *reader) openView(db int) {
	r.view.Reset(r.m.keys, db, r.at)
	r.view.NextSeed, r.view.ClusterVersion = r.m.nextSeed, r.version()
	r.w.LongDoubles(r.version() < feature.Redis72)
	r.cache = cacheView{&r.m.cache, r.m.keys}
	r.view.Cache, r.view.Access = &r.cache, r.m.access
	r.trackMisses()
}

// version returns the cluster version in effect.
func (r *reader) version() uint64 { return r.m.status.current.system.Effective() }

// closeView adds the view's hit and miss counts to r, and records whether the read must fail with
// ErrTickNeeded.
func (r *reader) closeView() {
	v := &r.view
	r.tickNeeded = r.tickNeeded || v.TickNeeded()
	r.hits, r.misses = r.hits+v.Hits, r.misses+v.Misses
}

// trackMisses makes the view collect keymiss notifications if they are enabled.
func (r *reader) trackMisses() {
	if r.m.observers.onNotify == nil || r.m.observers.classes(r.m.status.current.system)&keyspace.Misses == 0 {
		return
	}
	r.view.Missed = func(db int, key []byte) {
		r.missed = append(r.missed, Notification{Class: keyspace.Misses, Event: "keymiss", DB: db, Key: key, Client: r.client})
	}
}

func (r *reader) notifyMisses() {
	if len(r.missed) > 0 {
		r.m.observers.onNotify(r.m.observers.classes(r.m.status.current.system), r.missed)
	}
}

// runScript runs a scripting command as a read.
func (r *reader) runScript(c *command, cmd *entry.Command) error {
	if !c.canRead() {
		return errNotARead
	}
	if r.breaker.rejects(c) {
		return errSkippedAfterLimit
	}
	if r.runner == nil {
		r.runner = new(script.Runner)
	}
	db := r.view.DB()
	r.host.r = r
	r.host.begin(cmd, db, r.m.status.nextSeed(), r.view.Wall()*1000)
	ctx := script.Context{Host: &r.host, Runner: r.runner, Cache: r.m.scripts.cache, Limits: scriptLimits(r.m.status.current.system), ReadOnly: true, ClusterVersion: r.version()}
	err := c.Script(&ctx, cmd.Args, r.w)
	r.breaker.observe(err)
	r.host.r, r.host.cmd = nil, nil
	if r.view.DB() != db {
		r.closeView()
		r.openView(db)
	}
	return err
}
