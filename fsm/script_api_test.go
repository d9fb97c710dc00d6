package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// The same Machine, with its cached interpreters, must change its replies exactly at the upgrade.
func TestScriptAPIFollowsClusterVersion(t *testing.T) {
	tests := []struct{ script, before, after string }{
		{"return server.call('ECHO', 'a')", "nonexistent global variable 'server'", "$1 a"},
		{"return type(os.clock())", "nonexistent global variable 'os'", "number"},
		{"return {redis.REDIS_VERSION, redis.REDIS_VERSION_NUM}", "7.2.11 :459275", "7.4.7 :459783"},
		{"return tostring(redis.VALKEY_VERSION_NUM)", "nil", "590080"},
		{"return redis.log(7, 'y')", "Invalid debug level", "Invalid log level"},
		{"return redis.call('INFO'):match('redis_version:(%S+)')", "not allowed from script", "$5 7.4.7"},
		{"return redis.call('INFO', 'SERVER'):match('redis_version:(%S+)')", "not allowed from script", "$5 7.4.7"},
		{"return redis.call('INFO', 'server', 'memory')", "not allowed from script", "only the server section"},
		{"return tostring(redis.acl_check_cmd('INFO'))", "false", "true"},
		{"return #redis.call('SCRIPT', 'HELP')", ":13", ":15"},
		{"redis.call('OBJECT', 'HELP') return {redis.call('OBJECT', 'ENCODING', 'none')}", "*1 $-1", "*1 $-1"},
		{"return redis.call('OBJECT', 'HELP')[8]", "for how many seconds", "since a key was last used"},
	}
	r := rigAt(t, feature.ScriptAPI-1)
	for _, upgraded := range []bool{false, true} {
		for _, tt := range tests {
			want := tt.before
			if upgraded {
				want = tt.after
			}
			for _, got := range []string{r.eval(tt.script), r.readArgs("EVAL_RO", tt.script, "0")} {
				if !strings.Contains(got, want) {
					t.Errorf("%s, upgraded %v: got %.200q, want %q", tt.script, upgraded, got, want)
				}
			}
		}
		if got := r.do("SCRIPT HELP", "SCRIPT EXISTS x", "SCRIPT SHOW x"); !strings.Contains(got, "*1 :0 -") || strings.Contains(got, "NOSCRIPT") != upgraded {
			t.Errorf("upgraded %v: %s", upgraded, got)
		}
		r.system(system.ClusterVersion(feature.ScriptAPI))
	}
}

// A restored node runs each library's code again, and must get the same functions as its peers.
func TestLibraryKeepsItsAPI(t *testing.T) {
	const library = "#!lua name=%s\nredis.register_function('%[1]s' .. redis.REDIS_VERSION_NUM, function() return redis.REDIS_VERSION end)"
	const valkey = "#!lua name=valkey\nserver.register_function('name', function() return server.call('ECHO', server.SERVER_NAME) end)"
	r := rigAt(t, feature.ScriptAPI-1)
	r.run("FUNCTION", "LOAD", fmt.Sprintf(library, "old"))
	if got := r.run("FUNCTION", "LOAD", valkey); got[0] != '-' {
		t.Errorf("a library that uses server loads before its version: %s", got)
	}
	r.system(system.ClusterVersion(feature.ScriptAPI))
	r.run("FUNCTION", "LOAD", fmt.Sprintf(library, "new"))
	r.run("FUNCTION", "LOAD", valkey)
	for _, r := range []*rig{{t: t, m: r.copy(), index: r.index, now: r.now}, r} {
		r.want("calls", r.do("FCALL old459275 0", "FCALL new459783 0", "FCALL name 0"), "$6 7.2.11 $5 7.4.7 $6 raftkv")
	}
}

func TestClockCountsSteps(t *testing.T) {
	const wait = "local from, n = os.clock(), 0 while os.clock() - from < 0.001 do n = n + 1 end return n"
	r := newRig(t)
	first := r.eval(wait)
	if first[0] != ':' || len(first) < 4 {
		t.Fatalf("got %s, want thousands of iterations", first)
	}
	r.want("second run", r.eval(wait), first)
	r.want("another replica", newRig(t).eval(wait), first)
}
