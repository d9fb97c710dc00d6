package quorum

import "testing"

func TestCheck(t *testing.T) {
	up := func(id string, unreachable ...string) Voter { return Voter{ID: id, Unreachable: unreachable} }
	down := func(id string) Voter { return Voter{ID: id, Unavailable: "is down"} }
	diverged := func(id string) Voter { return Voter{ID: id, CannotLead: "has diverged"} }
	for _, tt := range []struct {
		name   string
		voters []Voter
		want   string
	}{
		{"alone", []Voter{up("a")}, ""},
		{"two of three", []Voter{down("a"), up("b", "a"), up("c", "a")}, ""},
		{"one of two", []Voter{down("a"), up("b", "a")}, "a quorum needs 2 of 2 voters, but a is down"},
		{"two of four", []Voter{up("a"), up("b"), down("c"), down("d")}, "a quorum needs 3 of 4 voters, but c is down, d is down"},
		{"one direction fails", []Voter{down("a"), up("b"), up("c", "b")}, "a quorum needs 2 of 3 voters, but a is down, c cannot connect to b"},
		{"one voter reaches both others", []Voter{up("a", "c"), up("b"), up("c", "a")}, ""},
		{"a diverged voter counts", []Voter{down("a"), diverged("b"), up("c")}, ""},
		{"no voter can lead", []Voter{down("a"), diverged("b"), diverged("c")}, "a quorum needs 2 of 3 voters, but a is down, b has diverged, c has diverged"},
	} {
		got := ""
		if err := Check(tt.voters); err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
