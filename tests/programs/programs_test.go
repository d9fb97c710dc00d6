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
		"PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH=.",
		"NODE_PATH="+built("node/node_modules"), "NODE_COMPILE_CACHE="+built("node-compile-cache"))
	return cmd
}

// built returns a path in the directory in which `make deps` installs packages.
func built(name string) string {
	path, err := filepath.Abs("../../.build/" + name)
	if err != nil {
		panic(err)
	}
	return path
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

// programTimeout only ends a program that hangs.
const programTimeout = 5 * time.Minute

// run runs cmd and returns its output lines.
func run(t *testing.T, cmd *exec.Cmd) []string {
	t.Helper()
	var out, complaints strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &complaints, 5*time.Second
	proc.Must(t, cmd.Start())
	late := time.AfterFunc(programTimeout, func() { _ = cmd.Process.Kill() })
	defer late.Stop()
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%s: %v; if a package is missing, run make deps\n%s%s", cmd, err, &out, &complaints)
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

// Sidekiq workers block in BRPOP, and a script takes scheduled and retried jobs from a sorted set. Each job runs once, and
// idle workers write nothing to the log.
func TestSidekiq(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	leader := c.Leader()
	worker(t, program(c, "sidekiq", "-r", "./jobs.rb", "-c", "4"))
	run(t, program(c, "ruby", "-r", "./jobs.rb", "-e", `
		100.times { |number| Note.perform_async(number) }
		20.times { |number| Note.perform_in(1, 100 + number) }
		Shaky.perform_async(120)`))
	if done := jobs(t, c, 121); !slices.Equal(done, numbers(121)) {
		t.Errorf("jobs that ran: %v", done)
	}
	began, before := time.Now(), applied(t, leader)
	time.Sleep(5 * time.Second)
	entries := applied(t, leader) - before
	if idle := time.Since(began); float64(entries) > 10*idle.Seconds() { // Sidekiq's own heartbeats
		t.Errorf("idle workers had %d entries logged in %s", entries, idle)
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
