package shard

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// pair is a source and a target group, and a move of slots 10 to 19 between them.
type pair struct {
	t      *testing.T
	states [2]*State
	envs   [2]Env
	move   Move
}

const source, target = 0, 1

func newPair(t *testing.T) *pair {
	p := &pair{t: t, move: Move{ID: 7, Slots: Range{10, 19}, Target: "g2"}}
	for i, id := range []string{"a", "b"} {
		p.envs[i] = Env{ID: id, Version: 12, Term: 1, OneSlot: true, Stores: func(Range) bool { return false }}
	}
	m := Initial("a").Map
	m.Revision++
	m.Put(Group{Name: "g2", ID: "b"})
	p.must(p.apply(source, Step{Op: Configure, Map: m}))
	p.must(p.apply(target, Step{Op: Await, Name: "g2"}))
	p.must(p.apply(target, Step{Op: Enroll, Map: m}))
	return p
}

func (p *pair) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// apply passes the step and the resulting state through their encodings.
func (p *pair) apply(side int, st Step) error {
	parsed, err := ParseStep(st.Command().Args)
	p.must(err)
	old := p.states[side]
	before := string(old.Encode())
	next, rejected := old.Apply(parsed, &p.envs[side])
	if string(old.Encode()) != before {
		p.t.Fatalf("%s modified the previous state", st.Op)
	}
	p.states[side], err = Decode(next.Encode())
	p.must(err)
	for _, slot := range []int{0, 9, 10, 19, 20, 63, 64, 16383} {
		want := next == nil || next.Access(slot) == Served && next.Out == nil
		if next.Settled(slot) != want || p.states[side].Settled(slot) != want {
			p.t.Fatalf("after %s, want Settled(%d) = %v", st.Op, slot, want)
		}
	}
	return rejected
}

// run applies steps of the move, and returns the error of the last.
func (p *pair) run(ops string) (err error) {
	for op := range strings.FieldsSeq(ops) {
		p.must(err)
		side, seq := source, uint64(1)
		if strings.Contains("EXPECT COPY SEAL TAKE DROP ABORT", op) {
			side = target
		}
		if Op(op) == Seal {
			seq = 2
		}
		err = p.apply(side, Step{Op: Op(op), Move: p.move, Seq: seq, Stamp: p.envs[source].Stamp})
		if out := p.states[source].Out; out != nil {
			p.move = out.Move
		}
	}
	return err
}

const sealed = "OPEN EXPECT COPY FREEZE SEAL "

func TestAccess(t *testing.T) {
	for _, tt := range []struct {
		ops           string
		want, newTerm [2]Access
	}{
		{"OPEN EXPECT EXPECT COPY COPY", [2]Access{Served, Foreign}, [2]Access{Served, Foreign}},
		{sealed + "ABORT", [2]Access{Frozen, InTransit}, [2]Access{Served, InTransit}},
		{sealed + "CANCEL DROP", [2]Access{Served, Foreign}, [2]Access{Served, Foreign}},
		{sealed + "COPY SEAL GIVE GIVE", [2]Access{InTransit, InTransit}, [2]Access{InTransit, InTransit}},
		{sealed + "GIVE TAKE TAKE DROP", [2]Access{InTransit, Served}, [2]Access{InTransit, Served}},
		{sealed + "GIVE TAKE DONE DONE", [2]Access{Foreign, Served}, [2]Access{Foreign, Served}},
	} {
		p := newPair(t)
		p.must(p.run(tt.ops))
		for side, s := range p.states {
			if got, later := s.Access(10), s.InTerm(2).Access(19); got != tt.want[side] || later != tt.newTerm[side] {
				t.Errorf("%s: group %s has access %d, and %d in a new term; want %d and %d", tt.ops, s.Self, got, later, tt.want[side], tt.newTerm[side])
			}
		}
		if got := p.states[source].Access(20); got != Served {
			t.Errorf("%s: access to the next slot is %d", tt.ops, got)
		}
	}
}

