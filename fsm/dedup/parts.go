package dedup

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// A Store is serialized as a sequence of parts. Each has a kind byte, some 8-byte big-endian
// numbers, and trailing bytes.
const (
	partFence   = 1 // last fencing token
	partSession = 2 // id, lifetime, deadline, highest dropped sequence number; owner
	partReply   = 3 // session, sequence number, checksum; reply
	partRequest = 4 // both halves of the Name, deadline, checksum; reply
)

// Frozen is a snapshot of a Store. Any goroutine may read it while the Store changes.
type Frozen struct {
	sessions, replies, requests *table
	fence                       uint64
}

// Freeze returns a snapshot in constant time.
func (m *Store) Freeze() *Frozen {
	return &Frozen{m.sessions.Snapshot(), m.replies.Snapshot(), m.requests.Snapshot(), m.fence}
}

// Release frees the snapshot. Only the Store's writer may call it.
func (f *Frozen) Release() {
	f.sessions.Release()
	f.replies.Release()
	f.requests.Release()
}

// Fence returns the last fencing token, or 0.
func (f *Frozen) Fence() uint64 { return f.fence }

// Empty reports whether f is nil or has no parts.
func (f *Frozen) Empty() bool {
	return f == nil || f.fence == 0 && f.sessions.Len() == 0 && f.requests.Len() == 0
}

// Parts calls fn with each serialized part until it returns false. fn must not retain the part.
func (f *Frozen) Parts(fn func(part []byte) bool) {
	var part []byte
	more := f.fence == 0 || fn(append([]byte{partFence}, encodeUint64(f.fence)...))
	each := func(t *table, kind byte, rest func(r dict.Record[dict.None]) (a, b []byte)) {
		t.Ascend(0, func(pos uint64, r dict.Record[dict.None]) bool {
			a, b := rest(r)
			part = append(append(binary.BigEndian.AppendUint64(append(part[:0], kind), pos), a...), b...)
			more = more && fn(part)
			return more
		})
	}
	whole := func(r dict.Record[dict.None]) (a, b []byte) { return r.Key, r.Data }
	each(f.sessions, partSession, func(r dict.Record[dict.None]) (a, b []byte) { return r.Data[:8*3], r.Data[8*5:] })
	each(f.replies, partReply, whole)
	each(f.requests, partRequest, whole)
}

// ErrPart means that a serialized part is invalid.
var ErrPart = errors.New("invalid session, reply or idempotency key")

// Load adds the next serialized part.
func (m *Store) Load(part []byte) error {
	if err := m.check(part); err != nil {
		return err
	}
	switch part[0] {
	case partFence:
		m.fence = numberAt(part, 0)
	case partSession:
		m.add(decodeSessionPart(part))
	case partReply:
		m.Put(numberAt(part, 0), numberAt(part, 1), decodeReply(part[1+8*2:]))
	case partRequest:
		m.putRequest(Name(part[1:]), decodeReply(part[1+8*3:]), int64(numberAt(part, 2)))
	}
	return nil
}

// check returns ErrPart unless a part may be added to m.
func (m *Store) check(part []byte) error {
	has := func(kind byte, numbers int) bool { return len(part) > 8*numbers && part[0] == kind }
	valid := false
	switch {
	case has(partFence, 1):
		valid = len(part) == 1+8 && m.fence == 0
	case has(partSession, 4):
		s := decodeSessionPart(part)
		_, duplicate := m.session(s.ID)
		valid = !duplicate && s.lifetime > 0 && s.deadline >= 0 && m.sessions.Len() < MaxSessions
	case has(partReply, 3):
		id, seq := numberAt(part, 0), numberAt(part, 1)
		s, ok := m.session(id)
		_, duplicate := m.Reply(id, seq)
		valid = ok && !duplicate && !s.Dropped(seq)
	case has(partRequest, 4):
		name := Name(part[1:])
		_, duplicate := m.requests.Get(name.tableKey())
		valid = !duplicate && int64(numberAt(part, 2)) >= 0
	}
	if !valid {
		return ErrPart
	}
	return nil
}

func numberAt(part []byte, i int) uint64 { return binary.BigEndian.Uint64(part[1+8*i:]) }

func decodeSessionPart(part []byte) Session {
	return Session{
		ID: numberAt(part, 0), lifetime: int64(numberAt(part, 1)), deadline: int64(numberAt(part, 2)), floor: numberAt(part, 3),
		owner: part[1+8*4:],
	}
}

// Validator runs the checks of Store.Load on the output of Frozen.Parts. It retains sessions but no
// replies. The zero value is ready to use.
type Validator struct {
	sessions Store
	previous [1 + 8*2]byte // kind and key of the previous reply or request
}

// Load checks the next part.
func (v *Validator) Load(part []byte) error {
	if len(part) == 0 || part[0] != partReply && part[0] != partRequest {
		return v.sessions.Load(part)
	}
	if err := v.sessions.check(part); err != nil {
		return err
	}
	// Frozen.Parts emits replies and requests in ascending order, so an order check catches
	// duplicates.
	key := part[:len(v.previous)]
	if bytes.Compare(key, v.previous[:]) <= 0 {
		return ErrPart
	}
	copy(v.previous[:], key)
	return nil
}
