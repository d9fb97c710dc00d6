package audit

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
)

// Answer is one member's response to an audit.
type Answer struct {
	ID    string
	Voter bool
	Sum   string // the digest; empty if unknown
	// Forked is set if the member holds another history. It never reaches the audit's index, so it has no digest.
	Forked bool
}

// Result is the outcome of an audit. It is sent as JSON.
type Result struct {
	Report   api.AuditReport
	Majority bool // a majority of voters has the reference digest
}

// Judge determines which members have diverged. The reference digest is the one held by a majority
// of voters. If all voters responded and there is no majority, it is the leader's, because clients
// have seen the leader's replies. If a missing voter could form a majority against the leader, the
// audit is undecided and no member is marked as diverged.
func Judge(leader string, answers []Answer) Result {
	votes, voters := map[string]int{}, 0
	for _, a := range answers {
		if a.Voter {
			voters++
			votes[a.Sum]++
		}
	}
	var r Result
	for _, a := range answers {
		if a.ID == leader && !r.Majority {
			r.Report.Digest = a.Sum
		}
		if a.Sum != "" && votes[a.Sum] > voters/2 {
			r.Report.Digest, r.Majority = a.Sum, true
		}
	}
	compare(&r.Report, answers)
	if r.Report.Verdict == api.AuditDiffers && !r.Majority && votes[""] > 0 {
		r.Report = undecided(r.Report)
	}
	return r
}

// compare sets the verdicts of each node and of the cluster.
func compare(r *api.AuditReport, answers []Answer) {
	r.Verdict = api.AuditOK
	for _, a := range answers {
		d := api.NodeDigest{ID: a.ID, Digest: a.Sum, Verdict: api.AuditOK}
		switch {
		case a.Forked:
			d.Verdict, r.Verdict = api.AuditDiffers, api.AuditDiffers
		case a.Sum == "":
			d.Verdict = api.AuditUnknown
			if r.Verdict == api.AuditOK {
				r.Verdict = api.AuditIncomplete
			}
		case a.Sum != r.Digest:
			d.Verdict, r.Verdict = api.AuditDiffers, api.AuditDiffers
		}
		r.Nodes = append(r.Nodes, d)
	}
	slices.SortFunc(r.Nodes, func(a, b api.NodeDigest) int { return strings.Compare(a.ID, b.ID) })
}

// undecided marks the report and every node that sent a digest as undecided.
func undecided(r api.AuditReport) api.AuditReport {
	r.Digest, r.Verdict = "", api.AuditUndecided
	for i := range r.Nodes {
		if d := &r.Nodes[i]; d.Digest != "" {
			d.Verdict = api.AuditUndecided
		}
	}
	return r
}
