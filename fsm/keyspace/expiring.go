package keyspace

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/backlog"
)

// Expiring is implemented by a collection whose members can have deadlines, in log time. The keyspace indexes
// it by its first deadline, hides the key once all members have expired, and removes expired members. It
// reports removals as Redis does for the fields of a hash.
type Expiring interface {
	Collection
	// MayExpire reports, in constant time, whether any member may have a deadline.
	MayExpire() bool
	// Times returns the first deadline, or 0 if there is none, and the last, or 0 if some member has none.
	Times() (first, last int64)
	// DeadlineScanSteps returns the price of Times or Count.
	DeadlineScanSteps() int
	// Expiring returns the number of stored members with a deadline.
	Expiring() int
	// Count returns the number of members that are live at now.
	Count(now int64) int
	// Due reports whether any deadline is in (after, until].
	Due(after, until int64) bool
	// Expired returns the latest deadline that has passed at now, even if its member was removed, or 0.
	Expired(now int64) int64
	// Names yields the names of all stored members, live or not.
	Names(yield func(name []byte) bool)
	// RemoveDue removes up to limit members that have expired at now, earliest first. onRemove may be nil.
	RemoveDue(now int64, limit int, onRemove func(name []byte)) (removed int)
	// Backdate changes the earliest deadline that differs from to. There must be one, and both must have passed.
	Backdate(to int64)
}

// WatchMembers makes TickNeeded report true if the deadline of any member of c has passed on the reader's
// clock but not yet in log time.
func (v *View) WatchMembers(c Expiring) {
	if v.at.Now > v.at.Logged && c.Due(v.at.Logged, v.at.Now) {
		v.tickNeeded = true
	}
}

// WatchDeadline is WatchMembers for one live member, whose deadline is 0 if it has none.
func (v *View) WatchDeadline(at int64) {
	if at != 0 && at <= v.at.Now {
		v.tickNeeded = true
	}
}

// CountMemberDeadline records that a command gave a member a deadline; see Space.TakeFieldExpiries.
func (t *Txn) CountMemberDeadline() { t.space.fieldExpiries++ }

// RecordExpiredMember writes the removal of an expired member to the backlog, before a command overwrites it.
// t must have Effects.
func (t *Txn) RecordExpiredMember(key []byte, of Type, name []byte) {
	t.effects.add(Written{t.index, key, of}, backlog.Expired, [][]byte{wordHDel, key, name}, nil)
}

// removeFields removes up to limit expired fields from a hash. Clients cannot observe this, so the
// version is unchanged.
func (t *Txn) removeFields(key []byte, limit int) (removed int) {
	if t.space.deferral.active() && t.deferInsteadOfFields(key) {
		return 1
	}
	if t.space.mask.hides(key) {
		return t.removeHiddenFields(key, limit)
	}
	e, ok := t.Get(key)
	if !ok {
		panic("keyspace: field deadline index refers to a missing hash")
	}
	e = t.editObject(key, e)
	value := e.obj.Value.(Expiring)
	removed, names := t.removeDueFields(key, value, limit)
	if removed == 0 {
		panic("keyspace: field deadline index refers to a hash with no expired field")
	}
	t.emit(Expired, key)                            // the earlier event covered only the first field to expire
	if x := t.space.export; x != nil && x.patches { // otherwise each expiry would resend the whole hash
		x.touchExpired(t.index, key)
	}
	t.announceExpiry(key, expiry{fields: removed, names: slices.Values(names)}, true)
	t.recount(key, &e, value, e.Version())
	return removed
}

// removeDueFields removes up to limit expired fields of a hash and writes an HDEL for them to the
// backlog. It returns their names if notifications need them.
func (t *Txn) removeDueFields(key []byte, h Expiring, limit int) (removed int, names [][]byte) {
	e := t.space.effects
	e.Start(Written{t.index, key, h.Type()}).Arg(wordHDel, key)
	removed = h.RemoveDue(t.at.Logged, limit, func(name []byte) {
		if e.Copy(name); t.NotifiesFields() {
			names = append(names, t.space.notified.clone(name))
		}
	})
	if e != nil {
		e.flush(backlog.Expired)
		e.End()
	}
	return removed, names
}

// spendOnIndex charges for updating the deadline index when o is stored. o may be nil.
func (v *View) spendOnIndex(o *object) {
	if o != nil {
		v.Spend(deadlineScanSteps(o))
	}
}

func deadlineScanSteps(o *object) int {
	switch v := o.Value.(type) {
	case Expiring:
		return v.DeadlineScanSteps()
	case *objectStub:
		return int(v.scanSteps)
	}
	return 0
}
