package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/resp"
)

const sealedRefusal = "-NOSESSION The session was restored"

// backedUpReplies returns the payloads of sessions and idempotency keys in a backup of m.
func backedUpReplies(t testing.TB, m *Machine) (payloads [][]byte) {
	snap := m.Snapshot()
	defer snap.Release()
	var out bytes.Buffer
	file, err := snap.RDB(rdbfile.Options{Content: rdbfile.All, Replies: true})
	if err == nil {
		_, err = file.WriteTo(&out)
	}
	if err != nil {
		t.Fatal(err)
	}
	records, err := rdbfile.NewReader(&out)
	for err == nil {
		var r *rdbfile.Record
		if r, err = records.Next(); err == nil && string(r.Key) == rdbfile.AuxReplies {
			payloads = append(payloads, bytes.Clone(r.Value))
		}
	}
	if err != io.EOF {
		t.Fatal(err)
	}
	return payloads
}

// repliesImport returns a whole import of the payloads.
func repliesImport(payloads [][]byte) entry.Proposal {
	var step []byte
	for _, p := range payloads {
		step = importstep.Append(step, importstep.Replies(p))
	}
	cmds := writes("RAFT.IMPORT OPEN i me SHARED", "RAFT.IMPORT RUN i me 1 end", "RAFT.IMPORT CLOSE i")
	cmds[1].Args = append(cmds[1].Args, step)
	return entry.Proposal{Commands: cmds}
}

func TestRestoredSessionIsSealed(t *testing.T) {
	old := newRig(t)
	s, brief := "RAFT.ONCE "+old.open(""), "RAFT.ONCE "+old.open("PX 1000")
	const request = resp.Idempotent + " name INCR n"
	const commands = 3000 // several payloads
	for seq := range commands {
		old.do(fmt.Sprint(s, " ", seq+1, " INCR n"))
	}
	old.do(brief+" 1 INCR b", request)
	payloads := backedUpReplies(t, old.m)
	if len(payloads) < 2 {
		t.Errorf("got %d payloads, want several", len(payloads))
	}

	r := newRig(t)
	r.now = old.now + 1000
	for range 2 {
		r.apply(repliesImport(payloads))
		r.m = r.copy()
	}
	r.want("retries", r.do(s+" 1 INCR n", s+" 3000 INCR n", request), ":1 :3000 *2 :1 :3001")
	r.want("another command", r.do(s+" 1 DECR n"), refusal(resp.ErrSeqReused))
	r.want("another user", r.as("bob", s+" 1 INCR n"), refusal(resp.ErrNoSession))
	r.want("expired since the backup", r.do(brief+" 1 INCR b"), refusal(resp.ErrNoSession))
	if got := r.do(s + " 3001 INCR n"); !strings.HasPrefix(got, sealedRefusal) {
		t.Errorf("a command that the backup lacks: got %s, want %s", got, sealedRefusal)
	}
	r.want("nothing ran", r.do("DBSIZE"), ":0")
	r.now += replycache.RequestLifetime
	r.want("an hour later", r.do(s+" 1 INCR n", request), refusal(resp.ErrNoSession)+" *2 :0 :1")
}

func TestRestoreIntoTheSameCluster(t *testing.T) {
	r := newRig(t)
	closed := r.open("")
	open := "RAFT.ONCE " + r.open("")
	r.do(open+" 1 INCR n", "RAFT.ONCE "+closed+" 1 INCR n")
	payloads := backedUpReplies(t, r.m)
	r.do(open+" 2 INCR n", "RAFT.ONCE "+closed+" 2 INCR n", "RAFT.SESSION CLOSE "+closed)
	r.apply(repliesImport(payloads))

	r.want("an open session goes on", r.do(open+" 2 INCR n", open+" 3 INCR n"), ":3 :5")
	if got := r.do("RAFT.ONCE " + closed + " 2 INCR n"); !strings.HasPrefix(got, sealedRefusal) {
		t.Errorf("a command whose reply was forgotten: got %s, want %s", got, sealedRefusal)
	}
}

