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

// ownerOf returns who owns the sessions and idempotency keys of a user. One who was deleted and
// made again is somebody else. The default user is never deleted.
func ownerOf(user []byte, state *system.State) []byte {
	born := uint64(0)
	if u, ok := state.Users().Get(string(user)); ok && u.Name != "default" {
		born = u.Born
	}
	return append(binary.AppendUvarint(nil, born), user...)
}

// owner returns the owner that has sent a command, as all nodes see it.
func (a *applier) owner(cmd *entry.Command) []byte {
	if cmd.Caller == nil || a.batch.Version < feature.Dedup {
		return ownerOf(nil, a.system)
	}
	return ownerOf(cmd.Caller.User, a.system)
}

// session is RAFT.SESSION.
func (a *applier) session(db int, cmd *entry.Command, w *resp.Writer) error {
	asked, err := commands.ParseSession(cmd.Args)
	if err != nil {
		return err
	}
	if asked.Lifetime == 0 {
		s, ok := a.asker(cmd).session(asked.Close)
		if !ok {
			w.Int(0)
			return nil
		}
		a.m.once.Close(s.ID, a.now)
		w.Int(1)
		return nil
	}
	id, ok := a.m.once.Open(a.in(db).Seed, a.owner(cmd), asked.Lifetime, a.now)
	if !ok {
		return resp.ErrTooManySessions
	}
	w.BulkString(commands.SessionName(id))
	return nil
}

// asker looks at the memory as one owner sees it at one time.
type asker struct {
	memory *dedup.Memory
	owner  []byte
	now    int64
}

func (a *applier) asker(cmd *entry.Command) asker { return asker{a.m.once, a.owner(cmd), a.now} }

func (k asker) session(name []byte) (dedup.Session, bool) {
	id, ok := commands.SessionID(name)
	if !ok {
		return dedup.Session{}, false
	}
	return k.memory.Session(id, k.owner, k.now)
}

// attempt is what a session knows of a RAFT.ONCE.
type attempt struct {
	session, seq uint64
	reply        dedup.Reply // without a Text unless it is done
	done         bool
}

// attempt looks up a RAFT.ONCE. With an error it must not run.
func (k asker) attempt(db int, args [][]byte) (t attempt, err error) {
	if t.seq, err = commands.Sequence(args[2]); err != nil {
		return t, err
	}
	s, ok := k.session(args[1])
	switch {
	case !ok:
		return t, resp.ErrNoSession
	case s.Forgot(t.seq):
		return t, resp.ErrSeqTooOld
	}
	sum := checksum(db, args[3:])
	t.session = s.ID
	if t.reply, t.done = k.memory.Reply(s.ID, t.seq); t.done && t.reply.Checksum != sum {
		return t, resp.ErrSeqReused
	}
	t.reply.Checksum = sum
	return t, nil
}

// once is RAFT.ONCE.
func (a *applier) once(cmd *entry.Command, in call, w *resp.Writer) error {
	t, err := a.asker(cmd).attempt(in.db, cmd.Args)
	if err != nil {
		return err
	}
	if t.done {
		replay(t.reply, w)
	} else {
		// A transaction drops no reply before its end, so it must not keep any number of them.
		if text := a.record(in, w); !a.atomic || a.kept <= dedup.MostSessionBytes {
			t.reply.Text, a.kept = text, a.kept+len(text)
		}
		a.m.once.Keep(t.session, t.seq, t.reply)
	}
	a.m.once.Renew(t.session, a.now)
	if a.atomic {
		a.untrimmed = append(a.untrimmed, t.session)
	} else {
		a.m.once.Trim(t.session)
	}
	return nil
}

// admitsAll says whether a transaction may run, and otherwise answers it. If one RAFT.ONCE would be
// refused, the others must not run without it. No reply is dropped until trim, so it stays as it
// is found here.
func (a *applier) admitsAll(p *entry.Proposal, w *resp.Writer) bool {
	var all []attempt
	for j := range p.Commands {
		cmd := &p.Commands[j]
		if cmd.Read || !isOnce(cmd.Args) || a.version() < feature.Dedup {
			continue
		}
		t, err := a.asker(cmd).attempt(p.DBOf(j), cmd.Args)
		if err != nil {
			writeError(w, w.Mark(), err)
			return false
		}
		all = append(all, t)
	}
	if clash(all) {
		w.Error(resp.ErrSeqReused)
		return false
	}
	return true
}

