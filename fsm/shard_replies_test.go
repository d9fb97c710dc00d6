package fsm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func (r *moveRig) openSession() (id uint64) {
	r.t.Helper()
	r.seed++
	reply := r.groups[0].do("RAFT.SESSION EX 200")
	id, ok := generic.SessionID([]byte(reply[max(len(reply)-16, 0):]))
	if !ok {
		r.t.Fatal(reply)
	}
	return id
}

// lend returns the home group's answer to a report.
func (r *moveRig) lend(use replycache.Use) global.Step {
	home := r.groups[0]
	r.wantPrefix(home.common(global.Step{Uses: []replycache.Use{use}}), "+OK")
	return global.Step{Loans: []replycache.Loan{home.m.replies.Lend(use, home.m.Now())}}
}

// openWithReplies opens a move and copies its replies. during runs after the first payload.
func (g *moveGroup) openWithReplies(to *moveGroup, tag string, during func()) *slotMove {
	v := g.open(to, slotsOfTag(tag))
	replies := g.m.ExportReplies(v.Slots)
	defer replies.Close()
	for v.seq == 0 || replies.Pending() > 0 {
		payload, err := replies.Next(200)
		if err != nil {
			g.t.Fatal(err)
		}
		v.seq++
		if to.mustStep(shard.Step{Op: shard.Copy, Move: v.Move, Seq: v.seq, Replies: payload}); v.seq == 1 {
			during()
		}
	}
	return v
}

// Commands are retried while slots move, sessions end, and the home group's answers are lost, late or repeated.
func TestRepliesNeverRunTwice(t *testing.T) {
	for seed := range tier.Size[uint64](3, 8) {
		r, random := newMoveRig(t), rand.New(rand.NewPCG(seed, 0))
		owner, id, replayed := r.groups[0], r.openSession(), 0
		loans, first := []global.Step{r.lend(replycache.Use{ID: id})}, make(map[string]string)
		attempt := func() {
			line := fmt.Sprintf("RAFT.ONCE %s %d INCR {a}", generic.SessionName(id), 1+random.IntN(6))
			switch got, want := owner.do(line), first[line]; {
			case strings.HasPrefix(got, "-NOSESSION"), strings.HasPrefix(got, "-TRYAGAIN"):
			case want == "" && got[0] == ':':
				first[line] = got
			case got != want:
				t.Fatalf("seed %d: %s in group %s: got %s, want %s", seed, line, owner.name, got, want)
			default:
				replayed++
			}
		}
		for step := 1; step < 1000; step++ {
			switch g, n := r.groups[random.IntN(3)], random.IntN(100); {
			case step%60 == 0:
				id = r.openSession()
			case n < 3:
				r.groups[0].do("RAFT.SESSION CLOSE " + generic.SessionName(id))
			case n < 4:
				g.restart()
			case n < 14:
				r.wall += random.Int64N(100_000)
				g.idle()
			case n < 24:
				loans = append(loans, r.lend(replycache.Use{ID: id, Left: math.MaxInt64}))
			case n < 45 && g.name != shard.Home:
				r.wantPrefix(g.common(loans[max(0, len(loans)-1-random.IntN(5))]), "+OK")
			case n < 50 && g != owner:
				owner.openWithReplies(g, "a", attempt).cancel()
			case n < 65 && g != owner:
				owner.openWithReplies(g, "a", attempt).finish()
				owner = g
			default:
				attempt()
			}
		}
		if replayed < 20 {
			t.Errorf("seed %d: only %d retries got their reply", seed, replayed)
		}
	}
}

func TestRepliesMoveWithFloorsAndDeadlines(t *testing.T) {
	r := newMoveRig(t)
	home, b, id := r.groups[0], r.groups[1], r.openSession()
	once := func(g *moveGroup, seq int, line string) string {
		return g.do(fmt.Sprint("RAFT.ONCE ", generic.SessionName(id), " ", seq, " ", line))
	}
	r.wantPrefix(once(home, 1, "FLUSHALL"), "-ERR with several groups")
	once(home, 1, "INCR {b}")
	home.openWithReplies(b, "b", func() {}).finish()
	once(home, 2, "INCR {a}")
	home.do("SETRANGE {c} 250000 x")
	for i := range 70 { // exceeds MaxSessionBytes
		once(home, 3+i, "GET {c}")
	}
	const request = resp.Idempotent + " name INCR {a}n"
	home.do(request)
	stored := home.do(request)
	home.openWithReplies(b, "a", func() { home.do(resp.Idempotent + " late INCR {a}m") }).finish()
	b.restart()
	r.wantPrefix(once(b, 1, "INCR {b}"), ":1")
	r.wantPrefix(once(b, 2, "INCR {a}"), "-SEQTOOOLD")
	r.wantPrefix(b.do(resp.Idempotent+" late INCR {a}m"), stored)
	r.wall += replycache.RequestLifetime - 1
	r.wantPrefix(b.do(request), stored)
	r.wall++
	if b.idle(); b.do(request) == stored {
		t.Error("the idempotency key outlives its deadline")
	}
}

func TestRepliesLastWhileUseIsReported(t *testing.T) {
	r := newMoveRig(t)
	home, b, id := r.groups[0], r.groups[1], r.openSession()
	home.openWithReplies(b, "a", func() {}).finish()
	b.common(r.lend(replycache.Use{ID: id, Left: math.MaxInt64}))
	for round := range 100 {
		if round < 60 && round%19 == 0 { // just within its lifetime
			r.wantPrefix(b.do("RAFT.ONCE "+generic.SessionName(id)+" 1 INCR {a}"), ":1")
		}
		r.wall += replycache.ReportInterval
		for _, use := range b.m.replies.Uses(0, 10, b.m.Now()) {
			b.common(r.lend(use))
		}
		home.idle()
		b.idle()
	}
	if !home.m.replies.Unconfirmed(id) || !b.m.replies.Unconfirmed(id) {
		t.Error("the idle session is still stored")
	}
}
