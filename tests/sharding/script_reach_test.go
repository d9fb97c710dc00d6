//go:build integration

package sharding

import (
	"crypto/sha1"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func scriptSHA(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) }

// wantStatusToName waits until raftkv status names exactly the wanted scripts, among those and the unwanted ones.
func wantStatusToName(t *testing.T, n *proc.Node, wanted, unwanted []string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "status to name the scripts", func() error {
		out, err := exec.Command(proc.Build(t), "status", "--node", n.RESP).CombinedOutput()
		for _, name := range wanted {
			if !strings.Contains(string(out), name) {
				return fmt.Errorf("it lacks %s:\n%s", name, out)
			}
		}
		for _, name := range unwanted {
			if strings.Contains(string(out), name) {
				return fmt.Errorf("it has %s:\n%s", name, out)
			}
		}
		return err
	})
}

func TestCountNamesScriptsThatWouldSeeOneGroup(t *testing.T) {
	t.Parallel()
	cluster := proc.StartCluster(t, 2)
	leader, follower := cluster.Leader(), cluster.Follower()
	leader.MustDo("CONFIG", "SET", "cross-slot", "count")
	cluster.WaitCaughtUp(follower)
	calls := 0
	for i, tt := range []struct {
		node       *proc.Node
		call, keys string
		counted    bool
	}{
		{leader, "'scan',0", "1 k", true},
		{follower, "'dbsize'", "0", true}, // the leader runs it for the follower
		{leader, "'keys','{b}*'", "1 {a}", true},
		{leader, "'keys','*{a}*'", "1 {a}", true},
		{leader, "'scan',0,'match','{a}*','match','*'", "1 {a}", true},
		{leader, "'keys','{a}*'", "0", true},
		{leader, "'keys','x:{a}*'", "1 {a}", false},
		{leader, "'scan',0,'count',5,'MATCH',KEYS[1]", "1 {a}:*", false},
		{leader, "'scan',0,'match',KEYS[1]", "1 literal", false},
	} {
		script := fmt.Sprintf("redis.call(%s)return(%d)", tt.call, i)
		dialPlain(t, tt.node).do("EVAL "+script+" "+tt.keys, fmt.Sprint(i))
		if tt.counted {
			calls++
			leader.AwaitLog(t, "script needs a single group", scriptSHA(script))
		}
		if want := fmt.Sprintf("cross_slot_calls:%d\r", calls); !strings.Contains(fmt.Sprint(leader.MustDo("INFO", "cluster")), want) {
			t.Fatalf("after %s, INFO lacks %q", script, want)
		}
	}
}
