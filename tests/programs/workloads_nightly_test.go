//go:build integration && nightly

package programs

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The workloads also succeed through a forwarding follower while the leader is stopped.
func TestWorkloadsAtFollower(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, "--follower-mode", "forward")
	for _, p := range workloads {
		leader, url := c.Leader(), "redis://"+c.Follower().RESP+"/0"
		t.Run(p.name, func(t *testing.T) {
			atFollower := func(args []string) *exec.Cmd {
				cmd := program(c, args[0], args[1:]...)
				cmd.Env = append(cmd.Env, "REDIS_URL="+url, "RQ_REDIS_URL="+url)
				return cmd
			}
			if p.worker != nil {
				worker(t, atFollower(p.worker))
			}
			end := syscall.SIGKILL
			if p.listens {
				end = syscall.SIGTERM
			}
			cmd, ended := atFollower(p.run), signalAtIndex(leader, applied(t, leader)+4, end)
			got := run(t, cmd)
			if want := strings.Split(strings.TrimSpace(p.want), "\n"); !slices.Equal(got, want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
			proc.Must(t, <-ended)
		})
		if !leader.Running() { // even after a failure, or the next workload would lose quorum
			c.WaitCaughtUp(leader.Start())
		}
	}
}

// signalAtIndex signals n once it has applied index.
func signalAtIndex(n *proc.Node, index int64, signal syscall.Signal) <-chan error {
	ended := make(chan error, 1)
	go func() {
		err := proc.Poll(time.Minute, func() error {
			if s, err := n.Status(); err != nil || s.AppliedIndex < index {
				return errors.Join(errors.New("application wrote too little"), err)
			}
			return nil
		})
		<-n.Signal(signal)
		ended <- err
	}()
	return ended
}
