package once

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Errors of a sharded cluster.
const (
	errUnconfirmed resp.Error = "TRYAGAIN The home group has yet to confirm the session; the command was not run now"
	errNoKey       resp.Error = "ERR with several groups, only a command with a key can run exactly once"
)

const errRestored resp.Error = "NOSESSION The session was restored from a backup that lacks this command; the command was not run now"

// Call is one user's call of RAFT.SESSION, RAFT.ONCE or RAFT.IDEMPOTENT, with the state that it depends on.
type Call struct {
	Store  *replycache.Store
	System *system.State
	Table  *dispatch.Table
	Now    int64 // log time
	// Allowance is the size up to which the Store may grow. It must be the same on all replicas.
	Allowance int64

	Owner []byte // see Owner
	DB    int
	Args  [][]byte
}

// Owner returns the ID that owns a user's sessions and idempotency keys. A user who is deleted and
// recreated gets a new ID. The default user is never deleted.
func Owner(user []byte, state *system.State) []byte {
	born := uint64(0)
	if u, ok := state.Users().Get(string(user)); ok && u.Name != "default" {
		born = u.Born
	}
	return append(binary.AppendUvarint(nil, born), user...)
}

// IsOnce reports whether a command is wrapped in RAFT.ONCE.
func IsOnce(args [][]byte) bool {
	return len(args) > 3 && dispatch.IsKeyword(args[0], generic.NameOnce)
}

// IsDeduplicated reports whether a command is wrapped in RAFT.ONCE or RAFT.IDEMPOTENT, which keep
// it from being applied twice.
func IsDeduplicated(args [][]byte) bool {
	return IsOnce(args) || len(args) > 2 && dispatch.IsKeyword(args[0], resp.Idempotent)
}

// IsDuplicate reports whether a deduplicated command was already applied.
func (c *Call) IsDuplicate() bool {
	if !IsOnce(c.Args) {
		_, done := c.Store.Request(replycache.NameOf(c.Owner, c.Args[1]), c.Now)
		return done
	}
	t, _ := c.Attempt()
	return t.done
}

// Session implements RAFT.SESSION. seed determines the ID of a new session.
func (c *Call) Session(seed uint64, w *resp.Writer) error {
	req, err := generic.ParseSession(c.Args)
	if err != nil {
		return err
	}
	if !c.System.Shards().IsHome() {
		return guard.ErrNotHome
	}
	if req.Lifetime == 0 {
		s, ok := c.session(req.Close)
		if !ok {
			w.Int(0)
			return nil
		}
		c.Store.Close(s.ID, c.Now)
		w.Int(1)
		return nil
	}
	if c.Store.PinnedBytes() > c.Allowance {
		return resp.LimitError(resp.ErrOOM)
	}
	id, ok := c.Store.Open(seed, c.Owner, req.Lifetime, c.Now)
	if !ok {
		return resp.ErrTooManySessions
	}
	w.BulkString(generic.SessionName(id))
	return nil
}

// replyLimit returns the total size that the stored replies may have after the call. The result is never below their
// current size: a shortage of memory may be brief, but a dropped reply is lost permanently.
func (c *Call) replyLimit() int64 {
	const minShareDivisor = 4
	return max(c.Allowance-c.Store.PinnedBytes(), c.Allowance/minShareDivisor, c.Store.ReplyBytes())
}

func (c *Call) session(name []byte) (replycache.Session, bool) {
	id, ok := generic.SessionID(name)
	if !ok {
		return replycache.Session{}, false
	}
	return c.Store.Session(id, c.Owner, c.Now)
}

// missingSession returns the error for a session that cannot be used.
func (c *Call) missingSession(name []byte) error {
	if id, ok := generic.SessionID(name); ok && !c.System.Shards().IsHome() && c.Store.Unconfirmed(id) {
		return errUnconfirmed
	}
	return resp.ErrNoSession
}

// Attempt is the result of looking up a RAFT.ONCE call in its session.
type Attempt struct {
	session, seq uint64
	reply        replycache.Reply // Text is set only if done
	done         bool
}

// Attempt looks up a RAFT.ONCE call. If it returns an error, the command must not run.
func (c *Call) Attempt() (t Attempt, err error) {
	if t.seq, err = generic.Sequence(c.Args[2]); err != nil {
		return t, err
	}
	s, ok := c.session(c.Args[1])
	if !ok {
		return t, c.missingSession(c.Args[1])
	}
	sum := checksum(c.DB, c.Args[3:])
	t.session = s.ID
	switch t.reply, t.done = c.Store.Reply(s.ID, t.seq); {
	case t.done && t.reply.Checksum != sum:
		err = resp.ErrSeqReused
	case t.done:
	case s.Sealed():
		err = errRestored
	case s.Dropped(t.seq):
		err = resp.ErrSeqTooOld
	default:
		t.reply.Checksum = sum
		t.reply.Tag, err = c.tag(c.Args[3:])
	}
	return t, err
}

// Conflict reports whether two attempts use the same sequence number for different commands. It
// sorts its argument in place.
func Conflict(all []Attempt) bool {
	order := func(a, b Attempt) int { return cmp.Or(cmp.Compare(a.session, b.session), cmp.Compare(a.seq, b.seq)) }
	slices.SortFunc(all, order)
	for i := 1; i < len(all); i++ {
		if order(all[i-1], all[i]) == 0 && all[i-1].reply.Checksum != all[i].reply.Checksum {
			return true
		}
	}
	return false
}

// tag returns the Tag that makes a command's stored reply move with its slot. In a sharded cluster it
// rejects a command without keys, because a retry could go to any group.
func (c *Call) tag(args [][]byte) (replycache.Tag, error) {
	if !c.System.Shards().Sharded() {
		return 0, nil
	}
	inner, args, err := c.Table.Resolve(args, c.System.Effective())
	var scope spec.Scope
	if err == nil {
		err = scope.Add(inner.Spec(), args)
	}
	if err == nil && !scope.Keyed {
		err = errNoKey
	}
	return replycache.TagOf(scope.Slot), err
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum returns a fingerprint of a command, used to detect a sequence number that was
// accidentally reused for another command. A forged collision would affect only its sender, so two
// CRCs suffice; a cryptographic hash of a large value would stall all writes. Checksums are stored,
// so the algorithm must not change.
func checksum(db int, args [][]byte) uint64 {
	var c, ieee uint32
	add := func(b []byte) {
		for step := range slices.Chunk(b, 1<<20) { // a CRC update is not preemptible
			c, ieee = crc32.Update(c, castagnoli, step), crc32.Update(ieee, crc32.IEEETable, step)
		}
	}
	head := binary.AppendVarint(make([]byte, 0, 64), int64(db))
	for _, arg := range args {
		head = binary.AppendUvarint(head, uint64(len(arg)))
	}
	add(append(head, bytes.ToUpper(args[0])...))
	for _, arg := range args[1:] {
		add(arg)
	}
	return uint64(c)<<32 | uint64(ieee)
}
