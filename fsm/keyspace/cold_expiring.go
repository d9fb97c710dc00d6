package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/cold"

// MemberTimes summarizes the member deadlines of an Expiring collection. The stub of a cold collection keeps this
// summary, so that expiry need not load the collection until a member has expired.
type MemberTimes struct {
	First, Last int64 // see Expiring.Times
	Removed     int64 // the latest deadline of a member that expiry has removed
}

// memberTimes returns the MemberTimes of a hot or cold object, or nil if they are all 0.
func memberTimes(o *object) *MemberTimes {
	h, is := o.Value.(Expiring)
	if !is {
		return stubTimes(o)
	}
	first, last := h.Times()
	if removed := h.Expired(0); first != 0 || removed != 0 {
		return &MemberTimes{first, last, removed}
	}
	return nil
}

// stubTimes is like memberTimes, but returns nil for a hot object.
func stubTimes(o *object) *MemberTimes {
	if stub, stubbed := o.Value.(*objectStub); stubbed {
		return stub.times
	}
	return nil
}

// expiringBy returns the value of o for reading if it is Expiring, and otherwise nil. It loads a cold value only if a
// member's deadline has passed at the given time, and returns nil for any other cold value.
func (s *Space) expiringBy(o *object, at int64) Expiring {
	v := valueOf(o)
	if times := stubTimes(o); times != nil && times.First != 0 && times.First <= at {
		v = s.coldObject(v.(*objectStub))
	}
	h, _ := v.(Expiring)
	return h
}

// maxExpiredColdBytes limits what one call of RemoveDue may have to read from disk. Changing it requires a new cluster
// version.
const maxExpiredColdBytes = 4 << 20

// coldExpiryBytes returns what a replica may have to read to remove a stored key or its expired members.
func (s *Space) coldExpiryBytes(db int, key []byte) int {
	d := s.db(db)
	if !s.coldCharges || !s.spillsExpiring || d.fieldDeadlines.Len() == 0 {
		return 0
	}
	if r, _ := d.keys.Get(s.position(key), key); r.Data[0]&hasFields != 0 && r.Ref.Size <= cold.MaxSize {
		return r.Ref.Size
	}
	return 0
}

// KeepExpiredFields makes RemoveDue and NextDue ignore expired members, because removing a member brings its collection
// into memory. Expired members stay invisible to commands. All replicas must pass the same value of keep.
func (s *Space) KeepExpiredFields(keep bool) { s.keepsFields = keep }
