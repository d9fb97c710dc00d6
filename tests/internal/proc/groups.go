package proc

import (
	"fmt"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
)

// Sharded is a cluster of several groups, which are named home, g2, g3 and so on.
type Sharded struct {
	Home   *Cluster
	Groups map[string]*Cluster // including home, and groups that were removed

	tb    testing.TB
	flags []string
}

// StartSharded starts count groups of size nodes each, and waits until their slots are balanced.
func StartSharded(tb testing.TB, count, size int, flags ...string) *Sharded {
	tb.Helper()
	s := ShardedOf(tb, StartCluster(tb, size, flags...), flags...)
	for i := 2; i <= count; i++ {
		s.Add(fmt.Sprint("g", i), size)
	}
	s.WaitBalanced()
	return s
}

// ShardedOf prepares a running cluster for more groups, whose nodes get the given flags.
func ShardedOf(tb testing.TB, home *Cluster, flags ...string) *Sharded {
	tb.Helper()
	s := &Sharded{Home: home, Groups: map[string]*Cluster{"home": home}, tb: tb, flags: flags}
	s.Admin("CONFIG", "SET", "cross-slot", "refuse")
	return s
}

// StartGroup starts a group that waits to be added. Its nodes are named node1 to nodeN.
func (s *Sharded) StartGroup(name string, size int) *Cluster {
	s.tb.Helper()
	var nodes []*Node
	for i := range size {
		n := NewNode(s.tb, fmt.Sprint("node", i+1), append(slices.Clip(s.flags), "--group", name)...)
		n.TLS, n.Password = s.Home.Nodes[0].TLS, s.Home.Nodes[0].Password
		nodes = append(nodes, n)
	}
	s.Groups[name] = StartClusterOf(s.tb, nodes...)
	return s.Groups[name]
}

// Add starts a group and adds it, without waiting for its slots.
func (s *Sharded) Add(name string, size int) *Cluster {
	s.tb.Helper()
	c := s.StartGroup(name, size)
	s.Admin("RAFT.GROUP", "ADD", name, c.Nodes[0].Raft)
	return c
}

// Move pins slots to a group, and waits until all moves are done.
func (s *Sharded) Move(first, last int, name string) {
	s.tb.Helper()
	s.Admin("RAFT.GROUP", "MOVE", first, last, name)
	s.WaitBalanced()
}

// Admin repeats an idempotent command at the home group's leader until it succeeds.
func (s *Sharded) Admin(args ...any) {
	s.tb.Helper()
	Eventually(s.tb, Timeout, fmt.Sprintf("command %v", args), func() error {
		_, err := s.Home.Leader().Do(args...)
		return err
	})
}

// Client returns a go-redis cluster client with default options, seeded with the home group.
func (s *Sharded) Client() *redis.ClusterClient { return s.Home.Client() }

// WaitBalanced waits until every slot is where the plan wants it, and drained groups are removed.
func (s *Sharded) WaitBalanced() (groups []Group) {
	s.tb.Helper()
	Eventually(s.tb, 2*Timeout, "balanced slots", func() (err error) {
		if groups, err = s.Home.Leader().Groups(); err != nil {
			return err
		}
		return Balanced(groups)
	})
	return groups
}

// Group is an element of the reply to RAFT.GROUP LIST.
type Group struct {
	Name, Status, Problem, Leader, Ranges string
	Draining, Moving                      bool
	Slots, Planned, Leaving, Keys, Bytes  int64
	Moves, MovedBytes, MaxPauseMicros     int64
}

// Groups runs RAFT.GROUP LIST.
func (n *Node) Groups() ([]Group, error) {
	reply, err := n.Do("RAFT.GROUP", "LIST")
	if err != nil {
		return nil, err
	}
	return ParseGroups(reply)
}

// ParseGroups parses the reply to RAFT.GROUP LIST.
func ParseGroups(reply any) (groups []Group, err error) {
	items, ok := reply.([]any)
	if !ok {
		return nil, fmt.Errorf("got %T, want an array of groups", reply)
	}
	for _, item := range items {
		f, err := fields(item)
		if err != nil {
			return nil, err
		}
		groups = append(groups, Group{
			Name: text(f["name"]), Status: text(f["status"]), Problem: text(f["problem"]), Leader: text(f["leader"]), Ranges: text(f["ranges"]),
			Draining: f["draining"] == "yes", Moving: f["move"] != nil,
			Slots: number(f["slots"]), Planned: number(f["planned_slots"]), Leaving: number(f["leaving_slots"]), Keys: number(f["keys"]), Bytes: number(f["bytes"]),
			Moves: number(f["moves"]), MovedBytes: number(f["moved_bytes"]), MaxPauseMicros: number(f["max_pause_us"]),
		})
	}
	return groups, nil
}

// Balanced returns an error that describes the first group with work left.
func Balanced(groups []Group) error {
	for _, g := range groups {
		if g.Status != "active" || g.Moving || g.Leaving > 0 || g.Slots != g.Planned || g.Draining && g.Name != "home" {
			return fmt.Errorf("%+v", g)
		}
	}
	return nil
}
