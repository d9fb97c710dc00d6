//go:build integration

package histories

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// secondSlot is the slot of the second group's key.
const secondSlot = 15495

// group is one Raft group, with nodes in two regions.
type group struct {
	d     *drill
	index int
	name  string
	key   string // in one of its slots

	east, west []*proc.Node // by their flags, east's nodes are voters and west's learners
	nodes      []*proc.Node // east, then west

	histories []string // the IDs of all its histories

	cluster string // the ID of the current history
	// voters and learners are its running members as of the last call to settle.
	voters, learners []*proc.Node
}

// newGroup creates the nodes. With joinWest, the --join list that they share also has the learners.
func newGroup(d *drill, index int, name string, voters, learners int, joinWest bool) *group {
	g := &group{d: d, index: index, name: name, key: []string{"b", "a"}[index]}
	for i := range voters + learners {
		id := fmt.Sprint(name, "-e", i+1)
		if i >= voters {
			id = fmt.Sprint(name, "-w", i+1-voters)
		}
		g.nodes = append(g.nodes, proc.NewNode(d.t, id, "--leader-wait", "1s"))
	}
	g.east, g.west = g.nodes[:voters:voters], g.nodes[voters:]
	seeds := g.east
	if joinWest && voters > 1 {
		seeds = g.nodes
	}
	var join []string
	for _, n := range seeds {
		join = append(join, n.Raft)
	}
	if voters > 1 {
		join = append(join, fmt.Sprint("expect=", voters))
	}
	for i, n := range g.nodes {
		n.Env = []string{"GOMAXPROCS=1"} // it saves CPU time
		if i > 0 || voters > 1 {         // a sole voter bootstraps by itself
			n.Flags = append(n.Flags, "--join", strings.Join(join, ","))
		}
		if d.archive != "" {
			n.Flags = append(n.Flags, "--backup-to", d.archive)
		}
		if i >= voters {
			n.Flags = append(n.Flags, "--learner")
		}
		if index > 0 {
			n.Flags = append(n.Flags, "--group", name)
		}
	}
	d.logf("group %s: %s; --join has %s", name, ids(g.nodes), ids(seeds))
	return g
}

// start starts or resumes nodes.
func (g *group) start(nodes ...*proc.Node) {
	for _, n := range nodes {
		if n.Paused() {
			n.Signal(syscall.SIGCONT)
		} else if !n.Running() {
			n.Start()
		}
	}
}

func kill(nodes ...*proc.Node) {
	for _, n := range nodes {
		n.Kill()
	}
}

func (g *group) wipe(nodes ...*proc.Node) {
	for _, n := range nodes {
		n.Kill()
		proc.Must(g.d.t, os.RemoveAll(n.Dir))
	}
}

func isDown(n *proc.Node) bool { return !n.Running() || n.Paused() }

func (g *group) up() []*proc.Node { return slices.DeleteFunc(slices.Clone(g.nodes), isDown) }

func (g *group) members() []*proc.Node { return slices.Concat(g.voters, g.learners) }

// adopt makes the new cluster of n the current one.
func (g *group) adopt(n *proc.Node) {
	g.d.await(n.ID+" is in a new cluster", func() error {
		s, err := n.Status()
		if err != nil || s.ClusterID == "" || s.ClusterID == g.cluster || s.LeaderID == "" {
			return fmt.Errorf("got %+v, %v", s, err)
		}
		g.cluster, g.histories = s.ClusterID, append(g.histories, s.ClusterID)
		return nil
	})
}

// leader returns the leader of the current cluster.
func (g *group) leader() (*proc.Node, *proc.Status, error) {
	for _, n := range g.up() {
		if s, err := n.Status(); err == nil && s.ClusterID == g.cluster && s.Role == "leader" {
			return n, s, nil
		}
	}
	return nil, nil, fmt.Errorf("group %s has no leader", g.name)
}

// do repeats an idempotent command until the leader acknowledges it.
func (g *group) do(args ...any) {
	g.d.t.Helper()
	g.d.await(fmt.Sprintf("command %v", args), func() error {
		leader, _, err := g.leader()
		if err == nil {
			_, err = leader.Do(args...)
		}
		return err
	})
}

