// Package disk tests what happens when disks fail: damaged files, lost power, and a majority
// whose data is lost for good.
package disk

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
)

var ctx = context.Background()

// slowElections are flags with which a stall of a second does not change the leader.
var slowElections = []string{"--network", "wan"}

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

// raftkv runs a subcommand and returns what it printed, and its exit status.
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