func TestReservedIdempotencyKey(t *testing.T) {
	const request = resp.Idempotent + " name INCR n"
	old, r := newRig(t), newRig(t)
	old.do(request)
	payloads := backedUpReplies(t, old.m)
	reservations := [][]byte{replycache.Reservations(payloads[0])}
	r.apply(repliesImport(reservations))
	r.m = r.copy()
	if got := r.do(request); !strings.Contains(got, "-UNKNOWN") {
		t.Errorf("got %s, want UNKNOWN", got)
	}
	for _, next := range [][][]byte{payloads, reservations} {
		r.apply(repliesImport(next))
		r.want("the reply wins", r.do(request, "DBSIZE"), "*2 :1 :1 :0")
	}
}

func TestRestoredRepliesInGroups(t *testing.T) {
	r := newMoveRig(t)
	home := r.groups[0]
	once := func(g *moveGroup, id uint64, seq int) string {
		return g.do(fmt.Sprint("RAFT.ONCE ", generic.SessionName(id), " ", seq, " INCR {b}"))
	}
	open, forgotten := r.openSession(), r.openSession()
	once(home, open, 1)
	once(home, forgotten, 1)
	payloads := backedUpReplies(t, home.m)

	// The second cluster has only the first session.
	r = newMoveRig(t)
	home, b, c := r.groups[0], r.groups[1], r.groups[2]
	if id := r.openSession(); id != open {
		t.Fatalf("got the session %x, want %x", id, open)
	}
	home.openWithReplies(b, "b", func() {}).finish()
	for _, g := range []*moveGroup{home, b} {
		g.apply(repliesImport(payloads))
		g.restart()
	}
	r.wantPrefix(once(b, forgotten, 2), "-TRYAGAIN")
	for _, id := range []uint64{open, forgotten} {
		r.wantPrefix(b.common(r.lend(replycache.Use{ID: id, Left: math.MaxInt64})), "+OK")
	}
	check := func(g *moveGroup) {
		r.wantPrefix(once(g, forgotten, 1), ":2")
		r.wantPrefix(once(g, forgotten, 2), sealedRefusal)
		r.wantPrefix(once(g, open, 2), ":1")
	}
	check(b)
	b.openWithReplies(c, "b", func() {}).finish()
	c.restart()
	check(c)
}

// Each reply rewrites its session's record, so a huge owner would make a small payload stall Apply.
func TestRestoredOwnerIsBounded(t *testing.T) {
	for size, want := range map[int]error{1<<10 + binary.MaxVarintLen64: nil, 512 << 10: replycache.ErrPart} {
		var old, restored replycache.Store
		old.Open(1, make([]byte, size), 1000, 0)
		old.Freeze().Backup(replycache.Scope{}, func(payload []byte) bool {
			if got := restored.Restore(payload, replycache.Scope{}, true); got != want {
				t.Errorf("an owner of %d bytes: got %v, want %v", size, got, want)
			}
			return true
		})
	}
}

// maxmemory does not count idempotency keys, so a file must not be able to fill them with large replies.
func TestRestoredRequestIsBounded(t *testing.T) {
	old, r := newRig(t), newRig(t)
	const retry = resp.Idempotent + " name GET k"
	old.do("SET k "+strings.Repeat("v", 1000), retry)
	r.apply(repliesImport(backedUpReplies(t, old.m)))
	if got := r.do(retry); !strings.Contains(got, "REPLYLOST") {
		t.Errorf("got %.40s, want REPLYLOST", got)
	}
}

// No payload stops Apply, or leaves a state that does not load.
func TestDamagedReplies(t *testing.T) {
	old := newRig(t)
	retries := []string{"RAFT.ONCE " + old.open("") + " 1 SET k v GET", resp.Idempotent + " name GET k"}
	old.do("SET k old")
	old.do(retries...)
	payload := backedUpReplies(t, old.m)[0]
	for i := range payload {
		for _, b := range []byte{0, '9', 0xff} {
			damaged, r := bytes.Clone(payload), newRig(t)
			damaged[i] = b
			r.apply(repliesImport([][]byte{replycache.Reservations(damaged), damaged, payload[:i]}))
			r.do(retries...)
			r.copy()
		}
	}
}
