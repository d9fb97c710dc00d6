package stream

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// This file implements Command.Preloads for the commands that may use entries from many different cold runs.

// preloader adds the runs of some entries to the reads of a View.
type preloader struct {
	s    *Stream
	v    *keyspace.View // its Steps counts the IDs that the command has looked up
	last *run
}

// maxPreloadedIDs limits the work of a preloader, whose command may ask for any number of entries.
const maxPreloadedIDs = 100_000

func newPreloader(v *keyspace.View, key []byte) (p preloader, ok bool) {
	s, ok := keyspace.FindPaged[*Stream](v, key)
	return preloader{s: s, v: v}, ok && v.Steps < maxPreloadedIDs
}

// add adds a run, which may be nil, and reports whether to go on.
func (p *preloader) add(r *run) bool {
	if p.v.Steps++; r != nil && r != p.last {
		p.last = r
		r.Page.AddTo(p.v.Cold, decoderOf(r))
	}
	return p.v.Steps < maxPreloadedIDs && !p.v.Cold.Full()
}

// pending returns a callback for a walk over pending entries. The callback adds the run of each entry, and ends the
// walk after n entries.
func (p *preloader) pending(n int64) func(Pending) bool {
	return func(entry Pending) bool {
		n--
		return p.add(p.s.runAround(entry.ID)) && n > 0
	}
}

// preloadsIDs is Command.Preloads for a command that lists IDs after its key. It does not parse the options, but tries
// every argument as an ID. Other arguments rarely look like an ID, and a mistake only loads a run needlessly.
func preloadsIDs(v *keyspace.View, args command.Args, _ bool) func(*cold.Hold) {
	p, more := newPreloader(v, args[1])
	for i := 2; more && i < len(args); i++ {
		if id, err := parseStrictID(args[i], 0); err == nil {
			more = p.add(p.s.runAround(id))
		}
	}
	return nil
}

func preloadsToAutoClaim(v *keyspace.View, args command.Args, _ bool) func(*cold.Hold) {
	p, ok := newPreloader(v, args[1])
	if !ok {
		return nil
	}
	o, err := parseAutoClaim(args[4:])
	if g, ok := p.s.Group(args[2]); ok && err == nil {
		visit, claims := p.pending(o.count*attemptsPerClaim), o.count
		g.Ascend(o.start, func(entry Pending) bool {
			claims -= int64(command.BoolInt(v.Now()-entry.Time >= o.idle))
			return visit(entry) && claims > 0
		})
	}
	return nil
}

func preloadsToReadGroup(v *keyspace.View, args command.Args, _ bool) func(*cold.Hold) {
	o, err := parseReadOptions(args, true, math.MaxInt64, v.ClusterVersion)
	for i := 0; err == nil && i < len(o.keys); i++ {
		if p, ok := newPreloader(v, o.keys[i]); ok {
			if g, ok := p.s.Group(o.group); ok {
				p.readGroup(&o, g, o.ids[i], v.Now())
			}
		}
	}
	return nil
}

// readGroup adds the entries that XREADGROUP delivers for one ID.
func (p *preloader) readGroup(o *readOptions, g *Group, id []byte, now int64) {
	n := o.limit(math.MaxInt, 0)
	if !isNew(id) {
		after, err := parseStrictID(id, 0)
		from, more := after.Next()
		if c, ok := g.Consumer(o.consumer); ok && err == nil && more {
			g.AscendOf(c, from, p.pending(int64(n)))
		}
		return
	}
	if o.claims && g.HasQueue() {
		g.AscendClaimable(now-o.minIdle, p.pending(int64(n)))
	} else if o.claims {
		g.Ascend(ID{}, p.pending(int64(n)))
	}
	from, more := g.Last().Next()
	for r, start := p.s.runFrom(from); more && r != nil && p.add(r); r = p.s.cold.At(start) {
		n, start = n-r.Items, start+r.Items
		more = n > 0
	}
}
