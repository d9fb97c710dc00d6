package fsm

import (
	"iter"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/resp/spec"
)

// Warm reads and decodes the cold values and pages that some proposals need, so that their client waits for the disk, and
// Apply does not. It also waits while too many such proposals are in flight. The caller must release the result once the
// proposals are applied or have failed, and must not call Warm again before that.
func (m *Machine) Warm(ps iter.Seq[*entry.Proposal]) *ColdHold {
	if !m.hasColdValues() {
		return nil
	}
	return m.warm(ps, func(h *cold.Hold, values *cold.Reads) {
		h.Admit(values)
		m.spiller.Throttle()
	})
}

// warmEntry is Warm for the writer, before it takes the lock. It reads nothing for the proposals that have been
// through Warm on this node.
func (m *Machine) warmEntry(ps []entry.Proposal) *ColdHold {
	if !m.hasColdValues() {
		return nil
	}
	return m.warm(func(yield func(*entry.Proposal) bool) {
		for i := 0; i < len(ps) && yield(&ps[i]); i++ {
		}
	}, nil)
}

// warmCommand reads the cold values of a command into the cache, so that an estimate does not read them under the lock.
func (m *Machine) warmCommand(db int, args [][]byte) {
	if m.hasColdValues() {
		p := &entry.Proposal{DB: db, Commands: []entry.Command{{Args: args}}}
		m.warm(func(yield func(*entry.Proposal) bool) { yield(p) }, (*cold.Hold).Admit).Release()
	}
}

// warm loads what ps need in parallel, and holds no lock meanwhile. It first calls admit, which may be nil.
// The result is nil if they need nothing.
func (m *Machine) warm(ps iter.Seq[*entry.Proposal], admit func(*cold.Hold, *cold.Reads)) *cold.Hold {
	r := newReader(m, nil)
	defer r.release()
	r.cold.InPlace, r.cold.All = false, true
	defer func() { r.cold.All = false }()
	var none entry.Proposal
	r.enter(&none, 0)
	w := warmer{reader: r, forWriter: admit == nil, visitsLeft: proposerVisits}
	if w.forWriter {
		w.visitsLeft = writerVisits
	}
	for p := range ps {
		for j := 0; j < len(p.Commands) && !p.System; j++ {
			w.add(p, j)
		}
	}
	if r.leave(&none); r.cold.Empty() && len(w.next) == 0 {
		return nil
	}
	h := new(cold.Hold)
	if admit != nil {
		admit(h, &r.cold)
	}
	h.Load(&r.cold)
	for _, load := range w.next {
		load(h)
	}
	return h
}

// These limit how many pages or entries the Command.Preloads calls of one batch visit in total. Without a limit, their
// time and memory would grow with the pipeline's length times the value's length. The writer's limit is lower, because
// the entry's step limit does not cover this work, and may defer most of the commands.
const (
	proposerVisits = 1 << 17
	writerVisits   = 1 << 13
)

// warmer collects what some commands need. Its reader has a view.
type warmer struct {
	*reader
	forWriter  bool // the caller is Apply, not a proposer
	visitsLeft int
	keys       []spec.KeyPos
	next       []func(*cold.Hold) // the loads that follow the declared values
}

// add collects what command j of p needs.
func (w *warmer) add(p *entry.Proposal, j int) {
	space, db := w.shared.Keys.Space(), p.DBOf(j)
	c, args, err := w.finder.Resolve(p.Commands[j].Args, w.version())
	if err != nil || !space.HasDB(db) {
		return
	}
	usesValues := c.UsesValues(args)
	if !usesValues && !p.Atomic { // the undo log needs even an inline value that is overwritten
		return
	}
	w.keys, _ = spec.Keys(w.keys[:0], c.Spec(), args)
	for _, k := range w.keys {
		space.WillRead(&w.cold, db, args[k.Pos], !usesValues)
	}
	if r, forWriter := w.reader, w.forWriter; c.LooksUp != nil {
		w.next = append(w.next, func(h *cold.Hold) {
			if r.lookUp(c, db, args); forWriter { // the writer must not queue behind the clients
				h.Load(&r.cold)
			} else {
				r.cold.Load()
			}
		})
	}
	if c.Preloads != nil && w.visitsLeft > 0 {
		w.view.Reset(space, db, w.at)
		w.view.ClusterVersion, w.view.Cold = w.version(), &w.cold
		if search := c.Preloads(&w.view, args, p.Atomic); search != nil {
			w.next = append(w.next, search)
		}
		w.visitsLeft -= w.view.Steps
	}
}

// lookUp adds the cold values that a call finds by itself to r.cold.
func (r *reader) lookUp(c *dispatch.Command, db int, args [][]byte) {
	var none entry.Proposal
	r.enter(&none, 0)
	if space := r.shared.Keys.Space(); space.HasDB(db) {
		r.view.Reset(space, db, r.at)
		// With All, even a cached value would look absent, but the call needs the values of its declared keys.
		r.cold.All = false
		r.view.ClusterVersion, r.view.Cold = r.version(), &r.cold
		c.LooksUp(&r.view, args)
	}
	r.leave(&none)
}
