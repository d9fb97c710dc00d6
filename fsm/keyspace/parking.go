package keyspace

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

// While slots change owners, neither group knows which of them must report an expiry in those slots. So active expiry
// parks such a key instead of removing it: it changes the passed deadline to one fixed time, long ago. The key stays
// expired, and one seek skips all parked keys in a deadline index. When the move ends, they are ordinary expired keys
// again. The owner of the slots then removes and reports them, and the other group removes them as hidden keys.

// parking describes the keys that active expiry parks. The zero value parks none.
type parking struct {
	slots    span
	deadline int64 // in log time
}

// newParking returns the parking for the arriving or frozen slots of a group.
func newParking(state *shard.State) parking {
	var m *shard.Move
	switch {
	case state == nil:
	case state.In != nil && !state.In.Kept:
		m = &state.In.Move
	case state.Out != nil && state.Out.Phase == shard.Freezing:
		m = &state.Out.Move
	}
	if m == nil || m.Version < feature.ParkedExpiry {
		return parking{}
	}
	// The deadline depends on the slots, so that a move does not hold up the keys that the previous move has parked. It is
	// above 1, to which ShiftDeadline clamps, and within the first 17 seconds of 1970.
	return parking{spanOf(m.Slots), 2 + int64(m.Slots.First)}
}

func (p *parking) active() bool { return p.deadline != 0 }

func (p *parking) covers(key []byte) bool { return p.active() && p.slots.containsKey(key) }

// skip returns the first rank in index, from rank on, that is not parked.
func (p *parking) skip(index *deadlineIndex, rank int) int {
	if p.active() {
		if at, _, ok := index.At(rank); ok && int64(at) == p.deadline {
			return index.CountRange(0, at+1)
		}
	}
	return rank
}

// park changes one deadline of a key that has passed at now: the key's own, or else that of a member. key must not
// alias a table or the scratch buffer.
func (s *Space) park(db int, key []byte, now int64) {
	t := Txn{View{space: s, index: db}} // at time 0, every key is live
	e, _ := t.Get(key)
	parked := meta{version: e.Version(), expireAt: Deadline(s.parking.deadline)}
	switch own := e.ExpireAt(); {
	case own == 0 || own == parked.expireAt || t.ByLog(own) > now:
		e = t.editObject(key, e)
		e.obj.Value.(Expiring).Backdate(s.parking.deadline)
		t.recount(key, &e, valueOf(e.obj), parked.version)
	case e.data[0]&isCold != 0:
		t.data().redate(key, parked)
	default:
		t.data().put(t.place(key), key, content{parked, body{s.copyInline(e), e.obj, e.Type()}})
	}
}

// parkInsteadOfFields handles a hash with an expired field if the hash is arriving or has expired as a whole, and
// reports whether it did. A live hash in a frozen slot is not parked. Its index entry must move on to its next field,
// or client-side caches would not learn when that field expires.
func (t *Txn) parkInsteadOfFields(key []byte) bool {
	s := t.space
	switch expired := !t.Exists(key); {
	case s.parking.covers(key) && (expired || s.mask.hides(key)):
		s.park(t.index, key, t.at.Logged)
	case expired: // an earlier move has left it at the same deadline, so RemoveDue has skipped it
		s.removeExpired(t.index, key, t.at.Logged)
	default:
		return false
	}
	return true
}
