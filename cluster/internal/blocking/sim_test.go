package blocking

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// sim is a leader without Raft: a Machine, a List, and entries with random outcomes. Each pushed
// element is "e" plus a unique number.
type sim struct {
	*rand.Rand
	t       *testing.T
	m       *fsm.Machine
	l       *List
	index   uint64
	next    int
	pushed  []string // elements pushed by applied entries
	taken   []string // elements taken by clients with a reply or an unknown outcome
	waiting []*Waiter
	done    map[*Waiter]int // number of Done calls
	entries int
}

func proposal(line string) entry.Proposal {
	var p entry.Proposal
	if rest, ok := strings.CutPrefix(line, "1> "); ok {
		p.DB, line = 1, rest
	}
	for part := range strings.SplitSeq(line, "; ") {
		var c entry.Command
		for word := range strings.FieldsSeq(part) {
			c.Args = append(c.Args, []byte(word))
		}
		p.Commands = append(p.Commands, c)
	}
	p.Atomic = len(p.Commands) > 1
	return p
}

// elements returns the elements in a reply.
func elements(reply []byte) (all []string) {
	for word := range strings.SplitSeq(string(reply), "\r\n") {
		if strings.HasPrefix(word, "e") {
			all = append(all, word)
		}
	}
	return all
}

// element returns a new unique element.
func (s *sim) element() string {
	s.next++
	return fmt.Sprintf("e%d", s.next)
}

func (s *sim) key() string { return string("abcd"[s.IntN(4)]) }

// block adds a blocked client.
func (s *sim) block() {
	call := [...]string{
		"BLPOP " + s.key() + " 0", "BRPOP " + s.key() + " " + s.key() + " 0", "BLMPOP 0 2 " + s.key() + " " + s.key() + " LEFT COUNT 2",
		"BLMOVE " + s.key() + " " + s.key() + " LEFT RIGHT 0", "BZPOPMIN z" + s.key() + " 0", "BZMPOP 0 1 z" + s.key() + " MAX",
	}[s.IntN(6)]
	moves := strings.HasPrefix(call, "BLMOVE")
	p := api.Proposal{Proposal: proposal(call), Proto: 2}
	var w *Waiter
	p.Done = func(reply []byte, err error) {
		s.done[w]++
		if err == nil && !moves {
			s.taken = append(s.taken, elements(reply)...)
		}
	}
	w = NewWaiter(p, len(call))
	s.m.Await(&w.Proposal.Proposal, 0, func(want *fsm.Wait, run bool) {
		if err := s.l.Add(w, want, run); err != nil {
			s.t.Fatal(err)
		}
	})
	s.waiting = append(s.waiting, w)
}

// command returns a random non-blocking command.
func (s *sim) command() string {
	push := func(key string) string {
		line := "RPUSH " + key
		for range 1 + s.IntN(3) {
			line += " " + s.element()
		}
		return line
	}
	switch s.IntN(12) {
	case 0, 1:
		return "LPOP " + s.key()
	case 2:
		return "ZADD z" + s.key() + " 1 " + s.element() + " 2 " + s.element()
	case 3:
		return push(s.key()) + "; " + push(s.key())
	case 4: // push to a key without waiters, then move it to one with
		return push("x") + "; RENAMENX x " + s.key()
	case 5:
		return "SWAPDB 0 1"
	case 6:
		key := s.key()
		return "1> " + push(key) + "; MOVE " + key + " 0" // the key appears without a push
	}
	return push(s.key())
}

