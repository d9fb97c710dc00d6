//go:build integration

package restores

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func start(t *testing.T, flags ...string) *proc.Node {
	return proc.NewNode(t, "n1", append(flags, "--leader-wait=30s", "--enable-debug-command=yes")...).Start().WaitReady(proc.Timeout)
}

// do runs commands, and returns the last reply or error as text.
func do(n *proc.Node, lines ...string) (text string) {
	for _, line := range lines {
		var args []any
		for word := range strings.FieldsSeq(line) {
			args = append(args, word)
		}
		reply, err := n.Do(args...)
		if err != nil {
			return "error: " + err.Error()
		}
		text = fmt.Sprint(reply)
	}
	return text
}

func match(text, pattern string) error {
	if !regexp.MustCompile("(?s)" + pattern).MatchString(text) {
		return fmt.Errorf("got %s\nwant %s", text, pattern)
	}
	return nil
}

func wantReply(t *testing.T, n *proc.Node, pattern string, lines ...string) {
	t.Helper()
	proc.Must(t, match(do(n, lines...), pattern))
}

func await(t *testing.T, pattern string, get func() string) {
	t.Helper()
	proc.Eventually(t, 2*proc.Timeout, pattern, proc.WithBackoff(func() error { return match(get(), pattern) }))
}

func awaitReply(t *testing.T, n *proc.Node, pattern, line string) {
	t.Helper()
	await(t, pattern, func() string { return do(n, line) })
}

func awaitArchived(t *testing.T, n *proc.Node) {
	t.Helper()
	awaitReply(t, n, "archive_restorable:1.*archive_lag_ms:0", "INFO persistence")
}

// tool runs a subcommand, and returns its exit status, a colon and its output.
func tool(t *testing.T, in io.Reader, args ...string) string {
	cmd := exec.CommandContext(t.Context(), proc.Build(t), args...)
	cmd.Env, cmd.Stdin = proc.Environ(), in
	out, _ := cmd.CombinedOutput()
	return fmt.Sprintf("%d:%s", cmd.ProcessState.ExitCode(), out)
}

func wantTool(t *testing.T, pattern string, args ...string) string {
	t.Helper()
	out := tool(t, nil, args...)
	if err := match(out, "^"+pattern); err != nil {
		t.Fatalf("raftkv %q: %v", args, err)
	}
	return out
}

func backUp(t *testing.T, n *proc.Node) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "backup.rdb")
	wantTool(t, "0:", "backup", file, "--node", n.RESP)
	return file
}
