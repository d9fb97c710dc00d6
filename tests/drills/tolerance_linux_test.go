//go:build integration

package drills

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

type report = diagnosis.Report

// A row is a cluster whose last voters have one fault each. Its first voter leads.
type row struct {
	voters      int
	faults      []fault
	spareLeader bool // kill only followers
}

func (r row) String() string {
	name := fmt.Sprint(r.voters)
	for _, f := range r.faults {
		name += "," + f.name
	}
	if r.spareLeader {
		name += ",leader-spared"
	}
	return name
}

// minTolerated is the least that the verdict must claim, so that it cannot pass by claiming nothing.
func (r row) minTolerated() int {
	n := (r.voters - 1) / 2
	for _, f := range r.faults {
		n -= f.cost
	}
	return max(n, 0)
}

var shortRows = []row{
	{voters: 3, faults: []fault{fullDisk, fullDisk, fullDisk}},
	{voters: 3, faults: []fault{fullDisk, fullDisk}},
	{voters: 3, faults: []fault{cutToFollower}},
	{voters: 5, faults: []fault{slowDisk, fullDisk}},
}

func allRows() (rows []row) {
	add := func(voters int, faults ...fault) {
		r := row{voters: voters, faults: faults}
		if rows = append(rows, r); r.minTolerated() > 0 {
			rows = append(rows, row{voters, faults, true})
		}
	}
	for voters := 1; voters <= 5; voters++ {
		add(voters)
	}
	for _, f := range slices.Concat(pairedFaults, unpairedFaults) {
		add(3, f)
		add(5, f)
	}
	for i, f := range pairedFaults {
		for _, g := range pairedFaults[i:] {
			add(5, f, g)
		}
	}
	for _, f := range []fault{hungDisk, fullDisk, cutFromLeader, dead} {
		add(3, fullDisk, f)
	}
	add(3, fullDisk, fullDisk, fullDisk)
	return rows
}

// "Tolerates N failures" must mean that writes continue after the worst N voters have failed.
func TestToleratedFailures(t *testing.T) {
	t.Parallel()
	for _, r := range tier.Size(shortRows, allRows()) {
		t.Run(r.String(), func(t *testing.T) {
			t.Parallel()
			startScene(t, r).prove(r.minTolerated(), r.spareLeader)
		})
	}
}

// A scene is a drill whose verdict is put to the test. Its observer leads.
type scene struct {
	*drill.Drill
	t       *testing.T
	network *drill.Network // nil if the nodes connect directly
	cuts    []*proc.Node   // the nodes that some other node cannot reach
	faulty  map[*proc.Node]diagnosis.Code
}

func startScene(t *testing.T, r row) *scene {
	s := &scene{t: t, faulty: map[*proc.Node]diagnosis.Code{}}
	var nodes []*proc.Node
	for i := range r.voters {
		n := proc.NewNode(t, fmt.Sprint("node", i+1))
		n.Binary, nodes = proc.BuildFaults(t), append(nodes, n)
		proc.SmallDisk(t, n, volume)
	}
	afflicted := nodes[r.voters-len(r.faults):]
	for i, f := range r.faults {
		if s.faulty[afflicted[i]] = f.code; f.prepare != nil {
			f.prepare(afflicted[i])
		}
	}
	s.network = drill.NewNetwork(t, nodes)
	s.Drill = drill.Start(t, "", nodes)
	if s.Observer != nodes[0] {
		s.Observer.MustDo("RAFT.TRANSFER", nodes[0].ID)
		s.Observer = nodes[0].WaitReady(proc.Timeout)
	}
	for i, f := range r.faults {
		if f.inject != nil {
			f.inject(s, afflicted[i])
		}
	}
	return s
}

func (s *scene) cut(from, to *proc.Node) {
	s.network.Drop(from, to)
	s.cuts = append(s.cuts, to)
}

