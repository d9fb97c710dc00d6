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

	"github.com/raftkv/raftkv/tests/cluster/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

var ctx = context.Background()

// python is Debian's, for which its package of RQ is made.
const python = "/usr/bin/python3"

// program is a command line that runs against a node.
func program(c *proc.Cluster, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = "testdata"
	cmd.Env = append(os.Environ(),
		"REDIS_URL=redis://"+c.Leader().RESP+"/0", "RQ_REDIS_URL=redis://"+c.Leader().RESP+"/0", "REDIS_NODES="+strings.Join(c.Addrs(), " "),
		"PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH=.", "NODE_PATH="+modules())
	return cmd
}

// modules is where `make deps` puts the packages for Node.js.
func modules() string {
	path, err := filepath.Abs("../../.build/node/node_modules")
	if err != nil {
		panic(err)
	}
	return path
}

// need fails the test if its program is not installed.
func need(t *testing.T, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), "NODE_PATH="+modules())
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v; run make deps\n%s", name, strings.Join(args, " "), err, out)
	}
}

// worker runs a program until the test ends.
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

// run runs a program to its end, for two minutes at most, and returns the lines that it printed.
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

// numbers are the texts of the numbers below n.
func numbers(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint(i))
	}
	slices.Sort(all)
	return all
}

// Sidekiq's workers wait in BRPOP. Each job runs once, and while there is none, waiting
// writes nothing to the log.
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
	if entries := applied(t, leader) - before; entries > 50 { // its own signs of life
		t.Errorf("idle workers had %d entries logged in 5 s", entries)
	}
}

// jobs are the numbers of the jobs that Sidekiq ran, in order, once there are so many.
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

// applied is the index up to which a node has applied the log.
func applied(t *testing.T, n *proc.Node) int64 {
	t.Helper()
	s, err := n.Status()
	proc.Must(t, err)
	return s.AppliedIndex
}

// Sidekiq's jobs that are due later, or failed and are tried again, wait in a sorted set. A
// script takes them out, so that each runs once.
func TestSidekiqLater(t *testing.T) {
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

// A worker of Celery dies during a job, which another one then takes over.
func TestCeleryWorkerDies(t *testing.T) {
	t.Parallel()
	need(t, python, "-c", "import celery, redis")
	c := proc.StartCluster(t, 3)
	client := c.Leader().Client()
	celery := func() *proc.Process {
		return worker(t, program(c, python, "-m", "celery", "-A", "shop", "worker", "-P", "solo", "-l", "INFO"))
	}
	first := celery()
	run(t, program(c, python, "-c", `import shop; shop.note.delay("done")`))
	proc.Eventually(t, time.Minute, "the job to begin", func() error { return client.Get(ctx, "begun").Err() })
	first.KillProcess()
	time.Sleep(2 * time.Second) // for so long the message is the first worker's: shop.py
	celery()
	proc.Eventually(t, time.Minute, "another worker to do the job", func() error { return client.LIndex(ctx, "noted", 0).Err() })
}

// Instances of a socket.io server find each other by PUBSUB NUMSUB, and reach each other's
// clients by PUBLISH.
func TestSocketIO(t *testing.T) {
	t.Parallel()
	need(t, "node", "-e", `require("socket.io"); require("@socket.io/redis-adapter")`)
	c := proc.StartCluster(t, 3)
	got := run(t, program(c, "node", "socketio.js"))
	if want := []string{"servers 2", "sockets 1", "news from a", "news from b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
