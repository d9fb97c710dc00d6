//go:build nightly

package sharding

import (
	"fmt"
	"strings"
	"testing"
)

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
