package ranking

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/peer"
)

const ms = time.Millisecond

// conditions changes a healthy voter, which has stored and applied 100 entries.
var conditions = map[string]func(*Voter){
	"silent":     func(v *Voter) { *v = Voter{Silent: true} },
	"diverged":   func(v *Voter) { v.Diverged = true },
	"stopping":   func(v *Voter) { v.Ending = true },
	"hung":       func(v *Voter) { v.Short = true },
	"reading":    func(v *Voter) { v.Pace.Blocked = 2 * time.Second },
	"stalled":    func(v *Voter) { v.Stalled = true },
	"full":       func(v *Voter) { v.Short, v.DiskFull = true, true },
	"busy":       func(v *Voter) { v.Busy = true },
	"unadmitted": func(v *Voter) { v.Waits = true },
	"probation":  func(v *Voter) { v.GaveWay = true },
	"unsettled":  func(v *Voter) { v.Unsettled = true },
	"clock":      func(v *Voter) { v.WrongClock = true },
	"60ms":       func(v *Voter) { setDelay(v, 60*ms) },
	"350ms":      func(v *Voter) { setDelay(v, 350*ms) },
	"3s":         func(v *Voter) { setDelay(v, 3*time.Second) },
	"preferred":  func(v *Voter) { v.Priority++ },
	"longer":     func(v *Voter) { v.Last++ },
	"applying":   func(v *Voter) { v.Busy, v.Pace.Applied, v.Pace.Waiting = true, 99, 5*time.Second },
	"took4s":     func(v *Voter) { v.Pace.LongWait, v.Pace.LongIndex = 4*time.Second, 100 },
	"took4sOnce": func(v *Voter) { v.Pace.LongWait, v.Pace.LongIndex = 4*time.Second, 99 },
}

func setDelay(v *Voter, d time.Duration) {
	v.SlowDisk, v.LastWrites, v.Pace.MinDelay, v.Pace.MaxDelay = true, d, d, d
}

// newView returns a view of healthy voters a, b and so on, of which a leads. In faults, "b:full" gives a voter a
// condition, "a-b" makes a link bad, and "a~b" makes it fair.
func newView(voters int, faults string) View {
	v := View{Leader: "a", Voters: map[string]Voter{}, Links: Links{}}
	for _, id := range strings.Split("abcdefg"[:voters], "") {
		for other := range v.Voters {
			v.Links.Set(id, other, Good)
		}
		v.Voters[id] = Voter{Progress: peer.Progress{Last: 100, LastWrites: ms, Pace: peer.Pace{Applied: 100}}}
	}
	for fault := range strings.FieldsSeq(faults) {
		switch id, rest := fault[:1], fault[2:]; fault[1] {
		case '-':
			v.Links.Set(id, rest, Bad)
		case '~':
			v.Links.Set(id, rest, Fair)
		default:
			voter := v.Voters[id]
			conditions[rest](&voter)
			v.Voters[id] = voter
		}
	}
	return v
}

func TestRank(t *testing.T) {
	// Each condition is worse than the next one, whatever else is wrong with the other voter.
	order := []string{"hung", "full", "busy", "probation", "clock", "60ms"}
	for i, worse := range order {
		faults := "b:preferred b:longer b:" + worse
		for _, milder := range order[i+1:] {
			faults += " c:" + milder
		}
		if got := newView(3, faults).Rank(); got[0].ID != "c" {
			t.Errorf("with %q, %s ranks first", faults, got[0].ID)
		}
	}
	for faults, want := range map[string]string{
		"":                                     "bcde",
		"d:longer e:preferred":                 "edbc",
		"b:silent c:diverged d:stopping":       "e",
		"b-c":                                  "debc",
		"b-a b-c b-d c:full":                   "edcb",
		"a:hung b:preferred d:longer e:longer": "debc",
	} {
		got := ""
		for _, g := range newView(5, faults).Rank() {
			got += g.ID
		}
		if got != want {
			t.Errorf("with %q, the order is %s, want %s", faults, got, want)
		}
	}
}

