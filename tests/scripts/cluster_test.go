//go:build integration

package scripts

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/internal/script"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// threeNodes is a cluster whose leader changes during a script. Its clients follow the leader.
type threeNodes struct {
	cluster *proc.Cluster
	leader  *proc.Node
	term    int64 // term of the known leader
	// faults maps step numbers to the transfer or kill that precedes them.
	faults map[int]fault
	step   int
	spread bool       // the script's clients are on different nodes
	down   *proc.Node // killed node awaiting restart
}

// startThreeNodes starts a cluster that allows DEBUG.
func startThreeNodes(t *testing.T, flags ...string) *proc.Cluster {
	return proc.StartCluster(t, 3, append(flags, "--enable-debug-command", "yes")...)
}

type fault int

const (
	transfer fault = iota
	kill
)

// clusterCorpus returns the scripts to run on a cluster: all in the nightly tier, and otherwise
// one tenth of them and those that are about several nodes. Each value of part selects another tenth.
func clusterCorpus(t *testing.T, part uint64) []*script.Script {
	return slices.DeleteFunc(corpus(t), func(s *script.Script) bool {
		return !s.Has("spread") && !s.Has("cluster") && (seedOf(s)+5*part)%tier.Size[uint64](10, 1) != 0
	})
}

func seedOf(s *script.Script) uint64 {
	h := fnv.New64a()
	h.Write([]byte(s.Path))
	return h.Sum64()
}

// plan schedules at most two faults for a script, seeded by the script's name for reproducibility.
func (c *threeNodes) plan(s *script.Script) {
	c.faults, c.step, c.spread = map[int]fault{}, 0, s.Has("spread")
	if s.Has("pinned") || s.Has("live") {
		return
	}
	r := rand.New(rand.NewPCG(seedOf(s), 1))
	steps := len(s.Steps())
	for range 2 {
		c.faults[r.IntN(steps)] = transfer
	}
	if r.IntN(10) == 0 { // kill -9 in some
		for at := range c.faults {
			c.faults[at] = kill
			break
		}
	}
}

func (c *threeNodes) open() (client, error) { return &follower{cluster: c}, nil }

// Dial connects a client to the leader. For @spread scripts, clients other than a go to the other
// nodes in turn.
func (c *threeNodes) Dial(name string) (*script.Conn, error) {
	node := c.leader
	if c.spread && name != "a" {
		others := slices.DeleteFunc(slices.Clone(c.cluster.Nodes), func(n *proc.Node) bool { return n == c.leader })
		node = others[int(name[0]-'b')%len(others)]
	}
	return script.Dial("tcp", node.RESP)
}

func (c *threeNodes) Orderly() bool { return false }

func (c *threeNodes) between(t *testing.T, _ *script.Step) {
	t.Helper()
	what, due := c.faults[c.step]
	if c.step++; !due {
		return
	}
	switch what {
	case transfer:
		old := c.leader
		old.MustDo("RAFT.TRANSFER")
		proc.Eventually(t, proc.Timeout, "another leader", func() error {
			if c.find(); c.leader == old {
				return errors.New("still " + old.ID)
			}
			return nil
		})
	case kill:
		c.down = c.leader
		c.down.Kill()
		c.find()
	}
}

// find records the current leader and term.
func (c *threeNodes) find() {
	c.leader = c.cluster.Leader()
	c.term = 0
	if s, err := c.leader.Status(); err == nil {
		c.term = s.Term
	}
}

// leaderChanged reports whether leadership changed unexpectedly, which can happen under load. MOVED
// or a closed connection without a new leader or term is a failure. Restarting the script also
// resets its faults.
func (c *threeNodes) leaderChanged(reply string) bool {
	if !strings.Contains(reply, "MOVED ") && reply != script.Closed {
		return false
	}
	leader, term := c.leader, c.term
	if c.find(); c.leader == leader && c.term == term {
		return false
	}
	c.restartKilled()
	c.step = 0
	return true
}

// restartKilled restarts the node that a script killed.
func (c *threeNodes) restartKilled() {
	if c.down == nil {
		return
	}
	c.down.Start()
	c.cluster.WaitCaughtUp(c.down)
	c.down = nil
	c.find()
}

// follower is a connection to the leader. After a leader change it reconnects and reselects its
// database.
type follower struct {
	cluster *threeNodes
	node    *proc.Node
	conn    *script.Conn
	db      int
}

func (f *follower) Close() {
	if f.conn != nil {
		f.conn.Close()
	}
}

func (f *follower) Do(proto int, args []string) (resp.Value, error) {
	if f.node != f.cluster.leader {
		if err := f.connect(); err != nil {
			return resp.Value{}, err
		}
	}
	v, err := f.conn.Do(proto, args)
	if strings.EqualFold(args[0], "SELECT") && v.Kind == resp.KindSimple && string(v.Str) == "OK" {
		f.db, _ = strconv.Atoi(args[1])
	}
	return v, err
}

func (f *follower) connect() (err error) {
	f.Close()
	if f.conn, err = script.Dial("tcp", f.cluster.leader.RESP); err != nil {
		return err
	}
	f.node = f.cluster.leader
	if f.db != 0 {
		v, err := f.conn.Do(2, []string{"SELECT", fmt.Sprint(f.db)})
		if err == nil {
			err = v.Err()
		}
		return err
	}
	return nil
}

func TestThreeNodes(t *testing.T) {
	t.Parallel()
	c := &threeNodes{cluster: startThreeNodes(t)}
	t.Run("unplanned leader change", func(t *testing.T) { checkUnplannedLeaderChange(t, c) })
	c.find()
	transfers, kills := 0, 0
	for _, s := range clusterCorpus(t, 0) {
		t.Run(s.Path, func(t *testing.T) {
			c.plan(s)
			run(t, c, s)
		})
		for at, what := range c.faults {
			switch {
			case at >= c.step: // not reached
			case what == kill:
				kills++
			default:
				transfers++
			}
		}
		c.restartKilled()
	}
	t.Logf("%d leadership transfers, %d leader kills", transfers, kills)
}

// surpriseTransfer is a three-node cluster that transfers leadership once without informing the
// runner.
type surpriseTransfer struct {
	*threeNodes
	at, steps int
}

func (h *surpriseTransfer) open() (client, error) {
	return &intruder{client: &follower{cluster: h.threeNodes}, h: h}, nil
}

// intruder is a client that triggers a leader change before its nth command.
type intruder struct {
	client
	h *surpriseTransfer
}

func (i *intruder) Do(proto int, args []string) (resp.Value, error) {
	if i.h.steps++; i.h.steps == i.h.at {
		i.h.leader.MustDo("RAFT.TRANSFER")
		i.h.cluster.Leader()
	}
	return i.client.Do(proto, args)
}

// checkUnplannedLeaderChange checks that a script restarts after an unplanned leader change at any
// point, including inside a transaction and before the first command.
func checkUnplannedLeaderChange(t *testing.T, c *threeNodes) {
	s, err := script.Parse("unasked.txt", "# What a transaction sees.\n\nINCR k\n(integer) 1\n\nMULTI\nOK\n\nINCR k\nQUEUED\n\nEXEC\n1) (integer) 2\n\nGET k\n\"2\"\n")
	if err != nil {
		t.Fatal(err)
	}
	for at := 1; at <= 6; at++ {
		t.Run(fmt.Sprint("command ", at), func(t *testing.T) {
			c.find()
			h := &surpriseTransfer{threeNodes: c, at: at}
			if run(t, h, s); h.steps <= len(s.Steps())+1 {
				t.Errorf("%d commands: script did not restart", h.steps)
			}
		})
	}
}
