//go:build integration

package programs

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/example"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Applications increment counters using the manual's hooks verbatim while leaders are killed
// repeatedly. They must see no errors, and every counter must be exact. Counts without a hook
// depend on kill timing and are only logged. ONCE_KILLS sets the number of kills.
func TestHooksCountOnce(t *testing.T) {
	t.Parallel()
	dir := withHooks(t)
	build := exec.Command("go", "build", "-o", filepath.Join(dir, "count"), filepath.Join(dir, "count.go"), filepath.Join(dir, "hook.go"))
	run(t, build)
	c := proc.StartCluster(t, 3)
	const reopens = "false true false true false true" // only the first write after the end of a session fails
	counters := []*counter{
		startCounter(t, program(c, filepath.Join(dir, "count")), "[OK 2 1 [{1.5 m}] redis: nil 7 1 2 2 <nil> 3 4 4 <nil>] ["+reopens+"]"),
		startCounter(t, program(c, "node", filepath.Join(dir, "count.js")),
			`["OK",2,1,["m","1.5"],null,7,[[null,1],[null,2],[null,"2"]],[[null,3],[null,4],[null,"4"]]] `+reopens),
	}
	for range proc.EnvInt(t, "ONCE_KILLS", 4) {
		awaitCounting(t, c)
		leader := c.Leader()
		leader.Kill()
		leader.Start().WaitReady(time.Minute)
	}
	awaitCounting(t, c)
	for _, one := range counters {
		proc.Must(t, one.in.Close())
	}
	for _, one := range counters {
		for range 2 {
			var key string
			var done, failed int64
			_, err := fmt.Sscan(one.line(t), &key, &done, &failed)
			proc.Must(t, err)
			value := valueOf(t, c, key)
			t.Logf("%s is %d after %d calls that succeeded and %d that failed", key, value, done, failed)
			if strings.HasSuffix(key, ":hook") && (value != done || failed != 0) {
				t.Errorf("%s is not exact", key)
			}
		}
	}
}

// withHooks returns a directory with the counter applications and the manual's hooks.
func withHooks(t *testing.T) string {
	dir := t.TempDir()
	proc.Must(t, os.CopyFS(dir, os.DirFS("testdata/once")))
	page, err := os.ReadFile("../../cmd/docs/retries.md")
	proc.Must(t, err)
	blocks, err := example.Blocks(string(page))
	proc.Must(t, err)
	for _, b := range blocks {
		if b.Language != "" {
			proc.Must(t, os.WriteFile(filepath.Join(dir, "hook."+b.Language), []byte(b.Text), 0o600))
		}
	}
	return dir
}

// counter is an application that counts until its stdin is closed.
type counter struct {
	in  io.Closer
	out *bufio.Scanner
}

// startCounter starts a counter and checks its first output line, which holds the replies to sample
// commands.
func startCounter(t *testing.T, cmd *exec.Cmd, sample string) *counter {
	in, err := cmd.StdinPipe()
	proc.Must(t, err)
	out, err := cmd.StdoutPipe()
	proc.Must(t, err)
	cmd.Stderr = os.Stderr
	proc.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	c := &counter{in, bufio.NewScanner(out)}
	if got := c.line(t); got != sample {
		t.Errorf("%s:\n got %s\nwant %s", cmd, got, sample)
	}
	return c
}

func (c *counter) line(t *testing.T) string {
	if !c.out.Scan() {
		t.Fatal("application exited early:", c.out.Err())
	}
	return c.out.Text()
}

// awaitCounting waits until all counters have advanced, so that the next kill hits active clients.
func awaitCounting(t *testing.T, c *proc.Cluster) {
	for _, key := range []string{"go-redis:hook", "go-redis:plain", "ioredis:hook", "ioredis:plain"} {
		before := valueOf(t, c, key)
		proc.Eventually(t, time.Minute, key+" to rise", func() error {
			if now := valueOf(t, c, key); now < before+50 {
				return fmt.Errorf("it is %d", now)
			}
			return nil
		})
	}
}

func valueOf(t *testing.T, c *proc.Cluster, key string) (value int64) {
	proc.Eventually(t, time.Minute, "the value of "+key, func() (err error) {
		value, err = c.Leader().Client().IncrBy(ctx, key, 0).Result()
		return err
	})
	return value
}
