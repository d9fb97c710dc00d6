package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// maxLag is the number of log entries by which a voter may trail the leader. A busy leader appends
// that many in a few seconds.
const maxLag = 10_000

// checkAvailability reports why the cluster cannot commit writes, if it cannot.
func (r *Report) checkAvailability(t topology) {
	if r.checkPromotion() {
		return
	}
	if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.is(api.Removed) }); i >= 0 && r.Members[i].ID == r.Reporter {
		r.add(Finding{
			Code: NodeRemoved, Severity: Critical, Nodes: []string{r.Reporter},
			Cause: r.Reporter + " was removed from its cluster and serves no data.",
			Next:  "Stop it, and point clients at a member. To add it again, empty its data directory first.",
		})
		return
	}
	var missing []string
	for i := range r.Members {
		if m := &r.Members[i]; (m.Voter || m.Suspended) && !slices.Contains(t.working, m) {
			missing = append(missing, m.ID)
		}
	}
	switch {
	case t.voters == 0:
		r.add(Finding{
			Code: NoLeader, Severity: Critical, Nodes: []string{r.Reporter},
			Cause: r.Reporter + " is still loading, or has not joined a cluster yet.",
			Next:  "Wait. If this lasts, read its log, and check its --join addresses.",
		})
	case len(t.working) < t.quorum():
		r.add(Finding{
			Code: NoQuorum, Severity: Critical, Nodes: missing,
			Cause: fmt.Sprintf("%s finds %d of %d voters working, and a quorum is %d.", r.Reporter, len(t.working), t.voters, t.quorum()),
			Next: fmt.Sprintf("Bring back %s. If they are running, %s is cut off: ask one of them. If they are lost permanently, see raftkv help lost-quorum.",
				list(missing), r.Reporter),
		})
	case r.Leader == "":
		r.add(Finding{
			Code: NoLeader, Severity: Critical,
			Cause: fmt.Sprintf("There is no leader, although %d of %d voters are running.", len(t.working), t.voters),
			Next:  "An election normally ends within a second. If this lasts, check the network between the voters.",
		})
	}
}

// checkDiskSpace reports full disks that stop writes.
func (r *Report) checkDiskSpace(t topology) {
	var full []string
	following, storing := 0, 0
	for _, m := range t.working {
		if m.Node != nil && m.Node.Disk.Low {
			full = append(full, m.ID)
		}
		if t.leader == nil || t.leader.linkError(m.ID) == "" {
			if following++; m.Node == nil || !m.Node.Disk.Exhausted {
				storing++
			}
		}
	}
	rejects := t.leader != nil && t.leader.Node != nil && t.leader.Node.Disk.RejectsWrites
	if len(full) > 0 && following >= t.quorum() && (rejects || len(full) == len(t.working) || storing < t.quorum()) {
		r.add(Finding{
			Code: DiskFull, Severity: Critical, Nodes: full,
			Cause: "No quorum has disk space, so writes that add data fail.",
			Next:  "Free space or grow the volume on " + list(full) + ", or delete keys. Writes resume by themselves.",
		})
	}
}

// checkCommits reports voters that the leader reaches, but that store none of its entries. It must
// follow the checks that may find a more specific cause.
func (r *Report) checkCommits(t topology) {
	if t.leader == nil || t.leader.Node == nil {
		return
	}
	if t.leader.Node.CommitsStalled && !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Severity == Critical }) {
		r.add(Finding{
			Code: NoQuorum, Severity: Critical, Nodes: []string{t.leader.ID},
			Cause: t.leader.ID + " leads, but a majority of the voters stores none of its entries.",
			Next:  "Check the network from the leader for loss of large packets (MTU), and the voters' logs.",
		})
	}
	for _, m := range t.working {
		if t.isStuck(m) && !slices.ContainsFunc(r.Findings, func(f Finding) bool {
			return f.Severity != Notice && slices.Contains(f.Nodes, m.ID) && (f.Code == Lagging || f.Code == Partition)
		}) {
			r.add(Finding{
				Code: Lagging, Severity: Warning, Nodes: []string{m.ID},
				Cause: m.ID + " responds, but stores none of the leader's entries.",
				Next:  "Read its log, which says if it cannot install a snapshot. Otherwise check the network from the leader for loss of large packets (MTU).",
			})
		}
	}
}

