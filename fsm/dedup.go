package fsm

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/dedup"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// ownerOf returns the owner ID for a user's sessions and idempotency keys. A user who is deleted
// and recreated gets a new ID. The default user is never deleted.
func ownerOf(user []byte, state *system.State) []byte {
	born := uint64(0)
	if u, ok := state.Users().Get(string(user)); ok && u.Name != "default" {
		born = u.Born
	}
	return append(binary.AppendUvarint(nil, born), user...)
}

// owner returns the owner ID of cmd's caller, using only what is in the log.
func (a *applier) owner(cmd *entry.Command) []byte {
	if cmd.Caller == nil || a.batch.Version < feature.Dedup {
		return ownerOf(nil, a.system)
	}
	return ownerOf(cmd.Caller.User, a.system)
}

// session implements RAFT.SESSION.
func (a *applier) session(db int, cmd *entry.Command, w *resp.Writer) error {
	req, err := commands.ParseSession(cmd.Args)
	if err != nil {
		return err
	}
	if !a.system.Shards().IsHome() {
		return errNotHome
	}
	if req.Lifetime == 0 {
		s, ok := a.dedupView(cmd).session(req.Close)
		if !ok {
			w.Int(0)
			return nil
		}
		a.m.dedup.Close(s.ID, a.now)
		w.Int(1)
		return nil
	}
	id, ok := a.m.dedup.Open(a.txnFor(db).Seed, a.owner(cmd), req.Lifetime, a.now)
	if !ok {
		return resp.ErrTooManySessions
	}
	w.BulkString(commands.SessionName(id))
	return nil
}

// dedupView is a view of the deduplication store for one owner at a fixed log time.
type dedupView struct {
	store  *dedup.Store
	owner  []byte
	now    int64
	system *system.State
}

func (a *applier) dedupView(cmd *entry.Command) dedupView {
	return dedupView{a.m.dedup, a.owner(cmd), a.now, a.system}
}

func (k dedupView) session(name []byte) (dedup.Session, bool) {
	id, ok := commands.SessionID(name)
	if !ok {
		return dedup.Session{}, false
	}
	return k.store.Session(id, k.owner, k.now)
}

// attempt is the result of looking up a RAFT.ONCE call in its session.
type attempt struct {
	session, seq uint64
	reply        dedup.Reply // Text is set only if done
	done         bool
}

// attempt looks up a RAFT.ONCE call. If it returns an error, the command must not run.
func (k dedupView) attempt(db int, args [][]byte) (t attempt, err error) {
	if t.seq, err = commands.Sequence(args[2]); err != nil {
		return t, err
	}
	s, ok := k.session(args[1])
	if !ok {
		return t, k.missingSession(args[1])
	}
	sum := checksum(db, args[3:])
	t.session = s.ID
	switch t.reply, t.done = k.store.Reply(s.ID, t.seq); {
	case t.done && t.reply.Checksum != sum:
		err = resp.ErrSeqReused
	case t.done:
	case s.Dropped(t.seq):
		err = resp.ErrSeqTooOld
	default:
		t.reply.Checksum = sum
		t.reply.Tag, err = k.tag(args[3:])
	}
	return t, err
}

// once implements RAFT.ONCE.
func (a *applier) once(cmd *entry.Command, in innerCall, w *resp.Writer) error {
	t, err := a.dedupView(cmd).attempt(in.db, cmd.Args)
	if err != nil {
		return err
	}
	if t.done {
		replay(t.reply, w)
	} else {
		text, err := a.runAndRecord(in, w)
		if err != nil {
			return err
		}
		// Sessions are not trimmed until a transaction ends, so cap the reply bytes it stores.
		if !a.atomic || a.replyBytes <= dedup.MaxSessionBytes {
			t.reply.Text, a.replyBytes = text, a.replyBytes+len(text)
		}
		a.m.dedup.Put(t.session, t.seq, t.reply)
	}
	a.m.dedup.Renew(t.session, a.now)
	if a.atomic {
		a.untrimmed = append(a.untrimmed, t.session)
	} else {
		a.m.dedup.Trim(t.session)
	}
	return nil
}

