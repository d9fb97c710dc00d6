//go:build integration

// Package disk tests disk failures: corrupt files, power loss, and permanent loss of a majority.
package disk

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

var ctx = context.Background()

func TestMain(m *testing.M) {
	tmpdir.UseDisk()
	os.Exit(proc.Main(m))
}

// raftkv runs a subcommand and returns its output and exit status.
func raftkv(t testing.TB, args ...string) (out string, status int) {
	t.Helper()
	cmd := exec.Command(proc.Build(t), args...)
	text, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "goroutine ") {
		t.Errorf("raftkv %v panicked:\n%s", args, text)
	}
	return string(text), cmd.ProcessState.ExitCode()
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}