// entry logs one entry, with a random outcome if mayFail is set.
func (s *sim) entry(lines []string, mayFail bool) {
	ps := make([]entry.Proposal, 0, 8)
	var ws []*Waiter
	s.m.Serving(0, func(serves func(int, *fsm.Wait, int) int) {
		ws = s.l.Pick(serves, func(fill func(fsm.Fill)) {
			for _, line := range lines {
				p := proposal(line)
				s.m.Fills(&p, fill)
			}
		})
	})
	if len(ws)+len(lines) == 0 {
		return
	}
	s.entries++
	if !slices.IsSortedFunc(ws, func(a, b *Waiter) int { return int(a.seq) - int(b.seq) }) {
		s.t.Fatal("waiters were not picked oldest first")
	}
	for _, w := range ws {
		ps = append(ps, w.Proposal.Proposal)
	}
	for _, line := range lines {
		ps = append(ps, proposal(line))
	}
	if mayFail && len(ws) > 0 && s.IntN(4) == 0 {
		w := ws[s.IntN(len(ws))]
		s.l.Cancel(w)
		defer func() {
			if s.done[w] != 1 {
				s.t.Fatalf("%s was canceled during its entry, and then answered %d times", w.Commands[0].Args, s.done[w])
			}
		}()
	}
	known := true
	if mayFail {
		switch s.IntN(10) {
		case 0, 1:
			s.l.PutBack(ws)
			return
		case 2: // unknown outcome, not applied
			s.l.Abandon(ws, api.ErrUnknownOutcome)
			return
		case 3: // unknown outcome, applied
			known = false
			s.l.Abandon(ws, api.ErrUnknownOutcome)
		}
	}
	replies := s.apply(ps)
	for i, line := range lines {
		if strings.HasPrefix(line, "LPOP") {
			s.taken = append(s.taken, elements(replies[len(ws)+i].Bytes())...)
		} else {
			s.pushed = append(s.pushed, elements([]byte(strings.NewReplacer(";", "", " ", "\r\n").Replace(line)))...)
		}
	}
	if known {
		s.l.Finish(ws, func(i int) []byte { return replies[i].Bytes() })
		return
	}
	for i, w := range ws { // record the replies that these clients never see
		if w.want.To == nil {
			s.taken = append(s.taken, elements(replies[i].Bytes())...)
		}
	}
}

func (s *sim) apply(ps []entry.Proposal) []*resp.Writer {
	s.index++
	replies := make([]*resp.Writer, len(ps))
	for i := range replies {
		replies[i] = resp.NewWriter(2, nil)
	}
	s.m.Apply(fsm.Position{Index: s.index}, &entry.Batch{Version: feature.Newest, ID: s.index, Now: 1, Proposals: ps}, replies)
	return replies
}

// left returns the elements not yet taken.
func (s *sim) left() (all []string) {
	for db := range 2 {
		for _, key := range []string{"a", "b", "c", "d", "x", "za", "zb", "zc", "zd"} {
			for _, read := range []string{"LRANGE " + key + " 0 -1", "ZRANGE " + key + " 0 -1"} {
				p := proposal(read)
				p.DB = db
				w := resp.NewWriter(2, nil)
				if err := s.m.Read(&p, 0, w); err != nil {
					s.t.Fatal(err)
				}
				all = append(all, elements(w.Bytes())...)
			}
		}
	}
	return all
}

// drain logs entries until nothing is due, and checks that no waiter is blocked on available data.
func (s *sim) drain() {
	for i := 0; s.l.Due(); i++ {
		if i > 1000 {
			s.t.Fatal("entries keep being due without progress")
		}
		s.entry(nil, false)
	}
	s.m.Serving(0, func(serves func(int, *fsm.Wait, int) int) {
		for _, w := range s.waiting {
			for i, key := range w.want.Keys {
				if n := serves(0, &w.want, i); s.done[w] == 0 && n > 0 {
					s.t.Fatalf("%s is blocked with %d elements available at %s", w.Commands[0].Args, n, key)
				}
			}
		}
	})
}

// Whatever happens to the entries, each element is delivered once or remains, and each client is
// answered exactly once.
func TestEachElementOnce(t *testing.T) {
	for seed := range tier.Size[uint64](40, 300) {
		s := &sim{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, m: fsm.New(), l: New(1 << 20), done: map[*Waiter]int{}}
		s.m.OnSignals(s.l)
		for range 200 {
			switch s.IntN(8) {
			case 0, 1, 2:
				s.block()
			case 3:
				if len(s.waiting) > 0 {
					s.l.Cancel(s.waiting[s.IntN(len(s.waiting))])
				}
			case 4:
				s.drain()
			default:
				var lines []string
				for range s.IntN(4) {
					lines = append(lines, s.command())
				}
				s.entry(lines, true)
			}
		}
		s.drain()
		found := append(s.left(), s.taken...)
		slices.Sort(found)
		slices.Sort(s.pushed)
		if !slices.Equal(found, s.pushed) {
			t.Fatalf("seed %d: pushed %v\nfound %v", seed, s.pushed, found)
		}
		s.l.Close(errors.New("closed"))
		for _, w := range s.waiting {
			if s.done[w] != 1 {
				t.Fatalf("seed %d: %s was answered %d times", seed, w.Commands[0].Args, s.done[w])
			}
		}
		if len(s.l.byKey) > 0 || s.l.bytes != 0 || s.l.Any() {
			t.Fatalf("seed %d: %d keys and %d bytes are left in an empty list", seed, len(s.l.byKey), s.l.bytes)
		}
	}
}
