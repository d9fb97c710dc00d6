package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
)

func TestOverdrawnKeyspace(t *testing.T) {
	for line, refused := range map[string]bool{
		"RENAME k new": true, "SMOVE set new a": true, "EXPIRE k 100": true, "GETEX k EX 100": true,
		"XREADGROUP GROUP g c STREAMS s >": true, "EVAL return(redis.pcall('RENAME','k','new')) 0": true,
		"EVAL redis.call('DEL','k')redis.call('SET','new',1) 0": true,

		"RENAME k large": false, "EXPIRE lease 100": false, "EXPIRE k 0": false, "PERSIST lease": false, "GETEX k": false,
		"DEL k": false, "SREM set a": false, "XACK s g 1-1": false, "XTRIM s MAXLEN 0": false, "FLUSHALL": false,
	} {
		for _, overdrawn := range []bool{false, true} {
			r := newRig(t)
			for _, setup := range []string{"SETRANGE large 3000000 x", "SET k v", "SET lease v EX 50", "SADD set a b", "XGROUP CREATE s g 0 MKSTREAM"} {
				r.do(setup)
			}
			limits := r.withRoom(-2 << 20)
			limits.MaxMemory, limits.Overdrawn = 1, overdrawn
			if got, _ := r.within(limits, pipelineOf(line)); strings.HasPrefix(got[0], "-") != (refused && overdrawn) {
				t.Errorf("%s, overdrawn %v: got %q", line, overdrawn, got)
			}
		}
	}
}

func TestStateOutsideKeyspaceIsBounded(t *testing.T) {
	library := func(code string) []string { return []string{"FUNCTION", "LOAD", "#!lua name=lNUM\n" + code} }
	for _, tt := range []struct {
		args     []string
		min, max int // accepted calls
		want     string
	}{
		{[]string{"RAFT.SESSION"}, 5000, 10_000, "-OOM"},
		{[]string{"RAFT.IDEMPOTENT", "keyNUM", "EVAL", "return string.rep('x', 1e5)", "0"}, 5, 15, "-TRYAGAIN"},
		{[]string{"FT.DICTADD", "d", "NUM" + strings.Repeat("x", 200)}, 3000, 5000, "-OOM"},
		{[]string{"FT.CREATE", "iNUM", "SCHEMA", strings.Repeat("x", 200), "TAG"}, 50, 400, "-OOM"},
		{library("local s = ('x'):rep(1e5) redis.register_function{function_name='fNUM', callback=function() end, description=s}"), 5, 15, "-OOM"},
		{library("local s = ('x'):rep(8e6) redis.register_function('fNUM', function() return #s end)"), 0, 0, "-OOM"},
	} {
		r, accepted, got := newRig(t), -1, []string{""}
		for ; accepted <= tt.max && !strings.HasPrefix(got[0], "-"); accepted++ {
			var c entry.Command
			for _, arg := range tt.args {
				c.Args = append(c.Args, []byte(strings.ReplaceAll(arg, "NUM", fmt.Sprint(accepted+1))))
			}
			got, _ = r.within(r.withRoom(1<<20), entry.Proposal{Commands: []entry.Command{c}})
		}
		if accepted < tt.min || accepted > tt.max || !strings.HasPrefix(got[0], tt.want) {
			t.Errorf("%q: got %.100q after %d calls, want %s after %d to %d", tt.args, got, accepted, tt.want, tt.min, tt.max)
		}
	}
}
