package cluster

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// A cluster of one is killed after each of its first steps, and must keep all acknowledged writes.
func TestKillSingle(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "single", longLeaderWait).Start().WaitReady(proc.Timeout)
	n.Kill() // still uninitialized
	n.Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "a", "1")
	n.Kill()
	n.Start().WaitReady(proc.Timeout)
	if got := n.MustDo("GET", "a"); got != "1" {
		t.Errorf("GET a = %v, want 1", got)
	}
	n.MustDo("RAFT.SNAPSHOT")
	n.MustDo("SET", "b", "2")
	n.Kill()
	n.Start().WaitReady(proc.Timeout)
	if a, b := n.MustDo("GET", "a"), n.MustDo("GET", "b"); a != "1" || b != "2" {
		t.Errorf("after a snapshot and a kill: a = %v, b = %v, want 1 and 2", a, b)
	}
}

// A node comes back with all its addresses changed while the others run. They learn the new
// addresses from it.
func TestRestartWithNewAddresses(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	keys := proc.Fill(t, c.Client(), "k", 100)
	moved := c.Follower()
	moved.Term()
	moved.Raft, moved.RESP, moved.HTTP = ports.Free(t), ports.Free(t), ports.Free(t)
	moved.Start()
	c.WaitCaughtUp(moved)
	proc.Eventually(t, proc.Timeout, "all nodes know the new addresses", func() error {
		for _, n := range c.Nodes {
			s, err := n.Status()
			if err != nil {
				return err
			}
			if m, _ := s.Member(moved.ID); m.RESP != moved.RESP || m.HTTP != moved.HTTP || m.Raft != moved.Raft {
				return errors.New(n.ID + " still has the old addresses")
			}
		}
		return nil
	})
	proc.WantKeys(t, c.Nodes, keys)
}

// A node that cannot start must exit with an error and a one-line reason.
func TestRefusedStarts(t *testing.T) {
	t.Parallel()
	running := proc.NewNode(t, "running", longLeaderWait).Start().WaitReady(proc.Timeout)
	running.MustDo("SET", "k", "v")
	for _, c := range []struct {
		name  string
		setup func(n *proc.Node)
		want  string
	}{
		{"raft port taken", func(n *proc.Node) { n.Raft = running.Raft }, running.Raft},
		{"resp port taken", func(n *proc.Node) { n.RESP = running.RESP }, running.RESP},
		{"http port taken", func(n *proc.Node) { n.HTTP = running.HTTP }, running.HTTP},
		{"data dir in use", func(n *proc.Node) { n.Dir, n.ID = running.Dir, running.ID }, "in use"},
		{"data dir of another node", func(n *proc.Node) { n.Dir = proc.CopyDir(t, running.Dir) }, "running"},
		{"foreign data dir", func(n *proc.Node) {
			proc.Must(t, os.MkdirAll(n.Dir, 0o700))
			proc.Must(t, os.WriteFile(n.Dir+"/photo.jpg", []byte("x"), 0o600))
		}, "photo.jpg"},
		{"unknown flag", func(n *proc.Node) { n.Flags = []string{"--resp-adr", "x"} }, "--resp-adr"},
		{"bad address", func(n *proc.Node) { n.HTTP = "nowhere" }, "nowhere"},
		{"open without a password", func(n *proc.Node) {
			n.Flags = []string{"--resp-advertise", n.RESP}
			n.RESP = "0.0.0.0" + n.RESP[strings.LastIndex(n.RESP, ":"):]
		}, "password"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := proc.NewNode(t, "refused")
			c.setup(n)
			n.Start()
			if err := n.Wait(proc.Timeout); err == nil {
				t.Error("node exited with status 0")
			} else if n.Running() {
				t.Errorf("it runs: %v", err)
			}
			line := n.LogTail(1)
			if !strings.Contains(line, c.want) {
				t.Errorf("got %q, want a message containing %q", line, c.want)
			}
			if strings.Contains(n.LogTail(100), "goroutine ") {
				t.Errorf("it panicked:\n%s", n.LogTail(100))
			}
		})
	}
	if got := running.MustDo("GET", "k"); got != "v" {
		t.Errorf("the running node answers %v, want v", got)
	}
}