func TestRejectedSteps(t *testing.T) {
	for _, tt := range []struct {
		before   string
		change   func(*pair)
		op, want string
	}{
		{"OPEN", nil, "OPEN", "another move"},
		{"", func(p *pair) { p.envs[source].Importing = true }, "OPEN", "open import"},
		{"OPEN EXPECT", nil, "SEAL", "does not follow"},
		{"OPEN EXPECT COPY", nil, "TAKE", "not complete"},
		{"OPEN EXPECT COPY", nil, "GIVE", "not allowed"},
		{sealed, nil, "DONE", "not allowed"},
		{sealed + "CANCEL", nil, "GIVE", "canceled"},
		{sealed + "GIVE", nil, "CANCEL", "not allowed"},
		{sealed + "GIVE TAKE DONE", nil, "EXPECT", "canceled"},
		{sealed + "GIVE TAKE DONE", nil, "OPEN", "cannot move"},
		{"OPEN", func(p *pair) { p.move.Common++ }, "EXPECT", "users and settings"},
		{"OPEN", func(p *pair) { p.move.Version++ }, "EXPECT", "upgrade"},
		{"OPEN", func(p *pair) { p.envs[target].Stamp.Wall += MaxSkew + 1 }, "EXPECT", "clocks"},
		{"OPEN", func(p *pair) { p.envs[target].Stores = Range.Valid }, "EXPECT", "earlier copy"},
		{sealed, func(p *pair) { p.envs[source].Stamp.Wall += MaxSkew + 1 }, "GIVE", "clock"},
		{sealed + "GIVE", func(p *pair) { p.envs[source].Stamp.Now++ }, "TAKE", "behind"},
		{sealed + "GIVE", func(p *pair) { p.envs[source].Stamp.Wall++ }, "TAKE", "behind"},
		{sealed + "GIVE", func(p *pair) { p.move.SourceID = "replaced" }, "TAKE", "does not know"},
	} {
		p := newPair(t)
		if p.must(p.run(tt.before)); tt.change != nil {
			tt.change(p)
		}
		if err := p.run(tt.op); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s after %s: got %v, want %q", tt.op, tt.before, err, tt.want)
		}
	}
}

func TestHintsDoNotChangeOwnSlots(t *testing.T) {
	p := newPair(t)
	hint := Map{Cluster: "a", Owners: Table{{All(), Assignment{Group: "g2", Epoch: 9}}}}
	for side, want := range []Access{Served, Foreign} {
		if p.must(p.apply(side, Step{Op: Learn, Map: hint})); p.states[side].Access(0) != want {
			t.Errorf("got %s, want access %d", p.states[side].Encode(), want)
		}
	}
}

func TestMergeKeepsHighestEpochs(t *testing.T) {
	r, table := rand.New(rand.NewPCG(1, 2)), Initial("a").Owners
	var want [64]uint64
	for round := range uint64(500) {
		var other Table
		for first := r.IntN(30); first < 50; first += r.IntN(10) {
			s := Span{Range{first, first + r.IntN(10)}, Assignment{Group: Home, Epoch: r.Uint64N(round + 1)}}
			for other = other.Append(s); first <= s.Slots.Last; first++ {
				want[first] = max(want[first], s.Epoch)
			}
		}
		table = table.Merge(other)
		for slot, epoch := range want {
			if !table.complete() || table.At(slot).Epoch != epoch {
				t.Fatalf("got %v, want epoch %d in slot %d", table, epoch, slot)
			}
		}
	}
}

// No step panics, or leads to a state that cannot be decoded.
func FuzzStep(f *testing.F) {
	f.Add("OPEN", `{"Move":{"Slots":{"First":5,"Last":4},"Target":"g2"}}`)
	f.Add("LEARN", `{"Map":{"Cluster":"a","Revision":5,"Peers":[{"Name":"g2","ID":"b"}]}}`)
	f.Add("TAKE", `{"Move":{"Slots":{"First":-1,"Last":99999},"Source":"home","SourceID":"a","Target":"g2"}}`)
	f.Fuzz(func(t *testing.T, op, text string) {
		if st, err := ParseStep([][]byte{[]byte(CommandName), []byte(op), []byte(text), nil, nil}); err == nil {
			p := newPair(t)
			_, _ = p.apply(source, *st), p.apply(target, *st)
		}
	})
}

func TestReplacedGroupRetires(t *testing.T) {
	for side, name := range []string{Home, "g2"} {
		p := newPair(t)
		m := p.states[source].Map
		m.Revision++
		m.Put(Group{Name: name, ID: "recovered"})
		if p.must(p.apply(side, Step{Op: Learn, Map: m})); p.states[side].Status != Retired || p.states[side].Access(0) == Served {
			t.Errorf("got %s, want a retired group", p.states[side].Encode())
		}
	}
}

func TestRecoveredGroupNeedsCommonStateAgain(t *testing.T) {
	p := newPair(t)
	p.states[target] = p.states[target].WithCommon(5).AfterRecovery()
	step := Step{Op: Reinstate, Map: p.states[source].Map}
	if p.apply(target, step) == nil {
		t.Fatal("the group was reinstated with its old users")
	}
	p.states[target] = p.states[target].WithCommon(6)
	p.must(p.apply(target, step))
}
