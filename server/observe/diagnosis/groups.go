package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
)

// Unreachable is the status of a group whose leader does not answer.
const Unreachable shard.Status = "unreachable"

// Sharding describes a cluster of several groups. It is zero in a cluster of one group.
type Sharding struct {
	// Group and GroupStatus describe the reporter's own group.
	Group       string       `json:"group,omitempty"`
	GroupStatus shard.Status `json:"group_status,omitempty"`
	// Groups is sorted by name. It is empty if the other groups were not asked.
	Groups      []Group `json:"groups,omitempty"`
	MovesPaused bool    `json:"moves_paused,omitempty"`
}

// A Group is one Raft group. If it is unreachable, its nodes and slots are the last known values, and its
// size is unknown.
type Group struct {
	Name     string       `json:"name"`
	Status   shard.Status `json:"status"`
	Draining bool         `json:"draining"`
	DiskFull bool         `json:"disk_full,omitempty"` // its leader answers writes with MISCONF
	// Problem is why the group is unreachable, or why its slots do not move.
	Problem string      `json:"problem,omitempty"`
	Leader  string      `json:"leader"`
	Nodes   []GroupNode `json:"nodes"`
	Ranges  [][2]int    `json:"ranges"` // the first and last slot of each
	Slots   int         `json:"slots"`
	Planned int         `json:"planned_slots"`
	Leaving int         `json:"leaving_slots"`
	Keys    int64       `json:"keys"`
	Bytes   int64       `json:"bytes"`
	Version uint64      `json:"cluster_version,omitempty"`
	Move    *Move       `json:"move,omitempty"`
	Losses  []string    `json:"losses,omitempty"` // see api.GroupStatus
	// Moved names the slots that the latest change has taken from the group so far, and their owners.
	Moved string `json:"moved,omitempty"`
	Held  bool   `json:"held,omitempty"` // its moves wait for clients that scan the groups
	// Canceled is set for the home group if a cancellation has left the slots uneven.
	Canceled bool `json:"canceled,omitempty"`
	// Health is set for the other active groups.
	Health GroupHealth `json:"-"`
}

// A GroupNode is a member of a group, as the group's leader sees it.
type GroupNode struct {
	ID   string `json:"id"`
	RESP string `json:"resp"`
	HTTP string `json:"http"`
	Raft string `json:"raft"`
	Up   bool   `json:"up"`
}

// A Move is a range of slots on its way to another group.
type Move struct {
	Range  [2]int      `json:"range"`
	Target string      `json:"target"`
	Phase  shard.Phase `json:"phase"`
	Sent   int64       `json:"sent_bytes"`
	Bytes  int64       `json:"bytes"` // an estimate, which Sent may exceed
}

// NewGroup converts a group's status.
func NewGroup(s *api.GroupStatus) Group {
	g := Group{
		Name: s.Name, Status: s.Status, Draining: s.Draining, Problem: s.Blocked, Losses: s.Losses, Leader: s.Leader, Nodes: []GroupNode{},
		Ranges: [][2]int{}, Planned: s.Planned, Leaving: s.Leaving, Keys: s.Keys, Bytes: s.Bytes, Version: s.Version, DiskFull: s.DiskFull,
		Moved: s.DescribeMoved(), Held: s.Held, Canceled: s.Canceled,
	}
	if s.Unreachable != "" {
		g.Status, g.Problem = Unreachable, s.Unreachable
	}
	for _, n := range s.Nodes {
		g.Nodes = append(g.Nodes, GroupNode{ID: n.ID, RESP: n.RESP, HTTP: n.HTTP, Raft: n.Raft, Up: !n.Down})
	}
	for _, r := range s.Slots {
		g.Ranges, g.Slots = append(g.Ranges, [2]int{r.First, r.Last}), g.Slots+r.Len()
	}
	if m := s.Move; m != nil {
		g.Move = &Move{Range: [2]int{m.Slots.First, m.Slots.Last}, Target: m.Target, Phase: m.Phase, Sent: m.Sent, Bytes: m.Bytes}
	}
	return g
}

