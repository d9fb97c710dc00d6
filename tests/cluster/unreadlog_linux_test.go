//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// startWithUnreadLog starts a node that logs to a pipe, and then fills the pipe. It returns the reading end. The pipe is
// the value of the flag, if one is given, and otherwise standard error. The node is the only voter, so that no failover
// can hide a stall.
func startWithUnreadLog(t *testing.T, flag ...string) (*proc.Node, *os.File) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "stderr")
	proc.Must(t, syscall.Mkfifo(path, 0o600))
	fd, err := syscall.Open(path, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	proc.Must(t, err)
	reader := os.NewFile(uintptr(fd), path)
	t.Cleanup(func() { reader.Close() })
	writer, err := os.OpenFile(path, os.O_WRONLY, 0)
	proc.Must(t, err)
	defer writer.Close()

	n := proc.NewNode(t, "node1")
	n.Binary, n.Env = proc.BuildFaults(t), []string{poisonFault}
	if len(flag) > 0 {
		n.Flags = append(flag, path)
	} else {
		n.Spawn = func(cmd *exec.Cmd) error {
			cmd.Stderr = writer
			return cmd.Start()
		}
	}
	n.Start().WaitReady(proc.Timeout).MustDo("SET", "k", "v")
	for err == nil {
		_, err = syscall.Write(fd, []byte("\n"))
	}
	if !errors.Is(err, syscall.EAGAIN) {
		t.Fatal(err)
	}
	return n, reader
}

// collect appends what a pipe holds, and whatever follows, to n's log file.
func collect(t *testing.T, n *proc.Node, pipe *os.File) {
	t.Helper()
	log, err := os.OpenFile(n.LogPath, os.O_WRONLY|os.O_APPEND, 0)
	proc.Must(t, err)
	go func() {
		defer log.Close()
		_, _ = io.Copy(log, pipe) // ends when the test closes the pipe
	}()
}

func scrapeCounter(t *testing.T, n *proc.Node, name string) string {
	t.Helper()
	res, err := http.Get(n.URL("/metrics"))
	proc.Must(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	proc.Must(t, err)
	m := regexp.MustCompile(`(?m)^` + name + ` (\d+)$`).FindSubmatch(body)
	if m == nil {
		t.Fatalf("no metric %s", name)
	}
	return string(m[1])
}

// A slow entry is logged under a lock that Apply needs.
func TestUnreadLogStopsNoWrites(t *testing.T) {
	t.Parallel()
	for name, flag := range map[string][]string{"stderr": nil, "logfile": {"--logfile"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, pipe := startWithUnreadLog(t, flag...)
			checkUnreadLog(t, n, pipe)
		})
	}
}

func checkUnreadLog(t *testing.T, n *proc.Node, pipe *os.File) {
	gate := filepath.Join(t.TempDir(), "gate")
	proc.Must(t, os.WriteFile(gate, nil, 0o600))
	go n.Do("SET", "poison:stall:"+gate, "v")
	proc.Eventually(t, proc.Timeout, "a slow entry", func() error {
		if scrapeCounter(t, n, "raftkv_raft_slow_entries_total") == "0" {
			return errors.New("none yet")
		}
		return nil
	})
	proc.Must(t, os.Remove(gate))
	n.MustDo("SET", "k", "after a slow entry")

	const dropped = "raftkv_log_dropped_lines_total"
	for scrapeCounter(t, n, dropped) == "0" {
		n.MustDo("EVAL", "for i = 1, 100 do redis.log(redis.LOG_WARNING, ARGV[1]) end return 1", 0, strings.Repeat("x", 1000))
	}
	n.MustDo("SET", "k", "with a full queue")
	collect(t, n, pipe)
	got := awaitLogged(t, n, `level=WARN msg="dropped log lines.* lines=(\d+)`)
	if want := scrapeCounter(t, n, dropped); got != want {
		t.Errorf("the log reports %s dropped lines, and the metric %s", got, want)
	}
	n.Term()
	awaitLogged(t, n, "msg=stopped")
}

func TestNodeWithUnreadLogExits(t *testing.T) {
	t.Parallel()
	t.Run("shutdown", func(t *testing.T) {
		t.Parallel()
		n, _ := startWithUnreadLog(t)
		n.Term()
	})
	t.Run("fatal error", func(t *testing.T) {
		t.Parallel()
		n, _ := startWithUnreadLog(t)
		proc.Must(t, os.Rename(n.Dir, n.Dir+".moved"))
		wantExitCode(t, n, 1)
	})
	t.Run("crash", func(t *testing.T) {
		t.Parallel()
		n, _ := startWithUnreadLog(t)
		n.MustDo("EVAL", "redis.log(redis.LOG_WARNING, 'a line') return 1", 0)
		awaitMuted(t, n, true)
		n.Signal(syscall.SIGABRT)
		wantExitCode(t, n, 2)
		if report, err := os.ReadFile(filepath.Join(n.Dir, "crashes")); !strings.Contains(string(report), "goroutine ") {
			t.Errorf("the file crashes has no report: %q, %v", report, err)
		}
	})
}

func TestCrashIsReportedOnceTheLogWorksAgain(t *testing.T) {
	t.Parallel()
	n, pipe := startWithUnreadLog(t)
	n.MustDo("EVAL", "redis.log(redis.LOG_WARNING, 'a line') return 1", 0)
	awaitMuted(t, n, true)
	collect(t, n, pipe)
	awaitMuted(t, n, false)
	n.Signal(syscall.SIGABRT)
	wantExitCode(t, n, 2)
	awaitLogged(t, n, `goroutine \d+`)
}

func wantExitCode(t *testing.T, n *proc.Node, want int) {
	t.Helper()
	err := n.Wait(proc.Timeout)
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != want {
		t.Fatalf("got %v, want exit status %d", err, want)
	}
}

// awaitMuted waits until n has noticed the start or the end of a stall.
func awaitMuted(t *testing.T, n *proc.Node, want bool) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, fmt.Sprint("standard error is muted: ", want), func() error {
		if target, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/2", n.PID())); (target == os.DevNull) != want {
			return fmt.Errorf("it is %s, %v", target, err)
		}
		return nil
	})
}
