package proc

import (
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"
)

// RunScenarios runs scenarios in order as subtests that share one fixture, because starting the nodes costs more than
// most scenarios do. The subtest of testFoo is named Foo. reset, if not nil, is called between two scenarios. The first
// failure ends the run, since it may leave the fixture in any state.
func RunScenarios[F any](t *testing.T, fixture F, reset func(), scenarios ...func(*testing.T, F)) {
	t.Helper()
	used := false
	for _, scenario := range scenarios {
		if used && reset != nil {
			reset()
		}
		used = false // stays so if -run excludes the scenario
		t.Run(scenarioName(scenario), func(t *testing.T) {
			used = true
			scenario(t, fixture)
		})
		if t.Failed() {
			return
		}
	}
}

func scenarioName(scenario any) string {
	name := runtime.FuncForPC(reflect.ValueOf(scenario).Pointer()).Name()
	name = strings.TrimSuffix(name[strings.LastIndexByte(name, '.')+1:], "-fm") // the suffix of a method value
	return strings.TrimPrefix(name, "test")
}

// Reset prepares the cluster for the next scenario. It restarts the nodes that are down, waits until the blocked and
// subscribed clients have left, and deletes all keys. It then takes snapshots, so that a restart replays only the
// entries of its own scenario. Settings, users and scripts remain.
func (c *Cluster) Reset() {
	c.tb.Helper()
	c.restart()
	c.WaitVoters(len(c.Nodes))
	Eventually(c.tb, Timeout, "FLUSHALL", func() error {
		_, err := c.Leader().Do("FLUSHALL")
		return err
	})
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
		Eventually(c.tb, Timeout, "the clients of "+n.ID+" leave", n.checkNoClientWaits)
		Eventually(c.tb, Timeout, "a snapshot of "+n.ID, func() error {
			_, err := n.Do("RAFT.SNAPSHOT")
			return err
		})
	}
}

// Reset calls Reset for each group. The slots stay where they are.
func (s *Sharded) Reset() {
	s.tb.Helper()
	for _, c := range s.Groups {
		c.restart()
	}
	for _, c := range s.Groups {
		c.Reset()
	}
}

// restart starts the nodes that are down, and replaces every node's client, whose connections may have state.
func (c *Cluster) restart() {
	c.tb.Helper()
	for _, n := range c.Nodes {
		if n.closeClient(); !n.Running() {
			n.Start()
		}
	}
}

// checkNoClientWaits returns an error if a client of n is blocked or subscribed.
func (n *Node) checkNoClientWaits() error {
	info, err := n.Do("RAFT.NODE", "INFO", "clients")
	for _, field := range []string{"blocked_clients", "pubsub_clients"} {
		if err == nil && !strings.Contains(text(info), "\n"+field+":0\r") {
			err = fmt.Errorf("%s is not 0 in %s", field, info)
		}
	}
	return err
}