// prove reads the verdict, kills as many voters as it allows, and writes.
func (s *scene) prove(minTolerated int, spareLeader bool) {
	r := awaitReport(s.t, s.Observer, "a verdict on all faults", func(r *report) bool {
		if s.namesFaults(r) && r.Tolerates >= minTolerated {
			return true
		}
		_ = write(s.Observer, 1, 100*time.Millisecond) // an idle disk shows no fault
		return false
	})
	if r.Tolerates == 0 {
		r = awaitReport(s.t, s.Observer, "a verdict that matches the outcome of writes", func(r *report) bool {
			return (r.Verdict == diagnosis.Unavailable || r.RejectsWrites) == (s.writeAnywhere() != nil)
		})
		s.t.Log(r.Summary())
		return
	}
	s.t.Log(r.Summary())
	victims := s.worstVoters(spareLeader)[:r.Tolerates]
	if !spareLeader && s.network != nil {
		s.favorFaultyLogs()
	}
	for _, n := range victims {
		n.Kill()
	}
	proc.Eventually(s.t, proc.Timeout, "writes after the tolerated failures", s.writeAnywhere)
}

func (s *scene) namesFaults(r *report) bool {
	has := func(code diagnosis.Code, n *proc.Node) bool {
		return slices.ContainsFunc(r.Findings, func(f diagnosis.Finding) bool {
			return f.Code == code && (n == nil || f.Severity != diagnosis.Notice && (f.Nodes == nil || slices.Contains(f.Nodes, n.ID)))
		})
	}
	for n, code := range s.faulty {
		if !has(code, n) {
			return false
		}
	}
	return s.Code == "" || has(diagnosis.Code(s.Code), nil)
}

// worstVoters sorts the voters by how much their loss hurts: the leader, the other healthy voters,
// those that a faulty voter cannot reach anyway, and the faulty voters.
func (s *scene) worstVoters(spareLeader bool) []*proc.Node {
	rank := func(n *proc.Node) int {
		switch {
		case n == s.Observer && spareLeader:
			return 4
		case n == s.Observer:
			return 0
		case s.faulty[n] != "" || slices.Contains(s.Culprits, n.ID):
			return 3
		case slices.Contains(s.cuts, n):
			return 2
		}
		return 1
	}
	return slices.SortedStableFunc(slices.Values(s.Nodes), func(a, b *proc.Node) int { return rank(a) - rank(b) })
}

// favorFaultyLogs lets the leader's last entry reach only the faulty voters, which then vote for no
// healthy candidate. A leader that dies under load can leave that state.
func (s *scene) favorFaultyLogs() {
	for _, n := range s.Others(s.Observer) {
		if s.faulty[n] == "" {
			s.network.Drop(s.Observer, n)
		}
	}
	_ = write(s.Observer, 1, 500*time.Millisecond) // it may lack a quorum
}

// writeAnywhere returns nil if some node accepts more data than a full disk has preallocated.
func (s *scene) writeAnywhere() (all error) {
	for _, n := range s.Nodes {
		if !n.Running() || s.faulty[n] == diagnosis.NodeDown {
			continue
		}
		err := write(n, 1, 2*time.Second)
		for i := 0; i < 12 && err == nil; i++ {
			err = write(n, 256<<10, 5*time.Second)
		}
		if err == nil {
			return nil
		}
		all = errors.Join(all, fmt.Errorf("%s: %w", n.ID, err))
	}
	return all
}

// write sets a key of slot 3300 on a new connection.
func write(n *proc.Node, size int, timeout time.Duration) error {
	client := redis.NewClient(&redis.Options{Addr: n.RESP, MaxRetries: -1, DisableIdentity: true, ReadTimeout: timeout, TLSConfig: n.TLS})
	defer client.Close()
	return client.Set(context.Background(), "b", strings.Repeat("x", size), 0).Err()
}

// awaitReport returns the first diagnosis by n that accept approves.
func awaitReport(t *testing.T, n *proc.Node, what string, accept func(*report) bool) (r *report) {
	t.Helper()
	pace := time.Tick(250 * time.Millisecond) // a node reuses its diagnosis for that long
	proc.Eventually(t, proc.Timeout, what, func() error {
		<-pace
		reply, err := n.Do("RAFT.DOCTOR", "JSON")
		if err != nil {
			return err
		}
		r = new(report)
		if proc.Must(t, json.Unmarshal(fmt.Append(nil, reply), r)); !accept(r) {
			return errors.New(r.String())
		}
		return nil
	})
	return r
}
