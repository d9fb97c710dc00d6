//go:build integration

package programs

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// resetUsedTokens of @upstash/ratelimit deletes by pattern in a script. With several groups it needs a hash tag, and the
// operator learns of a missing one both before and after sharding.
func TestUpstashResetsOnSeveralGroups(t *testing.T) {
	t.Parallel()
	const allReset = "fixed reset\nsliding reset\nbucket reset"
	home := proc.StartCluster(t, 1, "--follower-mode", "forward")
	n := home.Leader()
	reset := func(mode, want string) {
		t.Helper()
		n.MustDo("FLUSHALL")
		cmd := program(home, "node", "upstash_reset.js", n.URL(""), mode)
		cmd.Env = append(cmd.Env, "NODE_PATH="+built("clients/node/node_modules"))
		expectOutput(t, cmd, want)
	}
	counted := func() bool { return !strings.Contains(fmt.Sprint(n.MustDo("INFO", "cluster")), "cross_slot_calls:0\r") }
	status := func() string {
		out, _ := exec.Command(proc.Build(t), "status", "--node", n.RESP).CombinedOutput() // the caller checks the text
		return string(out)
	}

	n.MustDo("CONFIG", "SET", "cross-slot", "count")
	reset("tagged", allReset)
	if reset("prefix", allReset); counted() {
		t.Error("cross-slot count reports the package although it has hash tags")
	}
	if reset("untagged", allReset); !counted() {
		t.Error("cross-slot count does not report the package without hash tags")
	}

	s := proc.ShardedOf(t, home, "--follower-mode", "forward")
	s.Add("g2", 1)
	s.WaitBalanced()
	reset("tagged", allReset)
	reset("prefix", allReset)
	if out := status(); strings.Contains(out, "script-sees-one-group") {
		t.Errorf("status reports the package although it has hash tags:\n%s", out)
	}
	reset("untagged", "fixed failed missed\nsliding failed\nbucket reset")
	proc.Eventually(t, proc.Timeout, "status to name the script", func() error {
		out := status()
		sha := regexp.MustCompile(`\b([0-9a-f]{40})\s+\(SCAN`).FindStringSubmatch(out)
		if sha == nil {
			return fmt.Errorf("it says:\n%s", out)
		}
		if source := fmt.Sprint(n.MustDo("SCRIPT", "SHOW", sha[1])); !strings.Contains(source, "'SCAN'") {
			return fmt.Errorf("it names another script:\n%s", source)
		}
		return n.Logged("script needs a single group", sha[1])
	})
}
