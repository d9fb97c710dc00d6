//go:build integration

// Package drills tests that raftkv status and raftkv members name the cause of each fault, and that a
// cluster survives as many failures as its report promises.
package drills

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// outputEnv names a directory in which the tests save what raftkv status printed.
const outputEnv = "RAFTKV_TEST_DRILL_OUTPUT"

// The exit codes of raftkv status.
const healthy, degraded, unavailable, noAnswer = 0, 5, 6, 7

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func command(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), proc.Build(t), args...)
	cmd.Env = proc.Environ()
	return cmd
}

// raftkv runs the binary and returns its exit code and its output.
func raftkv(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	cmd := command(t, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// match checks output against regular expressions, ignoring line breaks and alignment.
func match(output string, patterns ...string) error {
	for _, p := range patterns {
		if !regexp.MustCompile(p).MatchString(strings.Join(strings.Fields(output), " ")) {
			return fmt.Errorf("no match for %q in:\n%s", p, output)
		}
	}
	return nil
}

func TestStatusNamesTheCause(t *testing.T) {
	t.Parallel()
	slowDisks := func(n int) func(testing.TB, ...string) *drill.Drill {
		return func(tb testing.TB, _ ...string) *drill.Drill { return drill.SlowDisks(tb, n) }
	}
	for _, tt := range []struct {
		name  string
		start func(testing.TB, ...string) *drill.Drill
		exit  int
		want  []string // $1 and $2 stand for the culprits
	}{
		{"dead-node", drill.DeadNode, degraded, []string{"^DEGRADED: the cluster tolerates no further failure", "$1 down - -", `$1 is down.*connection refused.*members replace $1`}},
		{"slow-follower-disk", slowDisks(1), degraded, []string{`Slow disk on $1 \(\d+ ms\), by`, "Writes do not wait for it"}},
		{"slow-follower-disks", slowDisks(2), degraded, []string{`Slow disk on $1 \(\d+ ms\) and $2 \(\d+ ms\)`, "Every write waits for it"}},
		{"maxmemory", drill.MaxMemory, degraded, []string{"^DEGRADED: the cluster rejects writes", `MiB \(1\d\d%\)`, "maxmemory is 4.0 MiB: writes are rejected with OOM"}},
		{"hot-key", drill.HotKey, healthy, []string{"One hot key gets", `Key: "` + drill.HotKeyName + `"`}},
		{"expiring-certificate", drill.ExpiringCertificate, degraded, []string{"$1 has a certificate that expires in 2 days", "certs --renew"}},
		{"one-way-partition", drill.OneWayPartition, degraded, []string{"One-way partition: $1 cannot reach $2, but $2 reaches $1", "$2 receives no writes"}},
		{"blocked-port", drill.BlockedPort, degraded, []string{"tolerates no further", "One-way partition: $1 cannot reach $2, but $2 reaches $1"}},
		{"no-leader", drill.NoLeader, unavailable, []string{"^UNAVAILABLE", "1 of 3 voters working", "Bring back $1 and $2", "connection refused"}},
		{"cut-off", drill.CutOff, unavailable, []string{"^UNAVAILABLE", `node\d is cut off: ask one of them`, "$1 is down.*timed out"}},
		{"older-member", drill.OlderMember, healthy, []string{`node1 \w+ older`, "an older release that sends no report"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			d := tt.start(t)
			args := append([]string{"status", "--node", d.Observer.RESP}, d.ClientFlags...)
			patterns := slices.Clone(tt.want)
			for i := range patterns {
				for n, id := range d.Culprits {
					patterns[i] = strings.ReplaceAll(patterns[i], fmt.Sprint("$", n+1), id)
				}
			}
			wantStatus(t, args, tt.exit, patterns...)
			proc.Eventually(t, proc.Timeout, "the finding in JSON", proc.WithBackoff(func() error { return findInJSON(t, d, args) }))

			switch tt.name {
			case "hot-key":
				_, out := raftkv(t, "top", "--node", d.Observer.RESP)
				proc.Must(t, match(out, `Commands [\d,]+/s`, "node3 follower", `"`+drill.HotKeyName+`" \d+% [\d,]+/s`, `"`+drill.HotKeyName+`" string \d+ B`))
				save(t, "-top", out)
			case "older-member":
				t.Run("asked", func(t *testing.T) { askOlderMember(t, d.Nodes[0]) })
			case "blocked-port":
				for _, n := range d.Nodes {
					wantStatus(t, []string{"status", "--node", n.RESP}, degraded, "One-way partition", d.Culprits[1]+" (follower|candidate)")
				}
			case "dead-node":
				for _, login := range []string{"", "redis://:secret@"} {
					wantOutput(t, "status --node "+login+d.Observer.HTTP, 1, "is an HTTP port")
				}
				if code, out := raftkv(t, "status", "--node", d.Node(d.Culprits[0]).RESP); code != noAnswer || !strings.Contains(out, "connection refused") {
					t.Errorf("status of the dead node: exit %d: %s", code, out)
				}
			}
		})
	}
}

func wantStatus(t *testing.T, args []string, exit int, patterns ...string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the cause in raftkv status", proc.WithBackoff(func() error {
		code, out := raftkv(t, args...)
		// A busy machine can make any disk slow.
		if code != exit && !(exit == healthy && code == degraded && strings.Contains(out, "disk-slow")) {
			return fmt.Errorf("exit %d, want %d:\n%s", code, exit, out)
		}
		save(t, "", fmt.Sprintf("$ raftkv %s\n%s(exit status %d)\n", strings.Join(args, " "), out, code))
		return match(out, patterns...)
	}))
}

