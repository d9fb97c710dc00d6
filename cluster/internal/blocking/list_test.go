package blocking

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

// rig is a List with a Machine that only parses the waiters' arguments.
type rig struct {
	t testing.TB
	m *fsm.Machine
	l *List
}

func newRig(t testing.TB) *rig { return &rig{t, fsm.New(), New(1 << 20)} }

func (r *rig) add(call string) (w *Waiter, err error) {
	w = NewWaiter(api.Proposal{Proposal: proposal(call), Done: func([]byte, error) {}}, len(call))
	w.Commands[0].Read = strings.HasPrefix(call, "XREAD ")
	r.m.Await(&w.Proposal.Proposal, 0, func(want *fsm.Wait, run bool) { err = r.l.Add(w, want, run) })
	return w, err
}

func (r *rig) wait(calls ...string) {
	r.t.Helper()
	for _, call := range calls {
		if _, err := r.add(call); err != nil {
			r.t.Fatal(err)
		}
	}
}

// pick returns and finishes the waiters picked for an entry with the given command.
func (r *rig) pick(line string) (calls []string) {
	p := proposal(line)
	nothing := func(int, *fsm.Wait, int) int { return 0 }
	ws := r.l.Pick(nothing, func(fill func(fsm.Fill)) { fsm.New().Fills(&p, fill) })
	for _, w := range ws {
		var words []string
		for _, a := range w.Commands[0].Args {
			words = append(words, string(a))
		}
		calls = append(calls, strings.Join(words, " "))
	}
	r.l.Finish(ws, func(int) []byte { return []byte("+") })
	return calls
}

func TestPick(t *testing.T) {
	for _, tt := range []struct {
		name, command string
		waiting, want []string
	}{
		{"as many as there are elements", "RPUSH k a b", []string{"BLPOP k 1", "BLPOP l 2", "BRPOP l k 3", "BLPOP k 4"}, []string{"BLPOP k 1", "BRPOP l k 3"}},
		{"nobody", "SET k v", []string{"BLPOP k 1"}, nil},
		{"one on the same key twice", "RPUSH k a b", []string{"BLPOP k k 1", "BLPOP k 2", "BLPOP k 3"}, []string{"BLPOP k k 1", "BLPOP k 2"}},
		{"who is fed by another", "RPUSH a x", []string{"BLPOP c 1", "BLMOVE b c LEFT LEFT 2", "BLMOVE a b LEFT LEFT 3", "BLPOP c 4"}, []string{"BLPOP c 1", "BLMOVE b c LEFT LEFT 2", "BLMOVE a b LEFT LEFT 3"}},
		{"all readers, and one of each group", "XADD s * f v", []string{
			"XREAD BLOCK 1 STREAMS s 0", "XREADGROUP GROUP g a BLOCK 2 STREAMS s >", "XREADGROUP GROUP h a BLOCK 3 STREAMS s >",
			"XREADGROUP GROUP g b BLOCK 4 STREAMS s >", "XREAD BLOCK 5 STREAMS s 0",
		}, []string{
			"XREAD BLOCK 1 STREAMS s 0", "XREADGROUP GROUP g a BLOCK 2 STREAMS s >", "XREADGROUP GROUP h a BLOCK 3 STREAMS s >",
			"XREAD BLOCK 5 STREAMS s 0",
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			r.wait(tt.waiting...)
			r.l.urgent = nil // the groups do not exist, so every waiter would be urgent
			if got := r.pick(tt.command); fmt.Sprint(got) != fmt.Sprint(tt.want) {
				t.Errorf("picked %q, want %q", got, tt.want)
			}
		})
	}
}

// An entry holds a limited number of waiters; the rest go into the next.
func TestPickIsBounded(t *testing.T) {
	r := newRig(t)
	for range 2 * maxPicked {
		r.wait("BLPOP k 0")
	}
	if got := len(r.pick("RPUSH k" + strings.Repeat(" v", 3*maxPicked))); got != maxPicked {
		t.Errorf("picked %d at once, want %d", got, maxPicked)
	}
	r.l.Refuse(nil, 0)
	long := "BLPOP k " + strings.Repeat("x", maxPickedBytes/2) + " 0"
	r.wait(long, long, long)
	if got := len(r.pick("RPUSH k 1 2 3")); got != 1 {
		t.Errorf("picked %d long ones, want 1", got)
	}
}

