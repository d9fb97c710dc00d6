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

// ErrTickNeeded is Read's error if a key has expired by the leader's clock but not yet by
// the logged one. Read again once the logged clock has reached that time.
var ErrTickNeeded = errors.New("a key is due that the log does not yet say is due")

// Read runs a proposal that only reads, in the current state. Several can run at once.
// now is the time for remaining times to live: the leader's clock, as far as this node
// knows it. If it is before the logged clock, that counts. The only error is
// ErrTickNeeded: something has expired by now but not yet by the logged clock, so
// read again when the logged clock has reached now. Then w is unchanged.
func (m *Machine) Read(p *entry.Proposal, now int64, w *resp.Writer) error {
	r := readers.Get().(*reader)
	defer r.release()
	m.mu.RLock()
	defer m.mu.RUnlock()
	logged := m.shown.now // shown is only replaced while mu is held
	r.m, r.w, r.at = m, w, keyspace.Instant{Logged: logged, Now: max(now, logged)}
	mark, proto := w.Mark(), w.Proto()
	switch {
	case !isDB(p.DB):
		w.Error(resp.ErrDBRange)
	case p.Atomic && !r.unchanged(p.Watches):
		w.NullArray()
	default:
		if p.Atomic {
			w.Array(len(p.Commands))
		}
		r.client = p.Client
		r.commands(p)
	}
	if r.tick {
		w.Truncate(mark)
		w.SetProto(proto)
		return ErrTickNeeded
	}
	m.looked(r.hits, r.misses)
	r.tellMissed()
	return nil
}

// drawChance returns a number that no other read gets.
func (m *Machine) drawChance() uint64 {
	m.brief.Lock()
	defer m.brief.Unlock()
	m.reads++
	return mix(m.reads)
}

// reader answers one proposal, under the Machine's read lock.
type reader struct {
	m    *Machine
	at   keyspace.Instant
	w    *resp.Writer
	tick bool

	hits, misses uint64         // keys found and not found
	missed       []Notification // those not found, if somebody wants to know
	client       int64          // who reads

	// These are reused for the next proposal.
	view   keyspace.View
	finder finder
	ahead  ahead

	cache cacheOf

	runner *script.Runner // nil until the first script
	host   host
	fuse   fuse
}

// readers are the idle ones. Each read needs one for a moment.
var readers = sync.Pool{New: func() any { return new(reader) }}

// release clears a reader and makes it idle.
func (r *reader) release() {
	r.ahead.drop()
	r.view.Look(nil, 0, keyspace.Instant{})
	r.cache = cacheOf{}
	r.m, r.w, r.tick, r.hits, r.misses, r.missed = nil, nil, false, 0, 0, nil
	readers.Put(r)
}

// unchanged checks the watches. A watched key that has expired, or has an expired field,
// counts as changed once the logged clock has reached that time. The tick will see to it.
func (r *reader) unchanged(watches []entry.Watch) bool {
	for i := range watches {
		if w := &watches[i]; isDB(w.DB) {
			v := r.m.keys.View(w.DB, r.at)
			v.Watch(w.Key)
			r.tick = r.tick || v.TickNeeded()
		}
	}
	return r.m.unchanged(watches, r.at.Logged)
}

func (r *reader) commands(p *entry.Proposal) {
	v := &r.view
	r.look(p.DB)
	r.fuse = fuse{armed: p.Atomic}
	for i := range p.Commands {
		if p.Commands[i].Proto != 0 {
			r.w.SetProto(int(p.Commands[i].Proto))
		}
		if db := p.DBOf(i); db != v.DB() {
			if !isDB(db) {
				r.w.Error(resp.ErrDBRange)
				continue
			}
			r.done()
			r.look(db)
		}
		if len(p.Commands) > 1 {
			v.Expect(&r.ahead.keys, r.ahead.hint(r.m.keys, p, i, nil))
		}
		mark := r.w.Mark()
		c, err := r.finder.find(p.Commands[i].Args, v.ClusterVersion)
		if err == nil {
			began := r.m.begin(c, &p.Commands[i])
			if c.Script != nil {
				err = r.script(c, &p.Commands[i])
			} else {
				err = c.read(v, p.Commands[i].Args, r.w)
			}
			r.m.end(&p.Commands[i], began)
		}
		if err != nil {
			writeError(r.w, mark, err)
		}
	}
	r.done()
}

// look opens the view of a database.
func (r *reader) look(db int) {
	r.view.Look(r.m.keys, db, r.at)
	r.view.Draw, r.view.ClusterVersion = r.m.draw, r.version()
	r.w.LongDoubles(r.version() < feature.Redis72)
	r.cache = cacheOf{&r.m.cache, r.m.keys}
	r.view.Cache, r.view.Uses = &r.cache, r.m.uses
	r.hear()
}

// version is the cluster version that commands follow. shown is only replaced while mu is
// held.
func (r *reader) version() uint64 { return r.m.shown.system.Effective() }

// done collects what the view has noted.
func (r *reader) done() {
	v := &r.view
	r.tick = r.tick || v.TickNeeded()
	r.hits, r.misses = r.hits+v.Hits, r.misses+v.Misses
}