// checkAttempts reports whether every RAFT.ONCE in a transaction may run. If one may not, it writes
// the error and the whole transaction is aborted. The result holds for the whole transaction,
// because no stored reply is dropped before trimSessions.
func (a *applier) checkAttempts(p *entry.Proposal, w *resp.Writer) bool {
	var all []attempt
	for j := range p.Commands {
		cmd := &p.Commands[j]
		if cmd.Read || !isOnce(cmd.Args) || a.version() < feature.Dedup {
			continue
		}
		t, err := a.dedupView(cmd).attempt(p.DBOf(j), cmd.Args)
		if err != nil {
			writeError(w, w.Mark(), err)
			return false
		}
		all = append(all, t)
	}
	if hasConflict(all) {
		w.Error(resp.ErrSeqReused)
		return false
	}
	return true
}

// hasConflict reports whether two attempts use the same sequence number for different commands. It
// sorts its argument in place.
func hasConflict(all []attempt) bool {
	order := func(a, b attempt) int { return cmp.Or(cmp.Compare(a.session, b.session), cmp.Compare(a.seq, b.seq)) }
	slices.SortFunc(all, order)
	for i := 1; i < len(all); i++ {
		if order(all[i-1], all[i]) == 0 && all[i-1].reply.Checksum != all[i].reply.Checksum {
			return true
		}
	}
	return false
}

func isOnce(args [][]byte) bool { return len(args) > 3 && isKeyword(args[0], commands.NameOnce) }

func isKeyword(word []byte, name string) bool {
	return len(word) == len(name) && bytes.EqualFold(word, []byte(name))
}

// trimSessions enforces the size limits of the sessions that a transaction used.
func (a *applier) trimSessions() {
	for _, id := range a.untrimmed {
		a.m.dedup.Trim(id)
	}
	a.untrimmed, a.replyBytes = a.untrimmed[:0], 0
}

// idempotent runs a request that has an idempotency key.
func (a *applier) idempotent(cmd *entry.Command, in innerCall, w *resp.Writer) error {
	view := a.dedupView(cmd)
	tag, err := view.tag(in.cmd.Args)
	name, sum := dedup.NameOf(view.owner, cmd.Args[1]), checksum(in.db, in.cmd.Args)
	stored, done := a.m.dedup.Request(name, a.now)
	switch {
	case done && stored.Checksum != sum:
		return resp.ErrKeyReused
	case !done && err != nil:
		return err
	case !done && !a.m.dedup.HasCapacity():
		return resp.ErrTooManyIdempotencyKeys
	}
	w.Array(2)
	if done {
		w.Int(1)
		replay(stored, w)
		return nil
	}
	w.Int(0)
	text, err := a.runAndRecord(in, w)
	if err == nil {
		a.m.dedup.PutRequest(name, dedup.Reply{Checksum: sum, Tag: tag, Text: text}, a.now)
	}
	return err
}

// runAndRecord runs a command, writes its reply to w, and returns the recording to store, or nil if it is
// too long. The recording is identical on all replicas and valid until the next call. The error is a
// limit that left the command without effect, so that a retry may run it.
func (a *applier) runAndRecord(in innerCall, w *resp.Writer) ([]byte, error) {
	r := &a.m.recorder
	r.Record(dedup.MaxReply, w != nil)
	r.SetGuard(&a.m.memory)
	err := a.runInner(in, r)
	if a.isLimit(err) {
		*r = resp.Writer{}
		return nil, err
	}
	if err != nil {
		writeError(r, 0, err)
	}
	w.Replay(r.Bytes())
	if r.TooLong() {
		*r = resp.Writer{} // release the oversized buffer
		return nil, nil
	}
	return r.Bytes(), nil
}

func replay(stored dedup.Reply, w *resp.Writer) {
	if len(stored.Text) == 0 {
		w.Error(resp.ErrReplyNotKept)
	} else {
		w.Replay(stored.Text)
	}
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

// IsDuplicate reports whether a user's deduplicated command was already applied, in which case it
// needs no memory.
func (m *Machine) IsDuplicate(user string, db int, args [][]byte) bool {
	if !isDeduplicated(args) {
		return false
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.status.current
	return dedupView{m.dedup, ownerOf([]byte(user), s.system), s.now, s.system}.isDuplicate(db, args)
}

// isDeduplicated reports whether a command is wrapped in RAFT.ONCE or RAFT.IDEMPOTENT, which keep
// it from being applied twice.
func isDeduplicated(args [][]byte) bool {
	return isOnce(args) || len(args) > 2 && isKeyword(args[0], resp.Idempotent)
}

// isDuplicate reports whether a deduplicated command was already applied.
func (k dedupView) isDuplicate(db int, args [][]byte) bool {
	if !isOnce(args) {
		_, done := k.store.Request(dedup.NameOf(k.owner, args[1]), k.now)
		return done
	}
	t, _ := k.attempt(db, args)
	return t.done
}
