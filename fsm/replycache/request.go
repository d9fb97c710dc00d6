package replycache

import (
	"crypto/sha256"
	"encoding/binary"
)

// Name is the hash of an owner and an idempotency key.
type Name [16]byte

// NameOf returns the Name of an owner's key. The hash is collision-resistant, so one user cannot
// reach another's replies.
func NameOf(owner, key []byte) Name {
	sum := sha256.Sum256(append(append(encodeUint64(uint64(len(owner))), owner...), key...))
	return Name(sum[:len(Name{})])
}

func (n *Name) tableKey() (pos uint64, key []byte) { return binary.BigEndian.Uint64(n[:]), n[8:] }

// Request returns the reply stored under n.
func (m *Store) Request(n Name, now int64) (Reply, bool) {
	r, ok := m.requests.Get(n.tableKey())
	if !ok || deadlineOf(r.Data) <= now {
		return Reply{}, false
	}
	return decodeReply(r.Data[8:]), true
}

// deadlineOf decodes the deadline that precedes the reply in a request record.
func deadlineOf(data []byte) int64 { return int64(binary.BigEndian.Uint64(data)) }

// HasCapacity reports whether another idempotency key fits. Keys are never evicted early, because
// the request could then run twice.
func (m *Store) HasCapacity() bool { return m.requests.Len() < MaxRequests }

// PutRequest stores a reply under a Name that is unused or expired.
func (m *Store) PutRequest(n Name, r Reply, now int64) {
	if old, ok := m.requests.Get(n.tableKey()); ok {
		m.removeRequest(n, deadlineOf(old.Data))
	}
	m.putRequest(n, r, now+RequestLifetime)
	if m.sender != nil && m.sender.has(r.Tag) {
		pos, key := n.tableKey()
		m.sender.add(r.appendTo(appendPart(nil, partRequest|extended, pos, binary.BigEndian.Uint64(key), uint64(now+RequestLifetime))))
	}
}

func (m *Store) putRequest(n Name, r Reply, end int64) {
	pos, key := n.tableKey()
	m.requestBytes += len(r.Text) - m.requestSize(n)
	m.put(&m.requests, pos, key, r.appendTo(encodeUint64(uint64(end))))
	m.put(&m.due, uint64(end), n[:], nil)
}

func (m *Store) removeRequest(n Name, end int64) {
	pos, key := n.tableKey()
	m.requestBytes -= m.requestSize(n)
	m.remove(&m.requests, pos, key)
	m.remove(&m.due, uint64(end), n[:])
}

// requestSize returns the length of the reply stored under n, even if it has expired.
func (m *Store) requestSize(n Name) int {
	r, ok := m.requests.Get(n.tableKey())
	if !ok {
		return 0
	}
	return len(decodeReply(r.Data[8:]).Text)
}
