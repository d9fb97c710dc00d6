//go:build nightly

package sharding

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// An ADD or REMOVE that was sent once completes, whichever leaders are killed at whichever step, and no write is
// lost or applied twice.
func TestLifecycleSurvivesLeaderKills(t *testing.T) {
	t.Parallel()
	for _, victims := range [][]string{{"home"}, {"g2"}, {"home", "g2"}} {
		t.Run(strings.Join(victims, "+"), func(t *testing.T) {
			t.Parallel()
			l := &lifecycle{t: t, dir: t.TempDir(), victims: victims}
			l.Sharded = proc.ShardedOf(t, l.startGroup("home"))
			keys := proc.Fill(t, l.Client(), "key", 2000)
			stop := countExactlyOnce(t, l.Sharded)

			l.add("home", shard.Configure)
			l.remove("home", shard.Configure)
			l.add("g2", shard.Enroll)
			l.remove("g2", shard.Learn)
			l.add("g2", shard.Take)
			l.removeWithFinalKill()

			stop()
			for _, n := range l.Home.Nodes {
				l.Home.WaitCaughtUp(n)
			}
			proc.WantKeys(t, l.Home.Nodes, keys)
			if got, want := l.WaitBalanced()[0].Keys, int64(len(keys)+onceWriters*onceCounters); got != want {
				t.Errorf("got %d keys, want %d", got, want)
			}
		})
	}
}

// lifecycle adds and removes the group g2, and kills leaders meanwhile.
type lifecycle struct {
	*proc.Sharded
	t       *testing.T
	dir     string   // has a directory of breakpoints for each group
	victims []string // the groups whose leaders are killed
}

func (l *lifecycle) startGroup(name string, flags ...string) *proc.Cluster {
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(l.t, fmt.Sprint(name, "-", i+1), flags...)
		n.Binary, n.Env = proc.BuildFaults(l.t), []string{"RAFTKV_FAULT_BREAK=" + filepath.Join(l.dir, name)}
		nodes = append(nodes, n)
	}
	return proc.StartClusterOf(l.t, nodes...)
}

func (l *lifecycle) add(group string, step shard.Op) {
	l.Groups["g2"] = l.startGroup("g2", "--group", "g2")
	l.killAt(group, step, "RAFT.GROUP", "ADD", "g2", l.Groups["g2"].Nodes[0].Raft)
	if groups := l.WaitBalanced(); len(groups) != 2 || groups[0].Slots != groups[1].Slots {
		l.t.Fatalf("got %+v, want two equal groups", groups)
	}
}

func (l *lifecycle) remove(group string, step shard.Op) {
	l.killAt(group, step, "RAFT.GROUP", "REMOVE", "g2")
	l.waitRemoved()
}

// removeWithFinalKill kills at the second CONFIGURE of a removal, which deletes the drained group.
func (l *lifecycle) removeWithFinalKill() {
	l.Admin("CONFIG", "SET", "move-rate", 0)
	l.Admin("RAFT.GROUP", "REMOVE", "g2")
	l.killAt("home", shard.Configure, "CONFIG", "SET", "move-rate", "32mb")
	l.waitRemoved()
}

func (l *lifecycle) waitRemoved() {
	if groups := l.WaitBalanced(); len(groups) != 1 {
		l.t.Fatalf("got %+v, want one group", groups)
	}
	for _, n := range l.Groups["g2"].Nodes {
		proc.Eventually(l.t, proc.Timeout, n.ID+" to retire", func() error { return checkRetired(n) })
	}
	for _, n := range l.Groups["g2"].Nodes {
		n.Kill()
	}
}

func checkRetired(n *proc.Node) error {
	return replyLacks(n, "Group g2 was removed from the cluster", "DBSIZE")
}

// checkReadyOrRetired is like n.Ready, but accepts a node of a removed group, which is never ready.
func checkReadyOrRetired(n *proc.Node) error {
	if err := n.Ready(); err != nil && checkRetired(n) != nil {
		return err
	}
	return nil
}

// killAt sends a command once, and kills the victims' leaders when a group has committed a step. They restart
// after they have been replaced.
func (l *lifecycle) killAt(group string, step shard.Op, command ...any) {
	var leaders []*proc.Node
	for _, name := range l.victims {
		leaders = append(leaders, l.Groups[name].Leader())
	}
	dir := filepath.Join(l.dir, group)
	breakpoint := filepath.Join(dir, string(step))
	proc.Must(l.t, os.Mkdir(dir, 0o700))
	proc.Must(l.t, os.WriteFile(breakpoint, nil, 0o600))
	home, result := l.Home.Leader(), make(chan error, 1)
	go func() {
		_, err := home.Do(command...)
		result <- err
	}()
	missed := proc.Poll(proc.Timeout, func() error {
		if _, err := os.Stat(breakpoint); err == nil {
			return fmt.Errorf("%s did not reach %s", group, step)
		}
		return nil
	})
	for _, n := range leaders {
		n.Kill()
	}
	proc.Must(l.t, os.RemoveAll(dir))
	l.t.Logf("%v with a kill at %s in %s: error %v", command, step, group, <-result)
	proc.Must(l.t, missed)
	for i, name := range l.victims {
		l.waitReplaced(l.Groups[name])
		n := leaders[i].Start()
		proc.Eventually(l.t, proc.Timeout, n.ID+" to restart", func() error { return checkReadyOrRetired(n) })
	}
}

// waitReplaced waits for a new leader in a group that may be removed meanwhile.
func (l *lifecycle) waitReplaced(group *proc.Cluster) {
	proc.Eventually(l.t, proc.Timeout, "a new leader", func() error {
		for _, n := range group.Nodes {
			if !n.Running() {
				continue
			}
			if s, err := n.Status(); err == nil && s.Role == "leader" {
				return checkReadyOrRetired(n)
			}
		}
		return errors.New("no node leads")
	})
}

const (
	onceWriters  = 4
	onceCounters = 32 // per writer
)

// countExactlyOnce increments counters in many slots, retrying with RAFT.ONCE, and checks every reply. stop waits
// for one more round, which checks the final values.
func countExactlyOnce(t *testing.T, s *proc.Sharded) (stop func()) {
	running, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for writer := range onceWriters {
		client, session := s.Client(), s.Home.Leader().MustDo("RAFT.SESSION")
		wg.Go(func() {
			seq, tick := 0, time.Tick(20*time.Millisecond)
			for want, last := int64(1), false; !last; want++ {
				last = running.Err() != nil
				for counter := range onceCounters {
					<-tick
					seq++
					cmd := redis.NewIntCmd(ctx, "RAFT.ONCE", session, seq, "INCR", fmt.Sprint("counter", writer, "-", counter))
					cmd.SetFirstKeyPos(4)
					err := proc.Poll(proc.Timeout, func() error {
						if client.Process(ctx, cmd) != nil {
							client.ReloadState(ctx)
						}
						return cmd.Err()
					})
					if err != nil || cmd.Val() != want {
						t.Errorf("got %v, want %d", cmd, want)
						return
					}
				}
			}
			t.Logf("writer %d checked %d increments", writer, seq)
		})
	}
	stop = func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return stop
}
