//go:build integration

package fsm

import (
	"strings"
	"testing"
)

// A script that runs as a read sees the state and changes nothing.
func TestScriptsAsReads(t *testing.T) {
	r := newRig(t)
	r.do("SET k v", "SELECT 1")
	r.doIn(1, "SET k other")
	for _, tt := range []struct{ script, want string }{
		{"return redis.call('get', 'k')", "$1 v"},
		{"redis.call('select', 1) return redis.call('get', 'k')", "$5 other"},
		{"return redis.pcall('set', 'k', 'x')", "-ERR Write commands are not allowed from read-only scripts."},
		{"return redis.pcall('publish', 'k', 'x')", "-ERR Write commands are not allowed from read-only scripts."},
		{"while true do end", "-ERR script takes more than 200,000,000 steps"},
	} {
		got := r.readArgs("EVAL_RO", tt.script, "0")
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.script, got, tt.want)
		}
	}
	r.want("SCRIPT FLUSH as a read", r.readArgs("SCRIPT", "FLUSH"), "-ERR a command that writes cannot run as a read")
	if r.m.scripts.Cache.Len() != 0 {
		t.Error("a read changed the script cache")
	}
}
