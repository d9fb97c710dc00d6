package failover

import (
	"testing"
)

func TestRankOf(t *testing.T) {
	yes := func(term, last uint64) LeaderReport {
		return LeaderReport{Gone: true, Able: true, LastTerm: term, Last: last}
	}
	shy := LeaderReport{Gone: true, LastTerm: 9, Last: 99}
	for _, tt := range []struct {
		name   string
		said   map[string]LeaderReport
		place  int
		agreed bool
	}{
		{"by id", map[string]LeaderReport{"a": yes(2, 10), "b": yes(2, 10), "c": {}}, 1, true},
		{"the longer log first", map[string]LeaderReport{"a": yes(2, 9), "b": yes(2, 10), "c": {}}, 0, true},
		{"the later term first", map[string]LeaderReport{"a": yes(3, 8), "b": yes(2, 10), "c": {}}, 1, true},
		{"all but one", map[string]LeaderReport{"a": yes(2, 10), "b": yes(2, 10), "c": yes(2, 11), "d": yes(1, 50), "e": {}}, 2, true},
		{"one that is ineligible counts, but has no rank", map[string]LeaderReport{"a": shy, "b": yes(2, 10), "c": {}}, 0, true},
		{"no majority", map[string]LeaderReport{"a": {}, "b": yes(2, 10), "c": {}}, 0, false},
		{"half is none", map[string]LeaderReport{"a": {}, "b": yes(2, 10), "c": yes(2, 1), "d": {}}, 0, false},
		{"what has no evidence has no place", map[string]LeaderReport{"a": {Able: true, LastTerm: 5, Last: 50}, "b": yes(2, 10), "c": yes(2, 1)}, 0, true},
		{"alone", map[string]LeaderReport{"a": {}, "b": yes(2, 10)}, 0, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			place, agreed := rankOf("b", tt.said)
			if place != tt.place || agreed != tt.agreed {
				t.Errorf("place %d, agreed %v; want %d, %v", place, agreed, tt.place, tt.agreed)
			}
		})
	}
}
