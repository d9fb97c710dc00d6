package audit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
)

func TestJudge(t *testing.T) {
	const (
		ok, differs, unknown = api.AuditOK, api.AuditDiffers, api.AuditUnknown
		incomplete           = api.AuditIncomplete
		undecided            = api.AuditUndecided
	)
	tests := []struct {
		name    string
		sums    string // digests of n1 (the leader), n2, ...; "-" is unknown, upper case is a learner
		verdict api.Verdict
		right   string
		nodes   []api.Verdict
	}{
		{"all agree", "a a a", ok, "a", []api.Verdict{ok, ok, ok}},
		{"one voter", "a", ok, "a", []api.Verdict{ok}},
		{"a follower differs", "a b a", differs, "a", []api.Verdict{ok, differs, ok}},
		{"the leader differs", "b a a", differs, "a", []api.Verdict{differs, ok, ok}},
		{"all differ", "a b c", differs, "a", []api.Verdict{ok, differs, differs}},
		{"one is down", "a a -", incomplete, "a", []api.Verdict{ok, ok, unknown}},
		{"one is down, one differs", "a b -", undecided, "", []api.Verdict{undecided, undecided, unknown}},
		{"one is down, a learner differs", "a a - B", differs, "a", []api.Verdict{ok, ok, unknown, differs}},
		{"all others are down, a learner differs", "a - - B", undecided, "", []api.Verdict{undecided, unknown, unknown, undecided}},
		{"all others are down", "a - -", incomplete, "a", []api.Verdict{ok, unknown, unknown}},
		{"two voters differ", "a b", differs, "a", []api.Verdict{ok, differs}},
		{"two of five are no majority", "a b b - -", undecided, "", []api.Verdict{undecided, undecided, undecided, unknown, unknown}},
		{"nor where all are heard", "a b b c d", differs, "a", []api.Verdict{ok, differs, differs, differs, differs}},
		{"the leader and a learner, one is not heard", "a b b - A", undecided, "", []api.Verdict{undecided, undecided, undecided, unknown, undecided}},
		{"three of five are", "a b b b -", differs, "b", []api.Verdict{differs, ok, ok, ok, unknown}},
		{"learners have no say", "a B B B", differs, "a", []api.Verdict{ok, differs, differs, differs}},
		{"a learner is down", "a a a -L", incomplete, "a", []api.Verdict{ok, ok, ok, unknown}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var answers []Answer
			for i, sum := range strings.Fields(tt.sums) {
				a := Answer{ID: fmt.Sprintf("n%d", i+1), Voter: sum == strings.ToLower(sum)}
				if !strings.HasPrefix(sum, "-") {
					a.Sum = strings.ToLower(sum)
				}
				answers = append(answers, a)
			}
			ruled := Judge("n1", answers)
			got, most, voters := ruled.Report, map[string]int{}, 0
			for _, a := range answers {
				if a.Voter {
					most[a.Sum]++
					voters++
				}
			}
			if want := got.Digest != "" && 2*most[got.Digest] > voters; ruled.Majority != want {
				t.Errorf("majority %v, want %v", ruled.Majority, want)
			}
			if got.Verdict != tt.verdict || got.Digest != tt.right {
				t.Errorf("verdict %s, right %q; want %s, %q", got.Verdict, got.Digest, tt.verdict, tt.right)
			}
			for i, d := range got.Nodes {
				if d.Verdict != tt.nodes[i] {
					t.Errorf("%s: %s, want %s", d.ID, d.Verdict, tt.nodes[i])
				}
			}
		})
	}
}