func findInJSON(t *testing.T, d *drill.Drill, args []string) error {
	var report struct {
		Findings []struct {
			Code  string
			Nodes []string
		}
	}
	_, out := raftkv(t, append(args, "--json")...)
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	for _, f := range report.Findings {
		if slices.Sort(f.Nodes); f.Code == d.Code && slices.Equal(f.Nodes, d.Culprits) {
			return nil
		}
	}
	return fmt.Errorf("got %v, want %s on %v", report.Findings, d.Code, d.Culprits)
}

func askOlderMember(t *testing.T, n *proc.Node) {
	wantStatus(t, []string{"status", "--node", n.RESP}, healthy, "^HEALTHY: the cluster tolerates 1 more", "node1 \\w+ older", "node3 follower - ", "node1 runs an older release")
	if code, out := raftkv(t, "top", "--node", n.RESP); code != 1 || !strings.Contains(out, "ask an upgraded node") {
		t.Errorf("top: exit %d: %s", code, out)
	}
}

func save(t *testing.T, suffix, text string) {
	if dir := os.Getenv(outputEnv); dir != "" {
		_, name, _ := strings.Cut(t.Name(), "/")
		proc.Must(t, os.WriteFile(filepath.Join(dir, strings.ReplaceAll(name, "/", "-")+suffix+".txt"), []byte(text), 0o644))
	}
}

// background starts raftkv, and returns a function that waits for a pattern in its output.
func background(t *testing.T, args ...string) (cmd *exec.Cmd, await func(pattern string)) {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "output"))
	proc.Must(t, err)
	defer out.Close()
	cmd = command(t, args...)
	cmd.Stdout, cmd.Stderr = out, out
	proc.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	return cmd, func(pattern string) {
		t.Helper()
		proc.Eventually(t, proc.Timeout, "the output of raftkv "+args[0], func() error {
			text, err := os.ReadFile(out.Name())
			if err != nil || bytes.ContainsRune(text, '\x1b') {
				t.Fatalf("%v, or an escape sequence in a file: %q", err, text)
			}
			return match(string(text), pattern)
		})
	}
}

func TestWatchOutlivesItsNode(t *testing.T) {
	t.Parallel()
	first := proc.StartCluster(t, 3).Nodes[0]
	cmd, await := background(t, "status", "--watch", "--interval", "250ms", "--node", first.RESP)
	await("Reported by node1.*node3 follower")
	first.Kill()
	await("Leader node[23], term \\d+. Reported by node[23] .* node1 is down")
	proc.Must(t, cmd.Process.Signal(os.Interrupt))
	proc.Must(t, cmd.Wait())
}
