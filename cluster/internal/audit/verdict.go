package audit

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
)

// Answer is one member's digest, if the leader got it.
type Answer struct {
	ID    string
	Voter bool
	Sum   string // empty if unknown
}

// Ruling tells a node how an audit ended. It is sent as JSON.
type Ruling struct {
	Report   api.AuditReport
	Majority bool // most voters have the digest that is called right
}

// Judge says who differs. The right digest is the one that a majority of the voters has. If
// there is none although all voters answered, the leader's digest counts, because clients have
// seen its replies. If a voter that did not answer could make a majority against the leader,
// the audit is undecided: then nobody differs.
func Judge(leader string, answers []Answer) Ruling {
	held, voters := map[string]int{}, 0
	for _, a := range answers {
		if a.Voter {
			voters++
			held[a.Sum]++
		}
	}
	var r Ruling
	for _, a := range answers {
		if a.ID == leader && !r.Majority {
			r.Report.Digest = a.Sum
		}
		if a.Sum != "" && held[a.Sum] > voters/2 {
			r.Report.Digest, r.Majority = a.Sum, true
		}
	}
	compare(&r.Report, answers)
	if r.Report.Verdict == api.AuditDiffers && !r.Majority && held[""] > 0 {
		r.Report = undecided(r.Report)
	}
	return r
}

// compare sets the verdict for each node and for the cluster.
func compare(r *api.AuditReport, answers []Answer) {
	r.Verdict = api.AuditOK
	for _, a := range answers {
		d := api.NodeDigest{ID: a.ID, Digest: a.Sum, Verdict: api.AuditOK}
		switch {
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

// undecided replaces the verdicts on all nodes that answered.
func undecided(r api.AuditReport) api.AuditReport {
	r.Digest, r.Verdict = "", api.AuditUndecided
	for i := range r.Nodes {
		if d := &r.Nodes[i]; d.Verdict != api.AuditUnknown {
			d.Verdict = api.AuditUndecided
		}
	}
	return r
}