// probe is a write that changes nothing.
func (g *group) probe() []any { return []any{"DEL", "{" + g.key + "}unused"} }

// settle waits until each running node is a member of the current cluster or cannot become part of another that
// serves. It then checks that only members acknowledge a write.
func (g *group) settle() {
	g.d.t.Helper()
	g.d.await("one cluster in group "+g.name, g.survey)
	for _, n := range without(g.up(), g.members()) {
		if _, err := n.Do(g.probe()...); err == nil {
			g.d.t.Fatalf("%s is not a member of cluster %s, but has acknowledged a write", n.ID, g.cluster)
		}
	}
}

// survey sets g.voters and g.learners, or returns why the nodes have yet to settle.
func (g *group) survey() error {
	leader, current, err := g.leader()
	if err != nil {
		return err
	}
	g.voters, g.learners = nil, nil
	others := make(map[*proc.Node]*proc.Status)
	for _, n := range g.up() {
		s, err := n.Status()
		if err != nil {
			return fmt.Errorf("%s: %w", n.ID, err)
		}
		switch m, listed := current.Member(n.ID); {
		case !listed && s.ClusterID == g.cluster:
			return fmt.Errorf("%s has yet to be added", n.ID)
		case !listed:
			others[n] = s
		case s.ClusterID != g.cluster || m.MatchIndex < 0:
			return fmt.Errorf("the member %s is %s in cluster %q", n.ID, s.Role, s.ClusterID)
		case m.Votes():
			g.voters = append(g.voters, n)
		case isPermanentLearner(leader, n.ID):
			g.learners = append(g.learners, n)
		default:
			return fmt.Errorf("%s has yet to vote", n.ID)
		}
	}
	var errs []error
	for n := range others {
		errs = append(errs, g.checkOutsider(n, others))
	}
	return errors.Join(errs...)
}

// isPermanentLearner reports whether the leader will leave a member without a vote.
func isPermanentLearner(leader *proc.Node, id string) bool {
	type member struct {
		ID      string
		Learner bool
	}
	var state struct{ Members []member }
	reply, _ := leader.Do("RAFT.PROMOTE", "STATE") // false until the leader answers
	text, _ := reply.(string)
	return json.Unmarshal([]byte(text), &state) == nil && slices.Contains(state.Members, member{id, true})
}

// checkOutsider returns an error if a node outside the current cluster may yet join it, or serve without it.
func (g *group) checkOutsider(n *proc.Node, outsiders map[*proc.Node]*proc.Status) error {
	s := outsiders[n]
	voters, running := 0, 0
	for _, other := range g.nodes {
		if m, listed := s.Member(other.ID); listed && m.Voter == "yes" {
			voters++
			if o := outsiders[other]; o != nil && o.ClusterID == s.ClusterID && o.Role != "retired" {
				running++
			}
		}
	}
	switch {
	case s.Role == "retired" && !slices.Contains(g.histories, s.ClusterID):
		// Until the archive has this record, a restore cannot tell that cluster from an unrelated one.
		prefix := filepath.Join(g.d.archive, "archive", s.ClusterID)
		if _, err := os.Stat(prefix + ".head"); err == nil {
			_, err = os.Stat(prefix + ".retired")
			return err
		}
	case s.Role == "retired":
	case s.ClusterID == "":
		return fmt.Errorf("%s is empty, and has yet to join", n.ID)
	case !slices.Contains(g.histories, s.ClusterID):
		return fmt.Errorf("%s is %s in a second cluster, %s, which empty nodes have formed", n.ID, s.Role, s.ClusterID)
	case s.LeaderID != "" || 2*running > voters:
		return fmt.Errorf("%s is %s in a second cluster, %s, which has a quorum", n.ID, s.Role, s.ClusterID)
	}
	return nil
}

func without(nodes, omit []*proc.Node) []*proc.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *proc.Node) bool { return slices.Contains(omit, n) })
}

func ids(nodes []*proc.Node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.ID)
	}
	return strings.Join(all, " ")
}

func addrs(nodes []*proc.Node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.RESP)
	}
	return all
}
