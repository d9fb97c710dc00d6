package inspect

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/topkeys"
)

// maxSyncAge is how long a node's last disk writes still describe its disk.
const maxSyncAge = 5 * time.Minute

// reportRequest asks a node for its own report, or to fetch that of the member Relay.
type reportRequest struct {
	Relay string `json:"relay,omitempty"`
}

type reportResponse struct {
	Node *diagnosis.Node `json:"node"`
	Hot  topkeys.HotKeys `json:"hot"`
}

func (in *Inspector) handleReport(ctx context.Context, q reportRequest) (reportResponse, error) {
	if q.Relay != "" {
		return topicReport.Call(ctx, api.Ask(in.cfg.Queries), q.Relay, reportRequest{})
	}
	return reportResponse{in.describe(in.status(ctx)), in.cfg.Hot.Top(time.Now())}, nil
}

func (in *Inspector) status(ctx context.Context) api.Status {
	ctx, cancel := context.WithTimeout(ctx, in.probeTimeout())
	defer cancel()
	return in.cfg.Cluster.Status(ctx)
}

// describe returns this node's own report.
func (in *Inspector) describe(st api.Status) *diagnosis.Node {
	local, counters := in.cfg.Cluster.Local(), in.cfg.Counters()
	n := &diagnosis.Node{
		Role: string(st.Role), Term: st.Term, LastIndex: st.LastLogIndex, AppliedIndex: st.AppliedIndex, RequiredVersion: st.RequiredVersion,
		SlowEntry: st.Slow.Running.Seconds(), ForkIndex: st.ForkIndex, Links: map[string]diagnosis.Link{},
		Memory: counters.Memory, Clients: counters.Clients, Load: in.history.recent(time.Now(), counters),
		CommitsStalled: local.Commits.Stalled, StuckVoters: local.Commits.Stuck, DownVoters: local.DownVoters,
		SnapshotFailing: local.Snapshots.Failing || local.Snapshots.Unloadable, InstallFailed: local.InstallFailed,
		Disk: diagnosis.Disk{
			Free: local.Disk.Free, Total: local.Disk.Total, Reserve: local.Disk.Reserve, Hung: local.DiskHung, HungColdIO: st.HungColdIO.Seconds(),
			Low: local.Disk.Low, Exhausted: local.Disk.Exhausted, RejectsWrites: local.Disk.RejectsWrites,
		},
	}
	if sync := local.Timings.Fsync.Recent; sync.Age < maxSyncAge {
		n.Disk.Syncs, n.Disk.SyncP50, n.Disk.SyncP99 = sync.Count, millis(sync.Median), millis(sync.P99)
	}
	for _, m := range st.Nodes {
		if m.ID == st.NodeID {
			n.KnownVersion, n.Suspended = m.Knows, m.Suspended
			continue
		}
		link := diagnosis.Link{Error: strings.ReplaceAll(st.Unreachable[m.ID], context.DeadlineExceeded.Error(), "timed out"), Inbound: m.Inbound}
		if link.Error == "" && !m.Reachable {
			link.Error = "no response"
		}
		for _, p := range local.Timings.Peers {
			if p.ID == m.ID {
				link.RoundTrip = millis(p.RoundTrip.Recent.Median)
			}
		}
		n.Links[m.ID] = link
	}
	in.cfg.Describe(n)
	return n
}

