//go:build integration

package cli

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/support/ports"
)

// The data of a plain run grows to two groups, which then restart.
func TestRunLocalGroups(t *testing.T) {
	t.Parallel()
	dir, base := t.TempDir(), ports.Row(t, 24)
	args := strings.Fields(fmt.Sprint("run-local --network wan --port ", base, " --http-port ", base+18, " --raft-port ", ports.Row(t, 6), " --groups"))
	const key = "http://127.0.0.1:%d/key/a" // slot 15495, which moves to g2
	for _, groups := range []string{"1", "2", "2"} {
		run := start(t, dir, append(args, groups)...)
		run.waitFor("Ctrl-C stops all")
		if printed, _ := run.output(); groups == "1" {
			request(t, "PUT", fmt.Sprintf(key, base+18), `{"value": "kept"}`)
		} else if got := request(t, "GET", fmt.Sprintf(key, base+21), ""); strings.Count(printed, " 8192 ") < 6 || !strings.Contains(got, "kept") {
			t.Errorf("got %s after:\n%s", got, printed)
		}
		_ = run.cmd.Process.Signal(syscall.SIGINT)
		if code, text := run.wait(waitTimeout); code != exitOK {
			t.Fatalf("exit code %d\n%s", code, text)
		}
	}
	if code, text := start(t, dir, append(args, "1")...).wait(waitTimeout); code != exitError || !strings.Contains(text, "make run GROUPS=2") {
		t.Errorf("with too few groups: exit code %d\n%s", code, text)
	}
}
