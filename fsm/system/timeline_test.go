package system

import (
	"reflect"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

func TestTimelineAt(t *testing.T) {
	line := Timeline{}.Branch(Branch{Cluster: "b", Parent: "a", Time: 100}).Branch(Branch{Cluster: "c", Parent: "b", Kept: 199, Time: 50})
	for ms, want := range map[int64]string{0: "a", 99: "a", 100: "b", 199: "b", 200: "c"} {
		if got, ok := line.At(ms); got != want || !ok {
			t.Errorf("at %d: got %q, want %q", ms, got, want)
		}
	}
	if got, ok := (Timeline{}).At(0); ok {
		t.Errorf("without branches: got %q, want none", got)
	}
}

func TestTimelineLimits(t *testing.T) {
	var line Timeline
	for i := range 2 * maxBranches {
		line = line.Branch(Branch{}).LeaveBehind(OldMember{ID: string(rune('a' + i))})
	}
	got, err := DecodeTimeline(line.Encode())
	if err != nil || !reflect.DeepEqual(got, line) || got.Number() != 2*maxBranches+1 {
		t.Errorf("got history %d and %v, want history %d", got.Number(), err, 2*maxBranches+1)
	}
}

func TestTimelineNeedsVersion(t *testing.T) {
	s, _ := NewState("b", feature.Timelines-1, nil, nil)
	s = s.WithPromotion(&Promotion{Replaces: "a", Time: 7}).WithTimeline(Timeline{}.Branch(Branch{Parent: "other"}))
	if _, stored := s.StoredTimeline(); stored {
		t.Error("a timeline is stored below its version")
	}
	if got, _ := s.Timeline().Last(); got != (Branch{Cluster: "b", Number: 2, Parent: "a", Time: 7, Cause: CausePromote}) {
		t.Errorf("got %+v, want the promotion", got)
	}
	if _, err := s.Apply(FormerDel("n1").Args); err == nil {
		t.Error("FORMER-DEL is applied below its version")
	}
}

func TestTimelineDutiesEnd(t *testing.T) {
	pending := OldMember{ID: "pending", Cluster: "a"}
	line := Timeline{Pending: []OldMember{pending}}.Branch(Branch{})
	for _, id := range []string{"voter", "learner", "forgotten"} {
		line = line.LeaveBehind(OldMember{ID: id})
	}
	s, _ := NewState("b", feature.Timelines, nil, nil)
	s = s.WithTimeline(line)
	for _, c := range []entry.Command{MemberSet(Member{ID: "voter"}), MemberSet(Member{ID: "learner", Learner: true}), FormerDel("forgotten"), NoticeDone(pending)} {
		var err error
		if s, err = s.Apply(c.Args); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.Timeline().Former; len(got) != 1 || got[0].ID != "learner" || len(s.Pending()) > 0 || len(line.Former) != 3 {
		t.Errorf("got former members %v and notices %v, want only the learner", got, s.Pending())
	}
}
