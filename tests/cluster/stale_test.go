//go:build integration

package cluster

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// staleEnv sets the number of stale-read probe rounds.
const staleEnv = "RAFTKV_STALE_ROUNDS"

const (
	staleReaders = 16
	// staleLead is how long heartbeats go unanswered: enough for several to queue up, but less than
	// the 250 ms after which the leader steps down.
	staleLead = 150 * time.Millisecond
)

// A leader deposed while paused must not serve reads from local state. The followers are paused
// first, so that heartbeats queue up, and then the leader. The followers resume, answer the
// heartbeats, elect a new leader and acknowledge a write. Reads are then sent to the old leader,
// which resumes and finds both the reads and the stale heartbeat responses. A learner answers it throughout.
func TestNoStaleRead(t *testing.T) {
	t.Parallel()
	nodes := staleNodes(t, true)
	for _, n := range nodes {
		n.Flags = slices.Clone(proc.ShortTimeouts) // the probe tolerates further elections
		n.Env = []string{"GOMAXPROCS=16"}          // with one CPU, the leader always steps down before it reads
	}
	p := startStaleProbe(t, nodes)
	for i := range proc.EnvInt(t, staleEnv, 2) {
		p.pause(t, i)
	}
	p.wantNoneStale(t)
}

// staleSignals lists what could convince a partitioned leader that it still leads.
var staleSignals = []struct {
	name    string
	learner bool
}{{"late answers", false}, {"a learner", true}}

// A leader deposed before its lease expires must not serve reads either.
func TestNoStaleReadWhilePartitioned(t *testing.T) {
	t.Parallel()
	for _, tt := range staleSignals {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			partitionLeader(t, staleNodes(t, tt.learner)).wantNoneStale(t)
		})
	}
}

// staleNodes returns three unstarted voters, optionally followed by a learner.
func staleNodes(t *testing.T, learner bool) (nodes []*proc.Node) {
	t.Helper()
	for i := range 3 {
		nodes = append(nodes, proc.NewNode(t, fmt.Sprintf("node%d", i+1)))
	}
	if learner {
		nodes = append(nodes, proc.NewNode(t, "learner"))
	}
	return nodes
}

// staleProbe counts the replies of a deposed leader.
type staleProbe struct {
	c                     *proc.Cluster
	stale, refused, fresh int
}

func startStaleProbe(t *testing.T, nodes []*proc.Node) *staleProbe {
	t.Helper()
	c := proc.StartClusterOf(t, nodes[:3:3]...)
	for _, n := range nodes[3:] {
		n.Start().WaitReady(proc.Timeout)
		proc.Eventually(t, proc.Timeout, "the learner joins", func() error {
			_, err := c.Leader().Do("RAFT.JOIN", n.ID, n.Raft, "LEARNER")
			return err
		})
		n.WaitReady(proc.Timeout)
	}
	return &staleProbe{c: c}
}

// roles returns the leader and the other voters, once all are ready.
func (p *staleProbe) roles() (leader *proc.Node, others []*proc.Node) {
	leader = p.c.Leader()
	for _, n := range p.c.Nodes {
		if n.WaitReady(proc.Timeout); n != leader {
			others = append(others, n)
		}
	}
	return leader, others
}

// partitionLeader starts the nodes and partitions the leader while the responses to a write are in
// flight. The other voters immediately elect a new leader. A learner stays with the old leader;
// without a learner, the responses arrive after the reads.
func partitionLeader(t *testing.T, nodes []*proc.Node) *staleProbe {
	t.Helper()
	for _, n := range nodes {
		n.Flags = append(n.Flags, "--leader-wait", "500ms")
	}
	board := startSwitchboard(t, nodes)
	p := startStaleProbe(t, nodes)
	old, others := p.roles()
	retry(t, old, "SET", "k", "old")
	writer, readers := dialMany(t, old, 1), dialMany(t, old, staleReaders)
	defer writer[0].Close()
	inside := map[string]bool{old.ID: true}
	for _, learner := range nodes[3:] {
		inside[learner.ID] = true
	}
	release := board.holdResponses(func(from, to string) bool { return from == old.ID && !inside[to] })
	defer release()
	send(t, writer, "SET other 1")
	time.Sleep(staleLead)
	board.partition(inside)
	overwrite(t, others, "new")
	send(t, readers, "GET k")
	if len(nodes) == 3 {
		time.Sleep(staleLead)
		release()
	}
	p.count(t, readers, "old", "new")
	return p
}

// pause is one round of TestNoStaleRead.
func (p *staleProbe) pause(t *testing.T, i int) {
	t.Helper()
	before, after := fmt.Sprint("old", i), fmt.Sprint("new", i)
	var old *proc.Node
	var others []*proc.Node
	proc.Eventually(t, proc.Timeout, "the leader acknowledges", func() error { // leadership may move
		old, others = p.roles()
		_, err := old.Do("SET", "k", before)
		return err
	})
	readers := dialMany(t, old, staleReaders)
	for _, n := range others {
		n.Signal(syscall.SIGSTOP)
	}
	time.Sleep(staleLead)
	old.Signal(syscall.SIGSTOP)
	for _, n := range others {
		n.Signal(syscall.SIGCONT)
	}
	overwrite(t, others, after)
	send(t, readers, "GET k")
	old.Signal(syscall.SIGCONT)
	p.count(t, readers, before, after)
}

// overwrite sets k on whichever of nodes becomes leader.
func overwrite(t *testing.T, nodes []*proc.Node, value string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "a new leader acknowledges", func() (err error) {
		for _, n := range nodes {
			if _, err = n.Do("SET", "k", value); err == nil {
				return nil
			}
		}
		return err
	})
}

// dialMany opens connections and reads twice on each. A node confirms new logins with a ReadIndex
// round in the background. If that round were still in flight when the test delays the voters, it
// would consume the late responses that are meant for the probe's reads. The first pass ensures that
// the node has accepted every connection, and the second lets their confirmation finish.
func dialMany(t *testing.T, n *proc.Node, count int) (conns []*respclient.Conn) {
	t.Helper()
	for range count {
		conns = append(conns, respclient.Open(t, n.RESP, proc.Timeout))
	}
	for range 2 {
		for _, conn := range conns {
			proc.Must(t, conn.Send("GET k\r\n"))
			_, err := conn.Receive() // may be an error reply, because leadership may move
			proc.Must(t, err)
		}
	}
	return conns
}

func send(t *testing.T, conns []*respclient.Conn, command string) {
	t.Helper()
	for _, conn := range conns {
		proc.Must(t, conn.Send(command+"\r\n"))
	}
}

// count reads one reply from each connection, an error or a bulk string, and closes it.
func (p *staleProbe) count(t *testing.T, conns []*respclient.Conn, before, after string) {
	t.Helper()
	for _, conn := range conns {
		defer conn.Close()
		reply, err := conn.Receive()
		proc.Must(t, err)
		if reply.Err() != nil {
			p.refused++
			continue
		}
		switch reply.Text() {
		case before:
			p.stale++
		case after:
			p.fresh++
		default:
			t.Errorf("a read was answered with %s", resp.FormatCLI(reply))
		}
	}
}

func (p *staleProbe) wantNoneStale(t *testing.T) {
	t.Helper()
	t.Logf("%d reads: %d stale, %d redirected or refused, %d of the new value", p.stale+p.refused+p.fresh, p.stale, p.refused, p.fresh)
	if p.stale > 0 {
		t.Errorf("%d stale reads", p.stale)
	}
	if p.refused+p.fresh == 0 {
		t.Error("no read was answered: the probe proves nothing")
	}
}
