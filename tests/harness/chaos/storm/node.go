//go:build linux

package storm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/internal/cgroup"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A node is a server and a tool (a raftkv subcommand, such as backup) that share a memory limit, as in a pod.
type node struct {
	*fleet.Node
	tool proc.Process

	limit        int64
	cgroup       *cgroup.Group // nil with GOMEMLIMIT
	wrapper, env []string      // they impose the limit
}

// newNode configures an unstarted server. Unless the limit is enforced, it is only a GOMEMLIMIT.
func newNode(server *fleet.Node, s nodeSettings, enforced bool) (n *node, err error) {
	n = &node{Node: server, limit: int64(s.limit)}
	n.tool = proc.Process{Name: "the tool of " + n.Name, LogPath: n.file("-tool.log"), Spawn: n.Side.Start}
	if enforced {
		if n.cgroup, err = cgroup.New(n.limit); err != nil {
			return nil, err
		}
		n.wrapper = n.cgroup.Wrapper()
	} else {
		n.env = []string{fmt.Sprint("GOMEMLIMIT=", n.limit)}
	}
	flags := when(s.tiering, "--data-tiering yes") + when(s.tieringMemory > 0, fmt.Sprint(" --data-tiering-memory ", s.tieringMemory))
	n.Reconfigure(func(o *fleet.Options) {
		o.Wrapper, o.Env, o.Flags = n.wrapper, slices.Concat(o.Env, n.env), slices.Concat(o.Flags, strings.Fields(flags))
	})
	return n, nil
}

// file returns a path next to the node's log.
func (n *node) file(suffix string) string { return strings.TrimSuffix(n.LogPath, ".log") + suffix }

func (n *node) startTool(binary string, args []string) error {
	args = slices.Concat(n.wrapper, []string{binary}, args)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(proc.Environ(), n.env...)
	return n.tool.Launch(cmd)
}

func (n *node) toolExited() error {
	if n.tool.Running() {
		return errors.New("it still runs")
	}
	return nil
}

// check returns an error if the server has exited by itself, or if it or the tool was killed or has exceeded the limit.
func (n *node) check() error {
	var deaths []string
	for _, exit := range n.Exits() {
		if !exit.Expected {
			deaths = append(deaths, fmt.Sprintf("%s died (%v)", n.Name, exit.Err)+when(!wasKilled(exit), ": "+n.LogTail(1)))
		}
	}
	for _, exit := range n.tool.Exits() {
		if wasKilled(exit) && !exit.Expected {
			deaths = append(deaths, fmt.Sprintf("%s died (%v)", n.tool.Name, exit.Err))
		}
	}
	if err := n.checkLimit(); err != nil {
		deaths = append(deaths, err.Error())
	}
	if deaths == nil {
		return nil
	}
	return errors.New(strings.Join(deaths, ", "))
}

func wasKilled(exit proc.Exit) bool {
	status, ok := errors.AsType[*exec.ExitError](exit.Err)
	return ok && !status.Exited()
}

func (n *node) checkLimit() error {
	if n.cgroup != nil {
		kills, err := n.cgroup.OOMKills()
		if kills > 0 {
			return fmt.Errorf("%d OOM kill in the cgroup of %s", kills, n.Name)
		}
		return err
	}
	for _, p := range []*proc.Process{&n.Process, &n.tool} {
		if peak, err := p.PeakMemory(); err == nil && peak > cgroup.MaxResident(n.limit) {
			return fmt.Errorf("%s had a peak RSS of %d MiB with a GOMEMLIMIT of %d MiB", p.Name, peak/mib, n.limit/mib)
		}
	}
	return nil
}

// checkLogs returns an error if the server or the tool has panicked.
func (n *node) checkLogs() error {
	if len(n.tool.Exits()) == 0 {
		return n.CheckLog()
	}
	return errors.Join(n.CheckLog(), n.tool.CheckLog())
}

// recordInfo keeps the server's latest INFO in a file until ctx is done, to show its memory shortly before a failure.
func (n *node) recordInfo(ctx context.Context) {
	client := n.Client()
	context.AfterFunc(ctx, func() { client.Close() })
	for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
		if !n.Running() {
			continue
		}
		if info, err := client.Info(ctx, "memory", "clients").Result(); err == nil {
			if n.cgroup != nil {
				stat, _ := os.ReadFile(filepath.Join(n.cgroup.Dir, "memory.stat"))
				info += "\n# The cgroup\n" + string(stat)
			}
			_ = os.WriteFile(n.file(".info"), []byte(time.Now().Format(timeFormat)+"\n"+info), 0o600) // only for diagnosis
		}
	}
}

// do runs a command at the node's forwarding port, which serves all keys.
func (n *node) do(ctx context.Context, words ...string) (any, error) {
	client := n.Forwarding("")
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	ctx, cancel := context.WithTimeout(ctx, proc.Timeout)
	defer cancel()
	reply, err := client.Do(ctx, arguments(words)...).Result()
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", words[0], n.Name, err)
	}
	return reply, nil
}

func arguments(words []string) []any {
	args := make([]any, len(words))
	for i, word := range words {
		args[i] = word
	}
	return args
}

// close kills the processes and removes the cgroup.
func (n *node) close() error {
	n.tool.KillProcess()
	if n.Kill(); n.cgroup == nil {
		return nil
	}
	return proc.Poll(proc.Timeout, n.cgroup.Remove)
}
