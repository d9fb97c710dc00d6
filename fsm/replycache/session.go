package replycache

import (
	"bytes"
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Session is a copy of a session's metadata.
type Session struct {
	ID       uint64
	owner    []byte
	lifetime int64
	deadline int64  // expires at this time
	floor    uint64 // highest sequence number whose reply was dropped, or sealedFloor
	count    int    // number of replies
	bytes    int    // size of the replies
	state    sessionState
	stamp    int64 // see loan.go; 0 for an original
}

// replyOverhead is the accounted overhead of a reply.
const replyOverhead = 48

// Open creates a session that expires after being idle for lifetime. The session gets the first
// unused ID that is not less than seed. ok is false if the Store is full or the owner has used up
// its share.
func (m *Store) Open(seed uint64, owner []byte, lifetime, now int64) (id uint64, ok bool) {
	if m.sessionCount(owner) >= ownerShare*(MaxSessions-m.sessions.Len()) {
		return 0, false
	}
	for id = seed; ; id++ {
		if _, taken := m.sessions.Get(id, nil); !taken {
			m.add(Session{ID: id, owner: owner, lifetime: lifetime, deadline: now + lifetime})
			return id, true
		}
	}
}

func (m *Store) add(s Session) {
	m.addSessionCount(s.owner, 1)
	m.save(Session{}, s)
}

// sessionCount returns how many sessions an owner has.
func (m *Store) sessionCount(owner []byte) int {
	r, ok := m.owners.Get(0, owner)
	if !ok {
		return 0
	}
	return int(binary.BigEndian.Uint64(r.Data))
}

func (m *Store) addSessionCount(owner []byte, delta int) {
	if n := m.sessionCount(owner) + delta; n > 0 {
		m.put(&m.owners, 0, owner, encodeUint64(uint64(n)))
	} else {
		m.remove(&m.owners, 0, owner)
	}
}

// Session returns a live session. Sessions are visible only to their owner.
func (m *Store) Session(id uint64, owner []byte, now int64) (Session, bool) {
	s, ok := m.session(id)
	return s, ok && s.alive(now) && !m.stale(s) && bytes.Equal(s.owner, owner)
}

// Close expires a session immediately.
func (m *Store) Close(id uint64, now int64) {
	m.updateSession(id, func(s *Session) { s.deadline = now })
}

// Renew restarts a session's lifetime.
func (m *Store) Renew(id uint64, now int64) {
	m.updateSession(id, func(s *Session) { s.deadline = max(s.deadline, now+s.lifetime) })
}

// Dropped reports whether seq is too old for the session to know if it was used. After a move,
// its reply may be stored nevertheless.
func (s Session) Dropped(seq uint64) bool { return seq <= s.floor }

// mayHold reports whether a snapshot may have a reply for seq. Only moves and restores add replies below the floor.
func (m *Store) mayHold(s Session, seq uint64) bool {
	return !s.Dropped(seq) || m.horizon > 0 || s.Sealed()
}

// Reply returns the reply stored for a session and sequence number.
func (m *Store) Reply(id, seq uint64) (Reply, bool) {
	r, ok := m.replies.Get(id, encodeUint64(seq))
	if !ok {
		return Reply{}, false
	}
	return decodeReply(r.Data), true
}

// Put stores the reply for a new sequence number. The caller must call Trim afterwards.
func (m *Store) Put(id, seq uint64, r Reply) {
	m.put(&m.replies, id, encodeUint64(seq), r.appendTo(nil))
	if m.sender != nil && m.sender.has(r.Tag) {
		s, _ := m.session(id)
		m.sender.add(m.sender.sessionPart(s), r.appendTo(appendPart(nil, partReply|extended, id, seq)))
	}
	m.updateSession(id, func(s *Session) { s.count, s.bytes = s.count+1, s.bytes+replyOverhead+len(r.Text) })
}

// Trim drops the oldest replies of session id until it is within its limits, and then those of the
// largest sessions until the Store is within MaxBytes.
func (m *Store) Trim(id uint64) {
	for s, _ := m.session(id); s.count > Window || s.bytes > MaxSessionBytes; s, _ = m.session(id) {
		m.dropOldest(id)
	}
	for m.bytes > MaxBytes && m.sizes.Len() > 0 {
		m.dropOldest(m.largest())
	}
}

// ReplyBytes returns the size of the replies of all sessions.
func (m *Store) ReplyBytes() int64 { return int64(m.bytes) }

// Shrink drops the oldest replies of the largest sessions until ReplyBytes is at most limit. If all sessions are small, it
// drops only those of session id.
func (m *Store) Shrink(id uint64, limit int64) {
	for m.ReplyBytes() > limit {
		if m.sizes.Len() > 0 {
			m.dropOldest(m.largest())
		} else if s, _ := m.session(id); s.count > 0 {
			m.dropOldest(id)
		} else {
			return
		}
	}
}

// largest returns the ID of the largest session in sizes, which must not be empty.
func (m *Store) largest() uint64 {
	_, r, _ := m.sizes.At(m.sizes.Len() - 1)
	return binary.BigEndian.Uint64(r.Key)
}

// dropOldest drops the reply with the lowest sequence number. The session must have one.
func (m *Store) dropOldest(id uint64) {
	seq, size := uint64(0), 0
	m.replies.Ascend(id, func(_ uint64, r dict.Record) bool {
		seq, size = binary.BigEndian.Uint64(r.Key), replyOverhead+len(decodeReply(r.Data).Text)
		return false
	})
	m.remove(&m.replies, id, encodeUint64(seq))
	m.updateSession(id, func(s *Session) { s.floor, s.count, s.bytes = max(s.floor, seq), s.count-1, s.bytes-size })
}

// reclaimExpired removes one reply of an expired session, or the session itself if none is left.
func (m *Store) reclaimExpired(s Session) {
	id := s.ID
	if s.count > 0 {
		m.dropOldest(id)
		return
	}
	if s.state == ended {
		m.horizon = max(m.horizon, s.stamp+1)
	}
	m.addSessionCount(s.owner, -1)
	m.remove(&m.sessions, id, nil)
	m.remove(&m.due, uint64(s.deadline), encodeUint64(id))
}

func (m *Store) session(id uint64) (Session, bool) {
	r, ok := m.sessions.Get(id, nil)
	if !ok {
		return Session{}, false
	}
	return decodeSession(id, r.Data), true
}

// decodeSession decodes a session record: seven 8-byte numbers, then the owner.
func decodeSession(id uint64, data []byte) Session {
	n := func(i int) uint64 { return binary.BigEndian.Uint64(data[8*i:]) }
	return Session{
		ID: id, lifetime: int64(n(0)), deadline: int64(n(1)), floor: n(2), count: int(n(3)), bytes: int(n(4)),
		state: sessionState(n(5)), stamp: int64(n(6)), owner: data[8*7:],
	}
}

func (m *Store) updateSession(id uint64, fn func(*Session)) {
	old, _ := m.session(id)
	s := old
	fn(&s)
	m.save(old, s)
}

// save stores s and updates the indexes. old is the previous value, or zero.
func (m *Store) save(old, s Session) {
	data := make([]byte, 0, 8*7+len(s.owner))
	for _, n := range [...]uint64{uint64(s.lifetime), uint64(s.deadline), s.floor, uint64(s.count), uint64(s.bytes), uint64(s.state), uint64(s.stamp)} {
		data = binary.BigEndian.AppendUint64(data, n)
	}
	m.put(&m.sessions, s.ID, nil, append(data, s.owner...))
	m.bytes += s.bytes - old.bytes
	if s.state != borrowed && (old.lifetime == 0 || old.deadline != s.deadline || old.state != s.state) {
		m.remove(&m.due, uint64(old.deadline), encodeUint64(s.ID))
		m.put(&m.due, uint64(s.deadline), encodeUint64(s.ID), nil)
	}
	if from, to := uint64(old.bytes>>10), uint64(s.bytes>>10); from != to {
		m.remove(&m.sizes, from, encodeUint64(s.ID))
		if to > 0 {
			m.put(&m.sizes, to, encodeUint64(s.ID), nil)
		}
	}
}
