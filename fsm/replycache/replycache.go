// Package replycache holds the replicated state for exactly-once execution: client sessions with their
// recent replies, replies stored under idempotency keys, and the last fencing token. It does not
// interpret commands or replies. All times are log time in milliseconds.
package replycache

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Changing any of these limits requires a new cluster version.
const (
	// MaxSessions caps the open sessions.
	MaxSessions = 100_000
	// ownerShare is how many sessions one owner may hold per remaining free slot. It limits an
	// owner to 90% of the slots that other owners are not using.
	ownerShare = 9
	// Window is how many replies a session retains. Those with the highest sequence numbers are
	// kept.
	Window = 1 << 16
	// MaxReply is the length of the longest reply that is stored.
	MaxReply = 256 << 10
	// MaxSessionBytes caps the replies of one session, and MaxBytes those of all sessions.
	MaxSessionBytes = 16 << 20
	MaxBytes        = 128 << 20
	// MaxRequests caps the idempotency keys. Each is retained for RequestLifetime.
	MaxRequests     = 1_000_000
	RequestLifetime = 60 * 60 * 1000
)

// Store holds the deduplication state. The zero value is empty. It must not be copied. Concurrent
// reads are safe, but writes need exclusive access.
type Store struct {
	sessions table // by id
	replies  table // by session id, then sequence number
	requests table // by the two halves of a Name
	fence    uint64
	horizon  int64 // see loan.go; 0 if the cluster was never sharded

	sender *Sender // of the outgoing move, or nil; not replicated

	// The remaining fields are derived from those above.
	due    table // by deadline; the key is a session id or a Name
	sizes  table // sessions of at least 1 KiB, by size in KiB; the key is the id
	bytes  int   // total size of all sessions' replies
	owners table // session count by owner
	cursor dict.Cursor

	requestBytes int // total size of the replies in requests
}

type table = dict.Table

// Reply is the stored result of a command.
type Reply struct {
	// Checksum identifies the command.
	Checksum uint64
	Tag      Tag
	// Text is empty if the reply was too long. It is valid until the Store changes.
	Text []byte
}

const tagSize = 2

func decodeReply(data []byte) Reply {
	return Reply{binary.BigEndian.Uint64(data), Tag(binary.BigEndian.Uint16(data[8:])), data[8+tagSize:]}
}

func (r Reply) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(slices.Grow(b, 8+tagSize+len(r.Text)), r.Checksum)
	return append(binary.BigEndian.AppendUint16(b, uint16(r.Tag)), r.Text...)
}

// Track adds the changes that commands make from now on to log, if it is active.
func (m *Store) Track(log *dict.UndoLog) {
	if !m.sessions.Track(log) {
		return
	}
	for _, t := range [...]*table{&m.replies, &m.requests, &m.due, &m.sizes, &m.owners} {
		t.Track(log)
	}
	fence, bytes, requestBytes, queued := m.fence, m.bytes, m.requestBytes, 0
	if m.sender != nil {
		queued = len(m.sender.backlog)
	}
	log.OnUndo(func() {
		if m.fence, m.bytes, m.requestBytes = fence, bytes, requestBytes; m.sender != nil {
			m.sender.backlog = m.sender.backlog[:queued]
		}
	})
}

// PinnedBytes estimates the memory of the sessions and idempotency keys, which cannot be dropped before they expire.
func (m *Store) PinnedBytes() int64 {
	const sessionOverhead, requestOverhead = 160, 96
	return int64(sessionOverhead*m.sessions.Len() + requestOverhead*m.requests.Len() + m.requestBytes)
}

// Fence returns a fencing token for a write at the given log index: the index itself, or the
// previous token plus one if that is higher.
func (m *Store) Fence(index uint64) uint64 {
	m.fence = max(index, m.fence+1)
	return m.fence
}

// LastFence returns the last fencing token, or 0.
func (m *Store) LastFence() uint64 { return m.fence }

// Due returns the earliest deadline of a session or idempotency key.
func (m *Store) Due() (at int64, ok bool) {
	pos, _, ok := m.due.Min()
	return int64(pos), ok
}

// Expire removes up to limit expired sessions, replies and idempotency keys. Expired items that it
// leaves behind are already invisible to lookups. If sharded is set, other groups may have copies
// of the sessions.
func (m *Store) Expire(now int64, limit int, sharded bool) {
	for ; limit > 0; limit-- {
		at, r, ok := m.due.Min()
		if !ok || int64(at) > now {
			return
		}
		if len(r.Key) == len(Name{}) {
			m.removeRequest(Name(r.Key), int64(at))
		} else if s, _ := m.session(binary.BigEndian.Uint64(r.Key)); sharded && s.state == original {
			m.end(s.ID, now, now)
		} else {
			m.reclaimExpired(s)
		}
	}
}

func (m *Store) put(t *table, pos uint64, key, data []byte) {
	m.cursor.Seek(t, pos, key, nil)
	m.cursor.Put(key, nil, data, nil)
}

func (m *Store) remove(t *table, pos uint64, key []byte) {
	if m.cursor.Seek(t, pos, key, nil) {
		m.cursor.Delete()
	}
}

// encodeUint64 encodes n so that byte order matches numeric order.
func encodeUint64(n uint64) []byte { return binary.BigEndian.AppendUint64(make([]byte, 0, 8), n) }