// Down returns the IDs of the group's nodes that are down.
func (g *Group) Down() (ids []string) {
	for _, n := range g.Nodes {
		if !n.Up {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// FindGroup returns the group with the given name, or nil.
func (s *Sharding) FindGroup(name string) *Group {
	if i := slices.IndexFunc(s.Groups, func(g Group) bool { return g.Name == name }); i >= 0 {
		return &s.Groups[i]
	}
	return nil
}

// SlotsToMove returns the number of slots that are not where the plan assigns them.
func (s *Sharding) SlotsToMove() (n int) {
	for _, g := range s.Groups {
		n += g.Leaving
	}
	return n
}

// Balanced reports whether every group owns exactly the slots that the plan assigns to it.
func (s *Sharding) Balanced() bool {
	return !slices.ContainsFunc(s.Groups, func(g Group) bool { return g.Leaving > 0 || g.Slots != g.Planned || g.Move != nil })
}

const cancelAdvice = " To cancel the change, run raftkv group cancel; finished moves stay."

// checkGroups reports the problems of a sharded cluster.
func (r *Report) checkGroups() {
	own := Group{Name: r.Group, Status: r.GroupStatus}
	for _, m := range r.Members {
		own.Nodes = append(own.Nodes, GroupNode{Raft: m.Raft, Up: m.Up})
	}
	r.checkGroupStatus(&own)
	for i := range r.Groups {
		g := &r.Groups[i]
		if g.Name != r.Group { // the members' own reports say more
			r.checkGroupStatus(g)
			r.checkGroupNodes(g)
		}
		if g.Health.OOM {
			r.add(Finding{
				Code: MemoryFull, Severity: Warning, Group: g.Name,
				Cause: fmt.Sprintf("Group %s is out of memory: writes are rejected with OOM.", g.Name),
				Next:  "Run raftkv status against one of its nodes, which names the limit. Raise it, delete keys, or move slots to another group.",
			})
		}
		if g.Status == shard.Active && g.Problem != "" && !r.MovesPaused {
			r.add(Finding{
				Code: MovesBlocked, Severity: Warning, Group: g.Name,
				Cause: fmt.Sprintf("Group %s cannot move its slots: %s.", g.Name, g.Problem),
				Next:  "Remove the cause. The move is retried automatically, and raftkv group list shows its progress." + cancelAdvice,
			})
		} else if g.Held && !r.MovesPaused {
			r.add(Finding{
				Code: MovesBlocked, Severity: Notice, Group: g.Name,
				Cause: fmt.Sprintf("Group %s delays its moves, because clients are running SCAN, KEYS, DBSIZE or a flush.", g.Name),
				Next:  "Nothing: moves wait for at most a minute at a time. CLUSTERSCAN does not delay them.",
			})
		}
	}
	if r.MovesPaused && r.SlotsToMove() > 0 {
		r.add(Finding{
			Code: MovesBlocked, Severity: Notice,
			Cause: "Slots are waiting to move, because move-rate is 0.", Next: "To resume, run CONFIG SET move-rate 32mb." + cancelAdvice,
		})
	}
}

// checkGroupStatus reports a group that is running, but serves no keys.
func (r *Report) checkGroupStatus(g *Group) {
	addr := "RAFT-ADDR"
	if i := slices.IndexFunc(g.Nodes, func(n GroupNode) bool { return n.Up }); i >= 0 {
		addr = g.Nodes[i].Raft
	}
	admit := fmt.Sprintf("Run raftkv group add %s %s against a node of the home group.", g.Name, addr)
	add := func(severity Severity, cause, next string) {
		r.add(Finding{Code: GroupInactive, Severity: severity, Group: g.Name, Cause: "Group " + g.Name + cause, Next: next})
	}
	switch g.Status {
	case shard.Waiting:
		add(Warning, " is waiting to be added, and serves no keys.", admit+" If the group is refused, the reply gives the reason.")
	case shard.Recovered:
		if len(g.Losses) > 0 {
			admit = "Wait until it has the other groups' copies of its slots; its leader logs any obstacle."
		}
		add(Critical, " was recovered or replaced, and serves no keys until it has learned which slots it owns.", admit+" All other groups must be running.")
	case api.GroupOutdated:
		add(Critical, " runs on an old copy of its data, and does not serve slots that it has taken since.",
			"Stop its nodes, run raftkv recover on one, start it, and add the group again. It then takes the copies that other groups have kept.")
	case shard.Retired:
		add(Warning, " was removed or replaced, and serves no keys.", "Stop its nodes. To add it again, empty their data directories first.")
	}
}

// checkGroupNodes reports the failed nodes of another group. The findings list no Nodes, because an ID is
// unique only within its group.
func (r *Report) checkGroupNodes(g *Group) {
	f := Finding{Severity: Warning, Group: g.Name}
	var addrs []string
	for _, n := range g.Nodes {
		addrs = append(addrs, n.RESP)
	}
	f.Next = "Run raftkv status against one of its nodes"
	if len(addrs) > 0 {
		f.Next += ", which are " + list(addrs)
	}
	if ids := g.Health.Diverged; len(ids) > 0 {
		r.add(Finding{Code: Diverged, Severity: Warning, Group: g.Name, Cause: fmt.Sprintf("In group %s, %s diverged from the other members.", g.Name, list(ids)), Next: f.Next + "."})
	}
	switch down := slices.DeleteFunc(g.Down(), func(id string) bool { return slices.Contains(g.Health.Diverged, id) }); {
	case g.Status == Unreachable:
		if g.Slots > 0 {
			f.Severity = Critical
		}
		f.Code, f.Cause = GroupUnreachable, fmt.Sprintf("Group %s, with %d of the slots, does not answer %s (%s).", g.Name, g.Slots, r.Reporter, g.Problem)
		f.Next += ". If they are down, start them. If they are healthy, check the network between the groups' Raft ports."
		if g.Slots == 0 && !g.Draining && g.Name != shard.Home {
			f.Next += " If they are gone, run raftkv group remove " + g.Name + "."
		}
		if g.Leaving > 0 || g.Slots != g.Planned {
			f.Cause, f.Next = f.Cause+" A change to the groups is waiting for it.", f.Next+cancelAdvice
		}
	case g.DiskFull:
		if g.Slots > 0 {
			f.Severity = Critical
		}
		f.Code, f.Cause, f.Next = DiskFull, fmt.Sprintf("No quorum of group %s has disk space, so writes that add data fail.", g.Name), f.Next+"."
	case len(down) > 0:
		f.Code, f.Cause, f.Next = NodeDown, fmt.Sprintf("The leader of group %s cannot reach %s.", g.Name, list(down)), f.Next+"."
	default:
		return
	}
	r.add(f)
}

// subject names what the summary is about. Fault tolerance is known only for the reporter's group.
func (r *Report) subject() string {
	if r.Group == "" {
		return "the cluster"
	}
	var failed []string
	for _, f := range r.Findings {
		if name := cmp.Or(f.Group, r.Group); f.Severity == Critical && !slices.Contains(failed, name) {
			failed = append(failed, name)
		}
	}
	switch len(failed) {
	case 0:
		return "group " + r.Group
	case 1:
		return "group " + failed[0]
	}
	return "groups " + list(failed)
}
