package model

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// sizeEnv is "large" in make long NAME=model.
const sizeEnv = "RAFTKV_MODEL"

var (
	elections = Model{Voters: 3, Terms: 3, Entries: 1}
	copies    = Model{Voters: 3, Terms: 3, Entries: 1, Copies: true}
	changes   = Model{Voters: 3, Terms: 2, Entries: 2, Changes: true}

	medium = []Model{
		{Voters: 3, Terms: 3, Entries: 2},
		{Voters: 3, Terms: 2, Entries: 2, Late: 1},
		{Voters: 1, Terms: 2, Entries: 3, Changes: true},
		changes,
		copies,
	}
	large = []Model{
		{Voters: 3, Terms: 4, Entries: 1},
		{Voters: 3, Terms: 3, Entries: 2, Late: 1},
		{Voters: 3, Terms: 2, Entries: 1, Late: 2},
		{Voters: 3, Terms: 3, Entries: 2, Changes: true},
		{Voters: 3, Terms: 2, Entries: 3, Changes: true},
		{Voters: 3, Terms: 2, Entries: 2, Late: 1, Changes: true},
		{Voters: 1, Terms: 2, Entries: 4, Changes: true},
	}
)

func TestRuleHolds(t *testing.T) {
	models := tier.Size([]Model{copies, changes}, medium)
	if os.Getenv(sizeEnv) == "large" {
		models = large
	}
	for _, m := range models {
		t.Run(fmt.Sprintf("voters=%d,terms=%d,entries=%d,late=%d,changes=%v,copies=%v", m.Voters, m.Terms, m.Entries, m.Late, m.Changes, m.Copies), func(t *testing.T) {
			expect(t, m, "")
		})
	}
}

// Disabling any of these clauses violates an invariant. go test -v prints the counterexample.
func TestClausesAreNeeded(t *testing.T) {
	for _, tt := range []struct {
		name    string
		model   Model
		without Clause
		want    string
	}{
		{"FollowerWaits", elections, FollowerWaits, Replaced},
		{"ApplyWaits", elections, ApplyWaits, Replaced},
		{"LowerLeaderCommit", elections, LowerLeaderCommit, StaleRead},
		{"LowerReportedIndex", elections, LowerReportedIndex, StaleRead},
		{"FailureExits", elections, FailureExits, Replaced},
		{"StartSyncs", elections, StartSyncs, Replaced},
		{"ReadersFirst", elections, ReadersFirst, StaleRead},
		{"CopyIsNewer", copies, CopyIsNewer, Replaced},
		{"OwnEntriesWait and OneAppend", changes, OwnEntriesWait | OneAppend, TwoLeaders},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.model.Without = tt.without
			expect(t, tt.model, tt.want)
		})
	}
}

// No clause guards log matching, so test the check directly with mismatched logs.
func TestMismatchIsSeen(t *testing.T) {
	s := elections.first()
	for i, first := range []uint8{1, 2} {
		s.nodes[i].log.add(newEntry(first, 0))
		s.nodes[i].log.add(newEntry(3, 0))
	}
	if got := elections.check(&s); got != Mismatch {
		t.Errorf("%s: got %q, want %q", &s, got, Mismatch)
	}
}

// expect explores m and checks that it violates the invariant want, or none if want is empty.
func expect(t *testing.T, m Model, want string) {
	t.Helper()
	r := m.Explore()
	t.Log(strings.Join(append([]string{fmt.Sprint(r.States, " states")}, r.Trace...), "\n"))
	if r.Broken != want {
		t.Errorf("broken: got %q, want %q", r.Broken, want)
	}
}
