//go:build integration

package programs

import (
	"bufio"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Frameworks that search keep working at a forwarding follower while the leader dies. When they start again, at the former
// leader, they accept their indexes and find all their data.
func TestSearchFrameworksThroughFailover(t *testing.T) {
	t.Parallel()
	redisVL := built("redisvl/bin/python")
	c := proc.StartCluster(t, 3, "--follower-mode", "forward")
	startAll := func(n *proc.Node, done int) applications {
		return applications{
			startApplication(t, n, "node", "langgraph.js", done),
			startApplication(t, n, "node", "langchain.js", done),
			startApplication(t, n, redisVL, "redisvl_search.py", done),
		}
	}

	apps := startAll(c.Follower(), 0)
	apps.request(2)
	apps.await(t, 2)
	leader := c.Leader()
	apps.request(4)
	leader.Kill()
	apps.await(t, 6)
	apps.stop(t)

	apps = startAll(leader.Start().WaitReady(time.Minute), 6)
	apps.request(1)
	apps.await(t, 7)
	apps.stop(t)
}

// An application does one round of work for each line of input. After each round it checks all its data, and prints the number
// of rounds so far. Its argument is the number of rounds before it started.
type application struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Scanner
	errors strings.Builder
}

func startApplication(t *testing.T, n *proc.Node, interpreter, script string, done int) *application {
	t.Helper()
	a := &application{cmd: programAt(n.RESP, nil, interpreter, script, strconv.Itoa(done))}
	a.cmd.Env = append(a.cmd.Env, "LANGSMITH_TRACING=false", "LANGSMITH_TRACING_V2=false", "LANGCHAIN_TRACING=false", "LANGCHAIN_TRACING_V2=false")
	a.cmd.Stderr = &a.errors
	out, err := a.cmd.StdoutPipe()
	proc.Must(t, err)
	a.out = bufio.NewScanner(out)
	a.in, err = a.cmd.StdinPipe()
	proc.Must(t, err)
	proc.Must(t, a.cmd.Start())
	late := time.AfterFunc(programTimeout, func() { _ = a.cmd.Process.Kill() })
	t.Cleanup(func() { late.Stop(); _ = a.cmd.Process.Kill(); _ = a.cmd.Wait() })
	return a
}

// applications work in parallel.
type applications []*application

func (list applications) request(rounds int) {
	for _, a := range list {
		_, _ = io.WriteString(a.in, strings.Repeat("\n", rounds)) // await reports an application that has exited
	}
}

// await waits until each application has done the given number of rounds.
func (list applications) await(t *testing.T, total int) {
	t.Helper()
	ok := true
	for _, a := range list {
		for a.out.Text() != strconv.Itoa(total) {
			if !a.out.Scan() {
				err := a.cmd.Wait()
				t.Errorf("%s before round %d: %v\n%s", a.cmd, total, err, &a.errors)
				ok = false
				break
			}
		}
	}
	if !ok {
		t.FailNow()
	}
}

// stop also fails on any error output, because some frameworks only log that they could not create an index.
func (list applications) stop(t *testing.T) {
	t.Helper()
	for _, a := range list {
		a.in.Close()
		if err := a.cmd.Wait(); err != nil || a.errors.Len() > 0 {
			t.Errorf("%s: %v\n%s", a.cmd, err, &a.errors)
		}
	}
}
