// Package dedup is the replicated memory of what was done already: clients' sessions with the
// replies to their latest commands, the replies to requests with an idempotency key, and the last
// fencing number. It does not know what the commands and replies mean. Times are those of the
// log's clock, in milliseconds.
package dedup

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/dict"
)

// The limits are behaviour: other ones need a new cluster version.
const (
	// MostSessions can be open at once.
	MostSessions = 100_000
	// ownerShare is how many sessions an owner may have for each that is still free. So one takes
	// nine tenths of what the others have left at most.
	ownerShare = 9
	// Window is how many replies a session keeps: those with the highest sequence numbers.
	Window = 1 << 16
	// MostReply is the length of the longest reply that is kept.
	MostReply = 256 << 10
	// MostSessionBytes is what the replies of one session may take, MostBytes those of all.
	MostSessionBytes = 16 << 20
	MostBytes        = 128 << 20
	// MostRequests is how many idempotency keys are known at once, each for RequestLifetime.
	MostRequests    = 1_000_000
	RequestLifetime = 60 * 60 * 1000
)

// Memory is all that is remembered. The zero value is empty. It must not be copied, and only
// one goroutine may use it, or several that only read.
type Memory struct {
	sessions table // by id
	replies  table // by the session's id, then by sequence number
	requests table // by the two halves of a Name
	fence    uint64

	// The rest follows from the above.
	due    table // by the end of a lifetime; the key is a session's id or a Name
	sizes  table // sessions that have a KiB or more, by KiB; the key is the id
	bytes  int   // of all sessions' replies
	owners table // how many sessions each has; the key is the owner
	cursor dict.Cursor[dict.None]
}

type table = dict.Table[dict.None]

// Reply is what is kept of a command that was done.
type Reply struct {
	// Checksum tells the command from others.
	Checksum uint64
	// Text is empty if the reply was too long. It is valid until the Memory changes.
	Text []byte
}

func replyOf(data []byte) Reply { return Reply{binary.BigEndian.Uint64(data), data[8:]} }

// Fence returns a fencing number for a write in the entry with this index: the index, or the
// next number if that was given out already.
func (m *Memory) Fence(index uint64) uint64 {
	m.fence = max(index, m.fence+1)
	return m.fence
}

// Due returns when the next lifetime ends.
func (m *Memory) Due() (at int64, ok bool) {
	pos, _, ok := m.due.Min()
	return int64(pos), ok
}

// Expire removes up to most sessions, replies and requests whose time is over. Nobody sees
// those that are left.
func (m *Memory) Expire(now int64, most int) {
	for ; most > 0; most-- {
		at, r, ok := m.due.Min()
		if !ok || int64(at) > now {
			return
		}
		if len(r.Key) == len(Name{}) {
			m.removeRequest(Name(r.Key), int64(at))
		} else {
			m.removeSome(binary.BigEndian.Uint64(r.Key))
		}
	}
}

func (m *Memory) put(t *table, pos uint64, key, data []byte) {
	m.cursor.Seek(t, pos, key, nil)
	m.cursor.Put(key, nil, data, nil)
}

func (m *Memory) remove(t *table, pos uint64, key []byte) {
	if m.cursor.Seek(t, pos, key, nil) {
		m.cursor.Delete()
	}
}

// number returns bytes that sort as the numbers do.
func number(n uint64) []byte { return binary.BigEndian.AppendUint64(make([]byte, 0, 8), n) }
