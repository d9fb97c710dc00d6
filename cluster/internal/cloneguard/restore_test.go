package cloneguard

import "testing"

// There is a candidate only if all voters respond and no majority can vote.
func TestPickCandidate(t *testing.T) {
	voters := []string{"a", "b", "c"}
	has := func(catchingUp bool, term, last uint64) *memberStatus {
		return &memberStatus{CatchingUp: catchingUp, Term: term, Last: last, Voters: voters}
	}
	led, wider := has(true, 1, 9), has(true, 1, 9)
	led.HasLeader, wider.Voters = true, []string{"a", "b", "c", "d"}
	for _, tt := range []struct {
		name string
		all  map[string]*memberStatus
		want string
	}{
		{"a later term counts more than a longer log", map[string]*memberStatus{"a": has(true, 1, 9), "b": has(true, 2, 5), "c": has(false, 1, 10)}, "b"},
		{"the smallest id of those that are equal", map[string]*memberStatus{"a": has(true, 1, 9), "b": has(true, 1, 9), "c": has(true, 1, 9)}, "a"},
		{"who is no voter does not count", map[string]*memberStatus{"a": has(true, 1, 9), "b": has(true, 1, 9), "c": has(true, 1, 9), "d": has(false, 3, 99)}, "a"},
		{"one is silent", map[string]*memberStatus{"a": has(true, 1, 9), "b": has(true, 1, 9)}, ""},
		{"a voter known only from another log is silent", map[string]*memberStatus{"a": has(true, 1, 9), "b": wider, "c": has(true, 1, 9)}, ""},
		{"a minority was put back", map[string]*memberStatus{"a": has(true, 1, 9), "b": has(false, 1, 9), "c": has(false, 1, 9)}, ""},
		{"one knows a leader", map[string]*memberStatus{"a": has(true, 1, 9), "b": led, "c": has(true, 1, 9)}, ""},
	} {
		if got := pickCandidate(tt.all); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
