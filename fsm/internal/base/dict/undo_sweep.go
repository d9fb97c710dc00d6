package dict

// Copying deleted records into the undo log fragments the heap, and so does restoring them. A loop that
// deletes most records in table order, such as one over KEYS or SCAN, is cheaper with a snapshot of the
// table: the log keeps the old pages, and only the few survivors are copied.

// Changing these numbers requires a new cluster version.
const (
	// maxSweepGap is how many records a sweep may pass from one change to the next.
	maxSweepGap = 32
	// minSweep is the size of the deleted records that shows a sweep to be more than chance.
	minSweep = 256 << 10
	// scatteredCost bounds what a snapshot retains for a change outside the sweep: a page and its sibling.
	scatteredCost = 2 * maxPage
)

// A sweep is a range of positions that has grown by changes near its ends.
type sweep struct {
	span
	started bool
	// passed is the size of the records when the range reached them, and deleted that of the deleted ones.
	passed, deleted int
}

// follow adds the position of r to the range, and returns the size of the records that this adds. If r is
// too far away, near is false, and a deletion starts a new range.
func (s *sweep) follow(t *Table, r *oldRecord) (added int, near bool) {
	switch {
	case !s.started:
	case r.pos > s.hi:
		added, near = t.gapSize(span{s.hi + 1, r.pos})
	case r.pos < s.lo:
		added, near = t.gapSize(span{r.pos, s.lo - 1})
	default:
		near = true
	}
	if !near && !r.deleting {
		return 0, false
	}
	if !near {
		*s = sweep{span: span{r.pos, r.pos}}
		added, s.started = t.gapSize(s.span)
	}
	s.span, s.passed = span{min(s.lo, r.pos), max(s.hi, r.pos)}, s.passed+added
	if r.deleting {
		s.deleted += r.size()
	}
	return added, near
}

// dense reports whether the survivors take less memory than copying the deleted records wastes.
func (s *sweep) dense() bool {
	return s.started && s.deleted >= minSweep && s.passed-s.deleted < s.deleted
}

// gapSize returns the size of the records in s, unless there are more than maxSweepGap.
func (t *Table) gapSize(s span) (size int, ok bool) {
	if t.CountRange(s.lo, s.hi) > maxSweepGap { // it reads fewer pages than rangeSize
		return 0, false
	}
	return t.rangeSize(s, maxSweepGap)
}

// rangeSize returns the size of the records in s, unless there are more than limit.
func (t *Table) rangeSize(s span, limit int) (size int, ok bool) {
	t.Ascend(s.lo, func(pos uint64, r Record) bool {
		if pos > s.hi {
			return false
		}
		data := len(r.Data)
		if t.Substitutes {
			data = t.log.DataLen(r.Data)
		}
		size, limit = size+recordMemory(len(r.Key), data), limit-1
		return limit >= 0
	})
	if limit < 0 {
		return 0, false
	}
	return size, true
}

// oldPages reverts all later changes to a table from a snapshot. Which pages the snapshot retains differs
// between replicas, so the log is charged for every record within the sweep, and for whole pages outside it.
type oldPages struct {
	t, before *Table
	sweep     sweep
	scattered Table // the records outside the sweep that were charged
	cursor    Cursor
}

// logPages switches t to oldPages.
func (t *Table) logPages(s sweep) {
	o, l := &oldPages{t: t, before: t.Snapshot(), sweep: s}, t.log
	t.oldAt, l.releases = uint32(len(l.changes)), append(l.releases, o.before.Release)
	l.Add(o)
	size, _ := t.rangeSize(s.span, t.size)
	l.Charge(size + scatteredCost)
}

func (o *oldPages) charge(r *oldRecord) {
	added, near := o.sweep.follow(o.t, r)
	if !near && !o.cursor.Seek(&o.scattered, r.pos, r.key, nil) {
		o.cursor.Put(r.key, nil, nil, nil)
		added = max(added, r.size()) + len(r.key) + scatteredCost
	}
	freed := 0
	if r.deleting {
		freed = min(added, r.size())
	}
	o.t.log.Charge(freed)
	o.t.log.chargeWaste(added - freed)
}

func (o *oldPages) Undo(*Change) {
	t := o.t
	t.freeze(0)
	t.root, t.size = o.before.root, o.before.size
	t.writes++
	t.moves++
}
