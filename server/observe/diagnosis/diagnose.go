package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
)

// Diagnose judges a cluster. It sets the roles and lags in c.Members from the members' own reports,
// which are more recent than the reporter's view of them.
func Diagnose(c Cluster) Report {
	r := Report{Cluster: c, Verdict: Healthy, Findings: []Finding{}}
	r.findLeader()
	t := newTopology(r.Members)
	r.checkAvailability(t)
	r.checkDiskSpace(t)
	r.checkLinks()
	for i := range r.Members {
		r.checkMember(&r.Members[i])
	}
	r.checkCommits(t)
	r.checkLearners()
	r.checkDiskLatency()
	r.checkAccess()
	r.checkMemory()
	r.checkLoadedScripts()
	r.checkBackups()
	r.checkArchive()
	r.checkCluster()
	r.checkGroups()
	r.checkPartialScripts()
	r.checkUpgrade()
	r.checkSettings()
	r.checkEncryption()

	r.setTolerance(t)
	rank := map[Severity]int{Critical: 0, Warning: 1, Notice: 2}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return cmp.Compare(rank[a.Severity], rank[b.Severity]) })
	if len(r.Findings) > 0 {
		r.Verdict = []Verdict{Unavailable, Degraded, Healthy}[rank[r.Findings[0].Severity]]
	}
	return r
}

// setTolerance sets Tolerates and RejectsWrites, given all findings.
func (r *Report) setTolerance(t topology) {
	unavailable := false
	for _, f := range r.Findings {
		if f.Group == "" || f.Group == r.Group {
			unavailable = unavailable || f.Severity == Critical
			r.RejectsWrites = r.RejectsWrites || f.Severity == Warning && (f.Code == MemoryFull || f.Code == ImportOpen || f.Code == GroupInactive)
		}
	}
	if !unavailable && !r.RejectsWrites {
		r.Tolerates = t.tolerates(r.Time)
	}
}

// findLeader sets the leader, the term and each member's role and lag. If two members claim to lead,
// the one with the lower term has been deposed and does not know it yet.
func (r *Report) findLeader() {
	var leader *Member
	for i := range r.Members {
		m := &r.Members[i]
		switch {
		case !m.Up:
			m.Role = string(api.Down)
		case m.Node != nil:
			m.Role, r.Term = m.Node.Role, max(r.Term, m.Node.Term)
		}
		if m.is(api.Leader) && (leader == nil || m.term() > leader.term()) {
			leader = m
		}
	}
	if leader == nil {
		return
	}
	r.Leader = leader.ID
	for i := range r.Members {
		m := &r.Members[i]
		if m != leader && m.is(api.Leader) {
			m.Role = string(api.Follower)
		}
		if m.Node != nil && leader.Node != nil {
			m.Lag = leader.Node.LastIndex - min(leader.Node.LastIndex, m.Node.LastIndex)
		}
	}
}

func (m *Member) is(role api.Role) bool { return m.Role == string(role) }

func (m *Member) term() uint64 {
	if m.Node == nil {
		return 0
	}
	return m.Node.Term
}

// linkError returns why m cannot reach the member id, or "" if it can or has not reported.
func (m *Member) linkError(id string) string {
	if m.Node == nil {
		return ""
	}
	return m.Node.Links[id].Error
}

// reporting returns the members that sent a report.
func (r *Report) reporting() []*Member {
	var members []*Member
	for i := range r.Members {
		if r.Members[i].Node != nil {
			members = append(members, &r.Members[i])
		}
	}
	return members
}

func (r *Report) add(f Finding) { r.Findings = append(r.Findings, f) }

// Summary returns the verdict and the fault tolerance as one line.
func (r *Report) Summary() string {
	start := string(r.Verdict) + ": "
	if r.Verdict == Degraded && slices.ContainsFunc(r.Findings, func(f Finding) bool {
		return f.Severity == Warning && f.Group != "" && f.Group != r.Group
	}) {
		start += "another group needs attention; "
	}
	start += r.subject()
	switch {
	case len(r.Rivals) > 0:
		return start + " is one of two that accept writes"
	case r.Verdict == Unavailable:
		return start + " cannot commit writes"
	case r.RejectsWrites:
		return start + " rejects writes"
	case r.Tolerates == 0:
		return start + " tolerates no further failure"
	case r.Tolerates == 1:
		return start + " tolerates 1 more failure"
	}
	return fmt.Sprintf("%s tolerates %d more failures", start, r.Tolerates)
}

// String returns the summary and the findings as plain text.
func (r *Report) String() string {
	var b strings.Builder
	fmt.Fprintln(&b, r.Summary())
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "\n%s [%s] %s\n", strings.ToUpper(string(f.Severity)), f.Code, f.Cause)
		if f.Key != "" {
			fmt.Fprintf(&b, "  Key: %s\n", f.Key)
		}
		fmt.Fprintf(&b, "  Next: %s\n", f.Next)
	}
	return b.String()
}

// Redacted returns the findings without key names.
func (r *Report) Redacted() []Finding {
	findings := slices.Clone(r.Findings)
	for i := range findings {
		findings[i].Key = ""
	}
	return findings
}
