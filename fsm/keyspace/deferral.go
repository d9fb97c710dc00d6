package keyspace

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

// While slots change owners, neither group knows which of them must report an expiry in those slots. So active expiry
// defers the expiration of such a key: it changes the passed deadline to one fixed time, long ago. The key stays
// expired, and one seek skips all deferred keys in a deadline index. When the move ends, they are ordinary expired keys
// again. The owner of the slots then removes and reports them, and the other group removes them as hidden keys.

// A deferral describes the keys whose expiration is deferred. The zero value covers none.
type deferral struct {
	slots    span
	deadline int64 // in log time
}

// newDeferral returns the deferral for the arriving or frozen slots of a group.
func newDeferral(state *shard.State) deferral {
	var m *shard.Move
	switch {
	case state == nil:
	case state.In != nil && !state.In.Kept:
		m = &state.In.Move
	case state.Out != nil && state.Out.Phase == shard.Freezing:
		m = &state.Out.Move
	}
	if m == nil || m.Version < feature.DeferredExpiry {
		return deferral{}
	}
	// The deadline depends on the slots, so that this move does not skip the keys that a previous move of other slots
	// has deferred. The deadline is above 1, to which ShiftDeadline clamps, and within the first 17 seconds of 1970.
	return deferral{spanOf(m.Slots), 2 + int64(m.Slots.First)}
}

func (d *deferral) active() bool { return d.deadline != 0 }

func (d *deferral) covers(key []byte) bool { return d.active() && d.slots.containsKey(key) }

// skip returns the first rank in index, from rank on, that is not deferred.
func (d *deferral) skip(index *deadlineIndex, rank int) int {
	if d.active() {
		if at, _, ok := index.At(rank); ok && int64(at) == d.deadline {
			return index.CountRange(0, at+1)
		}
	}
	return rank
}

// deferExpiry replaces one deadline that has passed at now with the deferral's deadline. It picks the key's own
// deadline if that has passed and is not deferred yet, and otherwise a member's. key must not alias a table or
// the scratch buffer.
func (s *Space) deferExpiry(db int, key []byte, now int64) {
	t := Txn{View{space: s, index: db}} // at time 0, every key is live
	e, _ := t.Get(key)
	deferred := meta{version: e.Version(), expireAt: Deadline(s.deferral.deadline)}
	switch own := e.ExpireAt(); {
	case own == 0 || own == deferred.expireAt || t.ByLog(own) > now:
		e = t.editObject(key, e)
		e.obj.Value.(Expiring).Backdate(s.deferral.deadline)
		t.recount(key, &e, valueOf(e.obj), deferred.version)
	case e.data[0]&isCold != 0:
		t.data().redate(key, deferred)
	default:
		t.data().put(t.place(key), key, content{deferred, body{s.copyInline(e), e.obj, e.Type()}})
	}
}

// deferInsteadOfFields is called for a hash with an expired field. If the hash is in an arriving slot or has expired as
// a whole, it defers the expiry or removes the hash, and reports true. Otherwise the caller must remove the fields.
// That includes a live hash in a frozen slot: its record in the deadline index must advance to the next field, or
// client-side caches would not learn when that field expires.
func (t *Txn) deferInsteadOfFields(key []byte) bool {
	s := t.space
	switch expired := !t.Exists(key); {
	case s.deferral.covers(key) && (expired || s.mask.hides(key)):
		s.deferExpiry(t.index, key, t.at.Logged)
	case expired:
		// An earlier move has deferred this key to the deadline that the current move uses, so
		// RemoveDue has skipped it.
		s.removeExpired(t.index, key, t.at.Logged)
	default:
		return false
	}
	return true
}
