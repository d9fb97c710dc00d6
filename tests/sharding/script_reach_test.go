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

func TestStatusNamesScriptsThatSeeOneGroup(t *testing.T) {
	t.Parallel()
	r := startRouted(t, 2, 2)
	follower := r.Home.Follower()
	r.Admin("FUNCTION", "LOAD", "REPLACE", `#!lua name=lib
		local function count() return #redis.call('KEYS', '*') end
		redis.register_function('count_keys', count)
		redis.register_function{function_name = 'read_keys', callback = count, flags = {'no-writes'}}`)
	var wanted, unwanted []string
	// script returns a script that no other case runs, and adds its name to a list.
	script := func(list *[]string, call string) string {
		text := fmt.Sprintf("redis.call(%s)return(0)--%d", call, len(wanted)+len(unwanted))
		*list = append(*list, scriptSHA(text))
		return text
	}
	// check compares what each group reports, and then clears the records.
	check := func() {
		t.Helper()
		for _, group := range r.Groups {
			wantStatusToName(t, group.Follower(), append(wanted, "script-sees-one-group"), unwanted)
		}
		for _, group := range r.Groups {
			for _, n := range group.Nodes {
				n.MustDo("CONFIG", "RESETSTAT")
			}
		}
		wanted, unwanted = nil, append(unwanted, wanted...)
	}
	for _, tag := range r.tags {
		for _, n := range r.Home.Nodes {
			c, keys := dialPlain(t, n), " 1 "+tag
			c.do("EVAL "+script(&wanted, "'scan',0")+keys, "0")
			c.do("EVAL_RO "+script(&wanted, "'keys','*'")+keys, "0")
			c.do("MULTI; EVAL "+script(&wanted, "'dbsize'")+keys+"; EXEC", "OK; QUEUED; [0]")
			c.do("RAFT.FENCE EVAL "+script(&wanted, "'randomkey'")+keys, "[0 …")
			for _, command := range []string{"EVALSHA", "EVALSHA_RO"} {
				sha := fmt.Sprint(n.MustDo("SCRIPT", "LOAD", script(&wanted, "'scan',0,'match','user:*'")))
				c.do(command+" "+strings.ToUpper(sha)+keys, "0")
			}
			wantPosted(t, n, "200", "/", "EVAL", script(&wanted, "'scan',0"), 1, tag)
			wantPosted(t, n, "200", "/multi-exec", []any{"EVAL_RO", script(&wanted, "'scan',0"), 1, tag})
			c.do("EVAL "+script(&unwanted, "'scan',0,'match',KEYS[1]")+keys+":*", "0")
			c.do("EVAL "+script(&unwanted, "'get',KEYS[1]")+keys, "0")
		}
		check()
	}
	dialPlain(t, follower).do("FCALL count_keys 1 "+r.tags["g2"]+"; FCALL_RO read_keys 1 "+r.tags["home"], "0; 0")
	dialPlain(t, follower).do("CLIENT CAPA redirect; EVAL "+script(&wanted, "'dbsize'")+" 0", "OK; 0")
	dialPlain(t, follower).do("CLIENT CAPA one-group; EVAL "+script(&unwanted, "'dbsize'")+" 0", "OK; 0")
	wanted = append(wanted, "count_keys", "read_keys")
	check()
	wantStatusToName(t, follower, nil, []string{"script-sees-one-group"})
}
