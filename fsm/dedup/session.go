package dedup

import (
	"bytes"
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// Session is a session as it was when it was looked up.
type Session struct {
	ID       uint64
	owner    []byte
	lifetime int64
	end      int64  // from then on it does not exist
	floor    uint64 // the highest sequence number whose reply was dropped
	count    int    // of its replies
	bytes    int    // that they take
}

// replyCost is what a reply counts besides its text.
const replyCost = 48

// Open begins a session that ends once it was not used for its lifetime. Its id is the first
// free one from a random number on. ok is false if there are too many, or the owner has its share.
func (m *Memory) Open(random uint64, owner []byte, lifetime, now int64) (id uint64, ok bool) {
	if m.owned(owner) >= ownerShare*(MostSessions-m.sessions.Len()) {
		return 0, false
	}
	for id = random; ; id++ {
		if _, taken := m.sessions.Get(id, nil); !taken {
			m.add(Session{ID: id, owner: owner, lifetime: lifetime, end: now + lifetime})
			return id, true
		}
	}
}

func (m *Memory) add(s Session) {
	m.countOwned(s.owner, 1)
	m.save(Session{}, s)
}

// owned returns how many sessions an owner has.
func (m *Memory) owned(owner []byte) int {
	r, ok := m.owners.Get(0, owner)
	if !ok {
		return 0
	}
	return int(binary.BigEndian.Uint64(r.Data))
}

func (m *Memory) countOwned(owner []byte, more int) {
	if n := m.owned(owner) + more; n > 0 {
		m.put(&m.owners, 0, owner, number(uint64(n)))
	} else {
		m.remove(&m.owners, 0, owner)
	}
}

// Session returns a session. For anybody but its owner it does not exist.
func (m *Memory) Session(id uint64, owner []byte, now int64) (Session, bool) {
	s, ok := m.session(id)
	return s, ok && s.end > now && bytes.Equal(s.owner, owner)
}

// Close ends a session now.
func (m *Memory) Close(id uint64, now int64) {
	m.change(id, func(s *Session) { s.end = now })
}

// Renew lets a session's lifetime begin again.
func (m *Memory) Renew(id uint64, now int64) {
	m.change(id, func(s *Session) { s.end = now + s.lifetime })
}

// Forgot says that the session can no longer tell whether a sequence number was used.
func (s Session) Forgot(seq uint64) bool { return seq <= s.floor }

// Reply returns what a session has kept for a sequence number.
func (m *Memory) Reply(id, seq uint64) (Reply, bool) {
	r, ok := m.replies.Get(id, number(seq))
	if !ok {
		return Reply{}, false
	}
	return replyOf(r.Data), true
}

// Keep stores the reply for a sequence number that is new to the session. Trim must follow.
func (m *Memory) Keep(id, seq uint64, r Reply) {
	m.put(&m.replies, id, number(seq), append(number(r.Checksum), r.Text...))
	m.change(id, func(s *Session) { s.count, s.bytes = s.count+1, s.bytes+replyCost+len(r.Text) })
}

// Trim drops replies until a session is within its limits, and all sessions are within theirs.
// For that, the session that has the most loses its oldest.
func (m *Memory) Trim(id uint64) {
	for s, _ := m.session(id); s.count > Window || s.bytes > MostSessionBytes; s, _ = m.session(id) {
		m.dropOldest(id)
	}
	for m.bytes > MostBytes { // MostSessions of less than a KiB each are not that much
		_, largest, _ := m.sizes.At(m.sizes.Len() - 1)
		m.dropOldest(binary.BigEndian.Uint64(largest.Key))
	}
}

// dropOldest drops the reply with the lowest sequence number. The session must have one.
func (m *Memory) dropOldest(id uint64) {
	seq, size := uint64(0), 0
	m.replies.Ascend(id, func(_ uint64, r dict.Record[dict.None]) bool {
		seq, size = binary.BigEndian.Uint64(r.Key), replyCost+len(replyOf(r.Data).Text)
		return false
	})
	m.remove(&m.replies, id, number(seq))
	m.change(id, func(s *Session) { s.floor, s.count, s.bytes = seq, s.count-1, s.bytes-size })
}

// removeSome removes a reply of a session that has ended, or the session if it has none.
func (m *Memory) removeSome(id uint64) {
	s, _ := m.session(id)
	if s.count > 0 {
		m.dropOldest(id)
		return
	}
	m.countOwned(s.owner, -1)
	m.remove(&m.sessions, id, nil)
	m.remove(&m.due, uint64(s.end), number(id))
}

func (m *Memory) session(id uint64) (Session, bool) {
	r, ok := m.sessions.Get(id, nil)
	if !ok {
		return Session{}, false
	}
	return sessionOf(id, r.Data), true
}

// A session's record has five numbers of 8 bytes, and then the owner.
func sessionOf(id uint64, data []byte) Session {
	n := func(i int) uint64 { return binary.BigEndian.Uint64(data[8*i:]) }
	return Session{ID: id, lifetime: int64(n(0)), end: int64(n(1)), floor: n(2), count: int(n(3)), bytes: int(n(4)), owner: data[8*5:]}
}

func (m *Memory) change(id uint64, fn func(*Session)) {
	old, _ := m.session(id)
	s := old
	fn(&s)
	m.save(old, s)
}

// save stores a session and keeps the indexes right. old is what it replaces, or the zero value.
func (m *Memory) save(old, s Session) {
	data := make([]byte, 0, 8*5+len(s.owner))
	for _, n := range [...]uint64{uint64(s.lifetime), uint64(s.end), s.floor, uint64(s.count), uint64(s.bytes)} {
		data = binary.BigEndian.AppendUint64(data, n)
	}
	m.put(&m.sessions, s.ID, nil, append(data, s.owner...))
	m.bytes += s.bytes - old.bytes
	if old.lifetime == 0 || old.end != s.end {
		m.remove(&m.due, uint64(old.end), number(s.ID))
		m.put(&m.due, uint64(s.end), number(s.ID), nil)
	}
	if from, to := uint64(old.bytes>>10), uint64(s.bytes>>10); from != to {
		m.remove(&m.sizes, from, number(s.ID))
		if to > 0 {
			m.put(&m.sizes, to, number(s.ID), nil)
		}
	}
}
