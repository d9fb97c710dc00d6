//go:build integration

package programs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

var ctx = context.Background()

// python is the interpreter that Debian's RQ package targets.
const python = "/usr/bin/python3"

// program returns a command that runs an application against c.
func program(c *proc.Cluster, name string, args ...string) *exec.Cmd {
	return programAt(c.Leader().RESP, c.Addrs(), name, args...)
}

// programAt returns a command that runs an application against addr, or against all if it uses
// several addresses.
func programAt(addr string, all []string, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = "testdata"
	cmd.Env = append(os.Environ(),
		"REDIS_URL=redis://"+addr+"/0", "RQ_REDIS_URL=redis://"+addr+"/0", "REDIS_NODES="+strings.Join(all, " "),
		"PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH=.", "NODE_PATH="+modules())
	return cmd
}

// modules returns the directory in which `make deps` installs Node.js packages.
func modules() string {
	path, err := filepath.Abs("../../.build/node/node_modules")
	if err != nil {
		panic(err)
	}
	return path
}

// need fails the test if a dependency is not installed.
func need(t *testing.T, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), "NODE_PATH="+modules())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v; run make deps\n%s", name, strings.Join(args, " "), err, out)
	}
}

// worker runs cmd until the test ends.
func worker(t *testing.T, cmd *exec.Cmd) *proc.Process {
	t.Helper()
	p := &proc.Process{Name: filepath.Base(cmd.Path), LogPath: filepath.Join(t.TempDir(), "log")}
	proc.Must(t, p.Launch(cmd))
	t.Cleanup(func() {
		p.KillProcess()
		if t.Failed() {
			t.Logf("the end of %s's log:\n%s", p.Name, p.LogTail(20))
		}
	})
	return p
}

// run runs cmd with a two-minute timeout and returns its output lines.
func run(t *testing.T, cmd *exec.Cmd) []string {
	t.Helper()
	var out, complaints strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &complaints, 5*time.Second
	proc.Must(t, cmd.Start())
	late := time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() })
	defer late.Stop()
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, &out, &complaints)
	}
	return strings.Split(strings.TrimSpace(out.String()), "\n")
}

// numbers returns 0 to n-1 as strings.
func numbers(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint(i))
	}
	slices.Sort(all)
	return all
}

// Sidekiq workers block in BRPOP. Each job runs once, and idle workers write nothing to the log.
func TestSidekiq(t *testing.T) {
	t.Parallel()
	need(t, "sidekiq", "--version")
	c := proc.StartCluster(t, 3)
	leader := c.Leader()
	worker(t, program(c, "sidekiq", "-r", "./jobs.rb", "-c", "4"))
	run(t, program(c, "ruby", "-r", "./jobs.rb", "-e", "100.times { |number| Note.perform_async(number) }"))
	if done := jobs(t, c, 100); !slices.Equal(done, numbers(100)) {
		t.Errorf("jobs that ran: %v", done)
	}
	before := applied(t, leader)
	time.Sleep(5 * time.Second)
	if entries := applied(t, leader) - before; entries > 50 { // Sidekiq's own heartbeats
		t.Errorf("idle workers had %d entries logged in 5 s", entries)
	}
}

// jobs waits until Sidekiq has run count jobs and returns their numbers in order.
func jobs(t *testing.T, c *proc.Cluster, count int) (done []string) {
	t.Helper()
	client := c.Leader().Client()
	proc.Eventually(t, time.Minute, "Sidekiq to do its jobs", func() error {
		done = client.LRange(ctx, "done", 0, -1).Val()
		if len(done) < count {
			return fmt.Errorf("it did %d", len(done))
		}
		return nil
	})
	slices.Sort(done)
	return done
}

// applied returns n's applied index.
func applied(t *testing.T, n *proc.Node) int64 {
	t.Helper()
	s, err := n.Status()
	proc.Must(t, err)
	return s.AppliedIndex
}

// Sidekiq keeps scheduled and retried jobs in a sorted set. A script dequeues them, so that each
// runs once.
func TestSidekiqScheduledJobs(t *testing.T) {
	t.Parallel()
	need(t, "sidekiq", "--version")
	c := proc.StartCluster(t, 3)
	worker(t, program(c, "sidekiq", "-r", "./jobs.rb", "-c", "4"))
	run(t, program(c, "ruby", "-r", "./jobs.rb", "-e", `
		20.times { |number| Note.perform_in(1, number) }
		Shaky.perform_async(20)`))
	if done := jobs(t, c, 21); !slices.Equal(done, numbers(21)) {
		t.Errorf("jobs that ran: %v", done)
	}
}

// socket.io servers discover each other with PUBSUB NUMSUB and reach each other's clients with
// PUBLISH.
func TestSocketIO(t *testing.T) {
	t.Parallel()
	need(t, "node", "-e", `require("socket.io"); require("@socket.io/redis-adapter")`)
	c := proc.StartCluster(t, 3)
	got := run(t, program(c, "node", "socketio.js"))
	if want := []string{"servers 2", "sockets 1", "news from a", "news from b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