func TestJudge(t *testing.T) {
	stays := Verdict{}
	tests := []struct {
		voters int
		faults string
		want   Verdict
	}{
		{3, "", stays},
		{3, "a:probation a:busy b:longer", stays},

		{3, "a:diverged b:full c:silent", Verdict{"b", Diverged}},
		{3, "a:diverged b:diverged c:stopping", stays},

		{3, "a:hung b:preferred c:longer", Verdict{"c", Stalled}},
		{3, "a:stalled b:probation c:busy", Verdict{"b", Stalled}},
		{3, "a:stalled b-c", stays},
		{3, "a:stalled c:silent a-c", Verdict{"b", Stalled}},
		{3, "a:reading b:reading", stays},
		{3, "a:reading b:unsettled", Verdict{"c", Stalled}},
		{3, "a:applying", Verdict{"b", Stalled}},
		{3, "a:applying b:took4sOnce c:took4sOnce", Verdict{"b", Stalled}},
		{3, "a:applying b:applying c:applying", stays},
		{3, "a:applying b:took4s c:took4s", stays},

		{2, "a:full", Verdict{"b", DiskFull}},
		{3, "a:full b:full c:hung", stays},
		{3, "a:full b:stopping c:clock", Verdict{"c", DiskFull}},

		{3, "a-b", Verdict{"c", FailsVoters}},
		{3, "a-b a:silent b:preferred", Verdict{"c", FailsVoters}},
		{3, "a-b c:350ms c:clock c:probation", Verdict{"c", FailsVoters}},
		{3, "a-b c:full", stays},
		{3, "a~b", stays},
		{3, "a-b b~c", stays},
		{3, "a-b b:full", stays},
		{3, "a-b b:unadmitted", Verdict{"c", FailsVoters}},
		{3, "a:stalled b:unadmitted", stays},
		{5, "a-b b-c b-d", stays},
		{5, "a-b c-b", Verdict{"d", FailsVoters}},

		{3, "a:clock b:clock", Verdict{"c", WrongClock}},
		{3, "a:clock b-c", stays},

		{3, "a:350ms", Verdict{"b", Slow}},
		{3, "a:350ms b-c", stays},
		{3, "a:350ms c:350ms", stays},
		{3, "a:60ms", stays},
		{3, "a:3s b:60ms c:60ms", Verdict{"b", Slow}},

		{3, "b:preferred c:preferred c:preferred", Verdict{"c", Outranked}},
		{3, "b:preferred b:clock", stays},
		{3, "b:preferred b:60ms", stays},
		{3, "b:preferred b:60ms a:60ms", Verdict{"b", Outranked}},
		{3, "b:preferred b:3s a:60ms", stays},
		{3, "b:preferred b:probation c:preferred c:unsettled", stays},
		{3, "b:preferred b:unadmitted", stays},
		{3, "b:preferred b-c", stays},
		{3, "b:preferred b~c", Verdict{"b", Outranked}},
	}
	for _, tt := range tests {
		if got := newView(tt.voters, tt.faults).Judge(); got != tt.want {
			t.Errorf("%d voters with %q: got %v, want %v", tt.voters, tt.faults, got, tt.want)
		}
	}
}

func TestWorstLink(t *testing.T) {
	for faults, want := range map[string]Link{"": Good, "b~c": Fair, "b-c": Bad, "b-a": Bad, "b-a b~c": Bad, "b-c a-c": Good, "b-c c:full": Good} {
		if got := newView(3, faults).WorstLink("b"); got != want {
			t.Errorf("with %q: got %v, want %v", faults, got, want)
		}
	}
}

// Whatever the evidence is, the verdicts lead to a leader that stays.
func TestVerdictsEnd(t *testing.T) {
	names := slices.Sorted(maps.Keys(conditions))
	r := rand.New(rand.NewPCG(1, 1))
	for range 3000 {
		voters := 2 + r.IntN(6)
		id := func() string { return string(rune('a' + r.IntN(voters))) }
		var faults []string
		for range r.IntN(3 * voters) {
			faults = append(faults, []string{id() + ":" + names[r.IntN(len(names))], id() + ":preferred", id() + "-" + id(), id() + "~" + id()}[r.IntN(4)])
		}
		v, path := newView(voters, strings.Join(faults, " ")), "a"
		for verdict := v.Judge(); verdict.Reason != None; verdict = v.Judge() {
			if v.Leader = verdict.Successor; strings.Contains(path, v.Leader) {
				t.Fatalf("with %q, leadership moves along %s and back to %s", faults, path, v.Leader)
			}
			path += v.Leader
		}
	}
}

func TestDamper(t *testing.T) {
	// acts returns the seconds at which node a acts, if it reaches the same verdict each second.
	acts := func(leader string, v Verdict) (seconds []int) {
		var d Damper
		for second := range 70 {
			if now := time.Unix(int64(second), 0); d.Allow("a", leader, v, now) {
				d.Acted("a", leader, v, now)
				seconds = append(seconds, second)
			}
		}
		return seconds[:min(len(seconds), 6)]
	}
	tests := []struct {
		name    string
		leader  string
		verdict Verdict
		want    []int
	}{
		{"no verdict", "a", Verdict{}, nil},
		{"leadership keeps coming back", "a", Verdict{"b", Outranked}, []int{4, 12, 28, 60}},
		{"it keeps stalling", "a", Verdict{"b", Stalled}, []int{0, 1, 3, 7, 11, 15}},
		{"its own choice fails it", "b", Verdict{"b", FailsVoters}, []int{0, 1, 3, 7, 15, 31}},
		{"others keep electing a bad leader", "c", Verdict{"b", FailsVoters}, []int{0, 1, 2, 3, 4, 5}},
	}
	for _, tt := range tests {
		if got := acts(tt.leader, tt.verdict); !slices.Equal(got, tt.want) {
			t.Errorf("%s: acts at %v, want %v", tt.name, got, tt.want)
		}
	}
}