// Leftover data does not trigger an entry once the last waiter is served.
func TestNotDueWithoutWaiters(t *testing.T) {
	left := []fsm.Signal{{DB: 0, Key: []byte("k")}}
	r := newRig(t)
	r.wait("BLPOP k 0")
	push := proposal("RPUSH k a b")
	ws := r.l.Pick(nil, func(fill func(fsm.Fill)) { fsm.New().Fills(&push, fill) })
	r.l.Signal(left) // as when the entry is applied
	if !r.l.Due() {
		t.Error("Due is false with a ready waiter")
	}
	r.l.Finish(ws, func(int) []byte { return []byte("+") })
	if len(ws) != 1 || r.l.Due() {
		t.Errorf("%d were served, and something is due: %v", len(ws), r.l.Due())
	}
	w, err := r.add("BLPOP k 0")
	if err != nil {
		t.Fatal(err)
	}
	r.l.Signal(left)
	r.l.Cancel(w)
	if r.l.Due() {
		t.Error("Due is true after the waiter was canceled")
	}
}

// Without a leader Pick is never called, so departed waiters must be pruned elsewhere.
func TestDepartedWaitersArePruned(t *testing.T) {
	r := newRig(t)
	for range 1000 {
		w, err := r.add("XREADGROUP GROUP none c BLOCK 1 STREAMS s >") // urgent: it fails as soon as there is a leader
		if err != nil {
			t.Fatal(err)
		}
		r.l.Cancel(w)
	}
	if n := len(r.l.urgent); n == 0 || n > 4 {
		t.Errorf("%d are still there", n)
	}
	r.l.Refuse(nil, 0)
	if n := len(r.l.urgent); n != 0 {
		t.Errorf("%d are there after all were refused", n)
	}
}

func TestOnlyLackOfMemoryLimitsForwardedWaiters(t *testing.T) {
	const size = 400 << 10
	l := New(2 * size)
	waiter := func(term uint64) *Waiter {
		p := api.Proposal{Done: func([]byte, error) {}}
		p.Ticket.Term, p.Commands = term, make([]api.Command, 1)
		return NewWaiter(p, size)
	}
	fits := func(term uint64, free int64) bool { return l.Fits(waiter(term), func() int64 { return free }) }
	for _, term := range []uint64{0, 0, 0, 1, 1} {
		if !fits(term, 0) {
			t.Fatalf("a waiter of term %d does not fit beside %d bytes", term, l.bytes)
		}
		if err := l.Add(waiter(term), &fsm.Wait{Keys: [][]byte{[]byte("k")}}, false); err != nil {
			t.Fatal(err)
		}
	}
	if local, short, ample := fits(0, 0), fits(1, 3*size-1), fits(1, 3*size); !local || short || !ample {
		t.Errorf("fits: local %t, forwarded without memory %t, forwarded with memory %t", local, short, ample)
	}
}

func TestRefuseSparesRecentWaiters(t *testing.T) {
	r := newRig(t)
	long := "BLPOP " + strings.Repeat("k", 400<<10) + " 0"
	r.wait(long, long)
	r.l.Refuse(nil, time.Hour)
	if r.l.count.Load() != 2 {
		t.Error("waits of less than an hour were ended")
	}
	r.l.Refuse(nil, 0)
	r.wait(long)
}

// BenchmarkPick measures a single-element push with n clients blocked on the key.
func BenchmarkPick(b *testing.B) {
	for _, n := range []int{1, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			r := newRig(b)
			for range n {
				r.wait("BLPOP k 0")
			}
			b.ReportAllocs()
			for b.Loop() {
				if len(r.pick("RPUSH k v")) != 1 {
					b.Fatal("want exactly one waiter")
				}
				r.wait("BLPOP k 0")
			}
		})
	}
}