// clash says whether two attempts have one number for different commands. It sorts them.
func clash(all []attempt) bool {
	order := func(a, b attempt) int { return cmp.Or(cmp.Compare(a.session, b.session), cmp.Compare(a.seq, b.seq)) }
	slices.SortFunc(all, order)
	for i := 1; i < len(all); i++ {
		if order(all[i-1], all[i]) == 0 && all[i-1].reply.Checksum != all[i].reply.Checksum {
			return true
		}
	}
	return false
}

func isOnce(args [][]byte) bool { return len(args) > 3 && isCalled(args[0], commands.NameOnce) }

func isCalled(word []byte, name string) bool {
	return len(word) == len(name) && bytes.EqualFold(word, []byte(name))
}

// trim brings the sessions that a transaction has used back within their limits.
func (a *applier) trim() {
	for _, id := range a.untrimmed {
		a.m.once.Trim(id)
	}
	a.untrimmed, a.kept = a.untrimmed[:0], 0
}

// idempotent runs a request that has an idempotency key.
func (a *applier) idempotent(cmd *entry.Command, in call, w *resp.Writer) error {
	name, sum := dedup.NameOf(a.owner(cmd), cmd.Args[1]), checksum(in.db, in.cmd.Args)
	kept, done := a.m.once.Request(name, a.now)
	switch {
	case done && kept.Checksum != sum:
		return resp.ErrKeyReused
	case !done && !a.m.once.TakesRequest():
		return resp.ErrTooManyIdempotencyKeys
	}
	w.Array(2)
	if done {
		w.Int(1)
		replay(kept, w)
		return nil
	}
	w.Int(0)
	a.m.once.KeepRequest(name, dedup.Reply{Checksum: sum, Text: a.record(in, w)}, a.now)
	return nil
}

// record runs a command and writes its reply. It returns what to keep of that, which is the same on
// all nodes: nothing if it is too long. The result is valid until the next call.
func (a *applier) record(in call, w *resp.Writer) []byte {
	r := &a.m.recorder
	r.Record(dedup.MostReply, w != nil)
	err := a.inner(in, r)
	if err != nil {
		writeError(r, 0, err)
	}
	w.Replay(r.Bytes())
	if r.TooLong() {
		*r = resp.Writer{} // it may be huge
		return nil
	}
	return r.Bytes()
}

func replay(kept dedup.Reply, w *resp.Writer) {
	if len(kept.Text) == 0 {
		w.Error(resp.ErrReplyNotKept)
	} else {
		w.Replay(kept.Text)
	}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum tells a command from another one that was sent with the same number by mistake. Only
// its sender could profit from a collision, so two CRCs will do: a hash of a large value would
// hold up all writes. It is stored, so it must stay as it is.
func checksum(db int, args [][]byte) uint64 {
	var c, ieee uint32
	add := func(b []byte) {
		for step := range slices.Chunk(b, 1<<20) { // the runtime cannot interrupt a step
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

// Repeats says whether a user's command has a prefix by which it was done already. Then it needs
// no memory.
func (m *Machine) Repeats(user string, db int, args [][]byte) bool {
	if !deduplicated(args) {
		return false
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return asker{m.once, ownerOf([]byte(user), m.shown.system), m.shown.now}.repeats(db, args)
}

// deduplicated reports whether a command has a prefix that keeps it from being applied twice.
func deduplicated(args [][]byte) bool {
	return isOnce(args) || len(args) > 2 && isCalled(args[0], resp.Idempotent)
}

// repeats reports whether a deduplicated command was applied before.
func (k asker) repeats(db int, args [][]byte) bool {
	if !isOnce(args) {
		_, done := k.memory.Request(dedup.NameOf(k.owner, args[1]), k.now)
		return done
	}
	t, _ := k.attempt(db, args)
	return t.done
}