// checkLinks reports running members that cannot reach each other.
func (r *Report) checkLinks() {
	for i := range r.Members {
		for j := i + 1; j < len(r.Members); j++ {
			a, b := &r.Members[i], &r.Members[j]
			if a.linkError(b.ID) == "" {
				a, b = b, a
			}
			if !a.Up || !b.Up || a.linkError(b.ID) == "" {
				continue
			}
			cause := fmt.Sprintf("%s cannot reach %s", a.ID, b.ID)
			switch {
			case b.linkError(a.ID) != "":
				cause = fmt.Sprintf("%s and %s cannot reach each other", a.ID, b.ID)
			case b.Node != nil, a.Node.Links[b.ID].Inbound:
				cause = fmt.Sprintf("One-way partition: %s, but %s reaches %s", cause, b.ID, a.ID)
			}
			cause += " (" + a.ID + ": " + a.linkError(b.ID) + ")."
			if a.ID == r.Leader {
				cause += " " + b.ID + " receives no writes from the leader."
			} else if b.ID == r.Leader && b.linkError(a.ID) != "" {
				cause += " " + a.ID + " receives no writes from the leader."
			}
			r.add(Finding{
				Code: Partition, Severity: Warning, Nodes: []string{a.ID, b.ID},
				Cause: cause,
				Next:  fmt.Sprintf("Check firewalls, routes, DNS and certificates from %s to %s.", a.ID, b.Raft),
			})
		}
	}
}

// checkMember reports the problems of one member.
func (r *Report) checkMember(m *Member) {
	add := func(code Code, severity Severity, cause, next string) {
		r.add(Finding{Code: code, Severity: severity, Nodes: []string{m.ID}, Cause: m.ID + cause + ".", Next: next})
	}
	if !m.Up {
		cause, next := " is down", "Start it, or read its log if it is running: it may be loading or cut off."
		if r.Leader == "" { // the fault may be the reporter's, and members cannot be replaced
			cause += " or cut off from " + r.Reporter
		} else {
			next += " If its disk is lost, use raftkv members replace " + m.ID + "."
		}
		if m.SilentFor >= 1 {
			cause += ": no response for " + seconds(m.SilentFor)
		}
		if m.Error != "" {
			cause += " (" + m.Error + ")"
		}
		add(NodeDown, Warning, cause, next)
		return
	}
	if m.ForkIndex > 0 {
		add(Diverged, Warning, fmt.Sprintf(" holds another history than the leader from log index %d, so it serves nothing and does not vote", m.ForkIndex),
			"Data directories were rolled back, and it may have the only copy of acknowledged writes. To save them and rejoin, see raftkv help two-histories.")
		return
	}
	if m.is(api.Diverged) {
		next := "Run RAFT.REBUILD " + m.ID + ", and report the bug. A node that has lost cold values says so in its log, and rebuilds itself."
		if r.Leader == "" {
			next = "It cannot lead, or be repaired without a leader. If none is elected, bring back the other voters."
		}
		add(Diverged, Warning, " holds different data from the other members, so it serves no reads", next)
	}
	n := m.Node
	if m.Suspended && (n == nil || !n.Loading) {
		add(Lagging, Warning, " has restarted, and may not vote until the other voters confirm that its data is current", "Wait before you restart another node.")
	}
	if n == nil {
		if m.Error != "" && !m.Suspended && !slices.ContainsFunc(r.Members, func(other Member) bool { return other.linkError(m.ID) != "" }) {
			add(Lagging, Notice, " sent no report ("+m.Error+"), so it does not count toward the tolerated failures", "If this lasts, check its CPU and network.")
		}
		return
	}
	// What stalls a follower only costs redundancy; on the leader it stalls every client.
	stall := Warning
	if m.ID == r.Leader {
		stall = Critical
	}
	switch {
	case n.Loading:
		add(Lagging, Warning, " is loading its data after a restart", "Wait before you restart another node.")
	case n.Disk.Hung:
		add(DiskHung, stall, " has a disk write that has not returned for seconds", "Check its disk and kernel log, or replace the node.")
	case n.Disk.HungColdIO > 0:
		add(DiskHung, stall, " has a read or write of a cold file that has not returned for "+seconds(n.Disk.HungColdIO), "Check its disk and kernel log, or replace the node.")
	case n.SlowEntry > 0:
		add(SlowEntry, stall, " has been applying one log entry for "+seconds(n.SlowEntry),
			"Its log names the commands. If the entry never finishes, see raftkv help poison.")
	case n.InstallFailed && !n.Disk.Low: // checkResources reports a lack of space
		add(Lagging, Warning, " has failed to install the leader's snapshot, and has not caught up since", "The leader tries again. If this lasts, read the log of "+m.ID+", which has the error.")
	case m.Lag > maxLag && m.Voter && !m.Suspended:
		add(Lagging, Warning, fmt.Sprintf(" is %d log entries behind the leader", m.Lag), "If the lag does not shrink, check its disk, CPU and network.")
	}
	checkResources(n, r.Time, add)
}

func seconds(s float64) string {
	return time.Duration(s * float64(time.Second)).Round(time.Second).String()
}
