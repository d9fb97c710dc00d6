package replycache

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/resp"
)

// A backup holds the stored replies in payloads like those of a move, with deadlines in wall-clock time.
//
// A session may have been used after the backup, and the backup cannot tell for which sequence numbers. A restored
// session is therefore sealed: it repeats the replies that it has, and rejects every other number. Its client learns
// that the session is over, and no command runs twice. A session that the cluster still has knows all its numbers, so
// a restore only adds replies to it. Only the home group can tell these cases apart. The other groups store an
// unconfirmed copy, and the first Loan seals it if necessary.

// sealedFloor is the floor of a sealed session. It is above all sequence numbers.
const sealedFloor = math.MaxUint64

const (
	// backupPayload is the size at which a payload of a backup ends. Its last part adds at most one reply.
	backupPayload = 64 << 10
	// maxBackupPayload bounds the work of one call of Restore.
	maxBackupPayload = 1 << 20
	// maxRestoredLifetime keeps the deadlines of a restored session from overflowing.
	maxRestoredLifetime = 1 << 40
	// maxRestoredOwner is above the length of any real owner. Each reply rewrites its session's record, owner included.
	maxRestoredOwner = 2 << 10
	// maxRestoredRequest is above the length of the reply to an HTTP write. Only their number limits idempotency keys, so
	// a longer reply is dropped as too long.
	maxRestoredRequest = 256
)

// Sealed reports whether the session was restored from a backup, and so accepts no new commands.
func (s Session) Sealed() bool { return s.floor == sealedFloor }

// Scope relates a Store to the keys that are backed up or restored with it.
type Scope struct {
	Now        int64 // log time
	WallOffset int64 // wall-clock time minus log time
	// HasSlot reports whether the keys of a slot are included.
	HasSlot func(slot int) bool
}

func (sc Scope) has(t Tag) bool { return t == 0 || t == everySlot || sc.HasSlot(int(t)-1) }

// Backup calls fn with each payload for Restore, until it returns false. fn must not retain the payload.
func (f *Frozen) Backup(sc Scope, fn func(payload []byte) bool) {
	var part, payload []byte
	more := true
	add := func() {
		if payload = appendSized(payload, part); len(payload) >= backupPayload {
			more, payload = more && fn(payload), payload[:0]
		}
	}
	f.sessions.Ascend(0, func(id uint64, r dict.Record) bool {
		s := decodeSession(id, r.Data)
		if !s.alive(sc.Now) {
			return true
		}
		part = Session{ID: id, owner: s.owner, lifetime: s.lifetime, deadline: s.deadline + sc.WallOffset}.appendPart(part[:0])
		add()
		f.replies.Ascend(id, func(pos uint64, r dict.Record) bool {
			if pos == id && sc.has(decodeReply(r.Data).Tag) {
				part = append(append(appendPart(part[:0], partReply|extended, id), r.Key...), r.Data...)
				add()
			}
			return more && pos == id
		})
		return more
	})
	f.requests.Ascend(0, func(pos uint64, r dict.Record) bool {
		if end, reply := deadlineOf(r.Data), decodeReply(r.Data[8:]); end > sc.Now && sc.has(reply.Tag) {
			name := binary.BigEndian.Uint64(r.Key)
			part = reply.appendTo(appendPart(part[:0], partRequest|extended, pos, name, uint64(end+sc.WallOffset)))
			add()
		}
		return more
	})
	if more && len(payload) > 0 {
		fn(payload)
	}
}

// reservedText is the reply of an idempotency key whose request may or may not be in the restored data yet.
const reservedText = "-UNKNOWN this request is in a backup that has not been restored completely, so it may or may not have been applied\r\n"

func (r Reply) reserved() bool { return string(r.Text) == reservedText }

// Reservations returns a payload for Restore that reserves the idempotency keys in a payload of Backup. A retry then
// neither runs nor succeeds, until the original payload is restored or the key expires. The result ends before the first
// invalid part.
func Reservations(payload []byte) (reserved []byte) {
	for len(payload) > 0 && len(reserved) < maxBackupPayload/2 { // a real payload stays far below the limit
		part, rest, ok := cutSized(payload)
		if payload = rest; !ok || !validInBackup(part) {
			break
		}
		if kindOf(part) == partRequest {
			head := part[:len(part)-len(replyAt(part, 3).Text)]
			reserved = appendSized(reserved, slices.Concat(head, []byte(reservedText)))
		}
	}
	return reserved
}

// Restore merges a payload of Backup into m, skipping what has expired. It is idempotent, and does not trust the
// payload. home is false in the other groups of a sharded cluster, which must get each payload after the home group.
func (m *Store) Restore(payload []byte, sc Scope, home bool) (full error) {
	if len(payload) > maxBackupPayload {
		return ErrPart
	}
	for len(payload) > 0 {
		part, rest, ok := cutSized(payload)
		if payload = rest; !ok || !validInBackup(part) {
			return ErrPart
		}
		if err := m.restorePart(part, sc, home); err != nil {
			full = err // the remaining parts may need no capacity
		}
	}
	return full
}

func validInBackup(part []byte) bool {
	switch kindOf(part) {
	case partSession:
		s := decodeSessionPart(part)
		return s.lifetime > 0 && s.lifetime <= maxRestoredLifetime && len(s.owner) <= maxRestoredOwner
	case partReply:
		return int64(numberAt(part, 1)) > 0 && replyAt(part, 2).valid()
	case partRequest:
		return replyAt(part, 3).valid()
	}
	return false
}

func (r Reply) valid() bool {
	return (r.Tag <= resp.Slots || r.Tag == everySlot) && len(r.Text) <= MaxReply && resp.IsRecording(r.Text)
}

func (m *Store) restorePart(part []byte, sc Scope, home bool) error {
	switch kindOf(part) {
	case partSession:
		return m.restoreSession(decodeSessionPart(part), sc, home)
	case partReply:
		if r := replyAt(part, 2); sc.has(r.Tag) {
			m.receiveReply(numberAt(part, 0), numberAt(part, 1), r, sc.Now)
		}
	case partRequest:
		if r := replyAt(part, 3); sc.has(r.Tag) {
			end := min(int64(numberAt(part, 2))-sc.WallOffset, sc.Now+RequestLifetime)
			return m.restoreRequest(Name(part[1:]), r, end, sc.Now)
		}
	}
	return nil
}

// restoreRequest lets a reply replace a reservation, but never the reverse.
func (m *Store) restoreRequest(n Name, r Reply, end, now int64) error {
	if len(r.Text) > maxRestoredRequest {
		r.Text = nil
	}
	switch old, ok := m.Request(n, now); {
	case ok && r.reserved():
		return nil
	case ok && old.reserved():
		record, _ := m.requests.Get(n.tableKey())
		m.removeRequest(n, deadlineOf(record.Data))
	}
	return m.receiveRequest(n, r, end, now)
}

func (m *Store) restoreSession(from Session, sc Scope, home bool) error {
	deadline := min(from.deadline-sc.WallOffset, sc.Now+from.lifetime+grace)
	switch _, known := m.session(from.ID); {
	case known, deadline <= sc.Now:
	case !home:
		m.horizon = max(m.horizon, 1) // above the copy's stamp, which makes it unconfirmed
		return m.Borrow(Loan{ID: from.ID, Lifetime: from.lifetime, Owner: from.owner}, sc.Now)
	case m.sessions.Len() >= MaxSessions:
		return errFull
	default:
		m.add(Session{ID: from.ID, owner: from.owner, lifetime: from.lifetime, deadline: deadline, floor: sealedFloor})
	}
	return nil
}