// gather collects the reports of all members. If this node cannot reach a member but another member
// can, that member relays the query, so a partition is not mistaken for a dead node.
func (in *Inspector) gather() diagnosis.Cluster {
	c := diagnosis.Cluster{Time: time.Now(), Reporter: in.cfg.NodeID, Sharding: in.cfg.Sharding()}
	ctx, cancel := context.WithTimeout(context.Background(), in.queryTimeout())
	defer cancel()
	var st api.Status
	var wg sync.WaitGroup
	wg.Go(func() { st = in.status(ctx) })
	reports, errs := map[string]reportResponse{}, map[string]error{}
	replies, _ := api.AskAll(ctx, in.cfg.Queries, topicReport, reportRequest{}) // the request is always valid
	for _, r := range replies {
		if errs[r.Node] = r.Err; r.Value.Node != nil {
			reports[r.Node] = r.Value
		}
	}
	wg.Wait()
	c.ID, c.Version = st.ClusterID, st.ClusterVersion

	nodes := st.Nodes
	if c.SetHistory(&st); st.Role.HasLeft() {
		nodes = []api.MemberStatus{{Role: st.Role}}
		nodes[0].ID = st.NodeID
	}
	c.Members = make([]diagnosis.Member, len(nodes))
	hot := make([]topkeys.HotKeys, len(nodes))
	for i, m := range nodes {
		wg.Go(func() {
			r, direct := reports[m.ID]
			up := direct || m.Reachable
			if !up {
				r, up = in.relay(reports, m.ID)
			}
			if up && m.Role == api.Down {
				m.Role = configuredRole(&m, st.Leader.ID)
			}
			hot[i] = r.Hot
			c.Members[i] = diagnosis.Member{
				ID: m.ID, Role: string(m.Role), Voter: m.Voter, RESP: m.RESP, HTTP: m.HTTP, Raft: m.Raft, Lag: m.Lag, Up: up, Node: r.Node,
				Suspended: m.Suspended || r.Node != nil && r.Node.Suspended,
				Learner:   m.IsLearner(), RecoveryPoint: m.RecoveryPoint.Optional(),
			}
			if c.Members[i].ForkIndex = m.ForkIndex; r.Node != nil {
				c.Members[i].ForkIndex = r.Node.ForkIndex
			}
			if !up {
				c.Members[i].Error, c.Members[i].SilentFor, c.Members[i].Lag = explain(errs[m.ID]), m.Heard.Ago.Seconds(), 0
			} else if r.Node == nil && (!m.Reachable || errors.Is(errs[m.ID], context.DeadlineExceeded)) { // an older binary refuses the query
				c.Members[i].Error, c.Members[i].Lag = explain(errs[m.ID]), 0
			}
		})
	}
	wg.Wait()
	if all := topkeys.Merge(hot); len(all.Keys) > 0 {
		k := all.Keys[0]
		c.HotKey = &diagnosis.HotKey{Key: k.Name, Rate: k.Rate, Share: k.Rate / all.Total}
		if k.DB != 0 {
			c.HotKey.Key = fmt.Sprintf("%s in database %d", k.Name, k.DB)
		}
	}
	return c
}

// gatherGroups is like gather, and also asks the leader of each group.
func (in *Inspector) gatherGroups() diagnosis.Cluster {
	listed := make(chan []diagnosis.Group, 1)
	go func() { listed <- in.listGroups() }()
	home := make(chan diagnosis.ArchiveCheck, 1)
	go func() { home <- in.homeArchive() }()
	c := in.gather()
	c.HomeArchive, c.Groups = <-home, <-listed
	return c
}

// relay fetches the report of the member id through a member that reaches it. up reports whether
// there is such a member, or one that id keeps polling.
func (in *Inspector) relay(reports map[string]reportResponse, id string) (r reportResponse, up bool) {
	for via, report := range reports {
		if link, ok := report.Node.Links[id]; ok && link.Error == "" && via != in.cfg.NodeID {
			ctx, cancel := context.WithTimeout(context.Background(), in.queryTimeout())
			defer cancel()
			r, _ = topicReport.Call(ctx, api.Ask(in.cfg.Queries), via, reportRequest{Relay: id}) // the member is then up, without a report
			return r, true
		}
		up = up || report.Node.Links[id].Inbound
	}
	return r, up
}

// configuredRole returns the role of a running member that this node cannot ask.
func configuredRole(m *api.MemberStatus, leader string) api.Role {
	switch {
	case m.ID == leader:
		return api.Leader
	case m.Voter:
		return api.Follower
	}
	return api.Learner
}

// explain describes why a member did not answer.
func explain(err error) string {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case err == nil, errors.Is(err, context.DeadlineExceeded):
		return "timed out"
	}
	return err.Error()
}

func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
