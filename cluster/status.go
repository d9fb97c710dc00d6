package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/history"
	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/snapshot"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// statusReporter assembles the cluster status for RAFT.STATUS and related commands.
type statusReporter struct {
	state    *replica.State
	machine  *fsm.Machine
	trans    *transport.Transport
	watchdog *poison.Watchdog
	ports    api.Ports

	acks       *write.AckTracker
	hints      *leadership.HintCache
	stats      *snapshot.Stats
	auditor    *repair.Auditor
	book       *datadir.AddressBook
	disk       *replica.DiskHealth
	divergence *repair.Divergence
	former     *leadership.FormerCluster
	leadership *leadership.Tracker
	peers      *peer.Monitor
	rivals     func() []api.Rival
}

// members returns all members and their roles, sorted by ID.
func (s *statusReporter) members() []api.MemberStatus {
	if s.state.Loading.Load() {
		if all := s.hints.Members(s.book); len(all) > 0 {
			return all
		}
	}
	if s.state.Raft.Load() == nil || s.state.Identity().Successor != nil {
		return s.onlySelf()
	}
	leader, _, _ := s.leadership.Leader()
	if s.state.Identity().State == datadir.Left {
		return s.formerMembers(leader.ID)
	}
	servers := s.state.Servers()
	if len(servers) == 0 {
		return s.onlySelf()
	}
	var all []api.MemberStatus
	for _, server := range servers {
		m, ok := s.leadership.Member(string(server.ID))
		if !ok {
			m.ID = string(server.ID)
			m.Raft, _ = s.book.Address(m.ID)
		}
		role := api.Follower
		switch {
		case m.ID == leader.ID:
			role = api.Leader
		case m.ID == s.state.ID && s.divergence.IsDiverged():
			role = api.Diverged
		case server.Suffrage != raft.Voter:
			role = api.Learner
		case m.ID == s.state.ID:
			role = s.peers.Role()
		}
		all = append(all, s.member(m, role, server.Suffrage == raft.Voter))
	}
	slices.SortFunc(all, func(a, b api.MemberStatus) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// member combines a member's record with its cached liveness.
func (s *statusReporter) member(m system.Member, role api.Role, voter bool) api.MemberStatus {
	status := s.peers.Liveness.Status(m.ID)
	switch {
	case m.ID == s.state.ID:
		status = api.MemberStatus{Alive: role != api.Diverged, Ports: s.ports, Heard: api.LastResponse{Index: s.state.Applied.Index.Load()}}
	case role == api.Leader:
		status.Alive, status.Missed = true, false
	case !s.trans.HasInbound(m.ID): // detects a killed process immediately
		status.Missed = true
	}
	status.Member, status.Role, status.Voter = m, role, voter
	if status.IsLearner() {
		status.RecoveryPoint = s.peers.RecoveryPointOf(m)
		status.Distant = s.peers.Liveness.IsDistant(m.ID) && !s.state.IsNonvoter(s.state.ID)
	}
	return status
}

// onlySelf returns the member list of a node without peers.
func (s *statusReporter) onlySelf() []api.MemberStatus {
	role := s.peers.Role()
	return []api.MemberStatus{{Member: s.state.Self(), Role: role, Voter: role == api.Leader, Alive: true, Ports: s.ports}}
}

// formerMembers returns the member list as a removed node knows it.
func (s *statusReporter) formerMembers(leader string) []api.MemberStatus {
	var all []api.MemberStatus
	for _, m := range s.former.Members() {
		role := api.Follower
		switch {
		case m.ID == leader:
			role = api.Leader
		case m.Learner:
			role = api.Learner
		}
		all = append(all, api.MemberStatus{Member: m, Role: role, Alive: s.peers.Liveness.Alive(m.ID), Ports: s.peers.Liveness.Status(m.ID).Ports})
	}
	slices.SortFunc(all, func(a, b api.MemberStatus) int { return strings.Compare(a.ID, b.ID) })
	return all
}

// overview returns the cluster status without the members' progress.
func (s *statusReporter) overview() api.Status {
	id := s.state.Identity()
	report := api.Status{NodeID: id.NodeID, ClusterID: id.Cluster, ClusterVersion: s.machine.Version(), Role: s.peers.Role(), Nodes: s.members(), Audit: s.auditor.Report()}
	if id.State == datadir.Uninitialized {
		report.ClusterID, report.ClusterVersion = id.UUID, s.state.InitialVersion
	}
	report.RequiredVersion = id.ClusterVersion
	report.Branches, report.Rivals = describeBranches(s.machine.Timeline().Branches, id), s.rivals()
	for _, m := range s.machine.PendingNotices() {
		following := m.NewDir != "" && s.peers.Liveness.Alive(m.ID)
		if id.State != datadir.Left && !following && !slices.Contains(report.NotRetired, m.ID) {
			report.NotRetired = append(report.NotRetired, m.ID)
		}
	}
	report.Leader, _, _ = s.leadership.Leader()
	report.Slow, report.HungColdIO, report.ForkIndex = s.watchdog.Slow(), s.peers.HungColdIO(), s.divergence.ForkIndex()
	if r := s.state.Raft.Load(); r != nil {
		report.Term, report.CommitIndex, report.LastLogIndex = r.CurrentTerm(), r.CommitIndex(), r.LastIndex()
		report.AppliedIndex = s.state.Applied.Index.Load()
		report.SnapshotIndex = r.SnapshotIndex()
	}
	return report
}

// cached returns the cluster status, with the members' progress as of their last poll. On the leader, the match indexes
// are current, because they come from the followers' acknowledgements.
func (s *statusReporter) cached() api.Status {
	report := s.overview()
	for i := range report.Nodes {
		m := &report.Nodes[i]
		if m.ID == s.state.ID {
			m.Reachable, m.MatchIndex, m.Knows = true, report.LastLogIndex, s.state.MaxVersion
			continue
		}
		p, polled := s.peers.Liveness.LastProgress(m.ID)
		stored := s.acks.StoredBy(m.ID, report.Term)
		m.Reachable = !m.Missed && (polled || stored > 0) // a new member acknowledges entries before its first poll
		m.Alive = m.Alive || m.Reachable && !p.Diverged
		m.MatchIndex, m.LastContactMS, m.Knows = cmp.Or(stored, p.Last), p.LastContact, p.Knows
	}
	return report
}

// report returns the cluster status, polling the other members for their progress.
func (s *statusReporter) report(ctx context.Context) api.Status {
	report := s.overview()
	ctx, cancel := context.WithTimeout(ctx, replica.RoundTimeout)
	defer cancel()
	answers := make([]peer.Progress, len(report.Nodes))
	var wg sync.WaitGroup
	for i := range report.Nodes {
		wg.Go(func() {
			m, fetch := &report.Nodes[i], s.peers.FetchProgress
			if m.IsLearner() {
				fetch = s.peers.LearnerProgress
			}
			p, err := fetch(ctx, m.ID)
			answers[i], m.Reachable = p, err == nil
			if old := (*peer.OldBinaryError)(nil); errors.As(err, &old) {
				m.Problem = old.Error()
			}
			if p.Diverged {
				m.ForkIndex = s.forkIndex(ctx, m.ID)
			}
			// A node that timed out may still be alive; a refused connection means it is down.
			m.Alive = m.Reachable && !p.Diverged || m.Alive && err != nil && ctx.Err() != nil
		})
	}
	wg.Wait()
	report.Unreachable = s.peers.Liveness.ConnectErrors(report.Nodes)
	last := report.LastLogIndex
	for _, p := range answers {
		if p.Role == api.Leader {
			last = max(last, p.Last)
		}
	}
	for i, p := range answers {
		m := &report.Nodes[i]
		m.MatchIndex, m.LastContactMS, m.Knows = p.Last, p.LastContact, p.Knows
		m.Lag = last - min(last, p.Last)
		m.Voter, m.Suspended = m.Voter && !p.Waits, m.Voter && p.Waits
		m.Inbound = !m.Reachable && s.peers.Liveness.PollsUs(m.ID) && s.trans.HasInbound(m.ID)
		if m.IsLearner() {
			m.RecoveryPoint = s.peers.RecoveryPointOf(m.Member)
		}
		if m.ForkIndex > 0 {
			m.Problem = "it " + api.DescribeFork(m.ForkIndex)
		} else if m.Reachable {
			m.Problem = connectProblem(m.ID, report.Nodes, answers)
		}
		if m.Reachable && m.Role == api.Follower && p.Role == api.Candidate || p.Role == api.Diverged {
			m.Role = p.Role
		}
		if !m.Reachable && !m.Alive {
			m.Role = api.Down
		}
	}
	return report
}

// describeBranches returns the branches as the operator should see them. If a forked node is recovered while its
// cluster still runs, the branch is stored as a restore, because it replaces nothing. describeBranches shows it as a
// recovery if the data directory's provenance says so.
func describeBranches(branches []system.Branch, id datadir.Identity) []system.Branch {
	last := len(branches) - 1
	if last < 0 || branches[last].Cluster != id.Cluster || id.Provenance == nil || id.Provenance.Operation != string(system.CauseRecover) {
		return branches
	}
	branches = slices.Clone(branches)
	branches[last].Cause = system.CauseRecover
	return branches
}

// forkIndex returns the api.MemberStatus.ForkIndex of a diverged member.
func (s *statusReporter) forkIndex(ctx context.Context, id string) uint64 {
	if id == s.state.ID {
		return s.divergence.ForkIndex()
	}
	index, _ := history.TopicFork.Call(ctx, rpc.ByID(s.trans), id, api.Empty{}) // older binaries reject the call
	return index
}

// connectProblem describes which members cannot connect to the given member, or returns "" if all
// can.
func connectProblem(id string, members []api.MemberStatus, answers []peer.Progress) string {
	var problems []string
	for i, p := range answers {
		if err, ok := p.Unreachable[id]; ok {
			problems = append(problems, members[i].ID+" cannot connect to it: "+err)
		}
	}
	return strings.Join(problems, "; ")
}

// local returns this node's local statistics.
func (s *statusReporter) local() api.Local {
	l := api.Local{LeaderSilence: -1, Snapshots: s.stats.Info(time.Now()), Timings: s.state.MemberTimings()}
	space, logFull := s.disk.Space(), s.disk.LogFull.Load()
	l.Disk = api.DiskSpace{
		Free: space.Free, Total: space.Total, Reserve: space.Reserve,
		Low: s.disk.Low() || logFull, Exhausted: s.disk.Exhausted() || logFull, RejectsWrites: s.disk.RejectsWrites(),
		Capacity: space.Capacity, ColdRoom: s.disk.ColdRoom(),
	}
	l.DownVoters = s.peers.DownVoters()
	l.DiskHung, l.InstallFailed = s.disk.Hung(), s.disk.InstallFailed()
	l.Commits = api.Commits{Stalled: s.peers.LeaderStalled(), Stuck: s.peers.Commits.Stuck()}
	l.Syncs.Full, l.Syncs.Partial = s.trans.Syncs()
	r := s.state.Raft.Load()
	if r == nil {
		return l
	}
	l.FirstIndex, _ = r.Logs.FirstIndex()
	if at := r.LastContact(); !at.IsZero() && r.State() != raft.Leader {
		l.LeaderSilence = time.Since(at)
	}
	return l
}
