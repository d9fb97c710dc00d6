package fsm

import (
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func (r *rig) set(setting string, n int64) {
	r.t.Helper()
	r.want(setting, r.system(system.SettingsSet(system.Value{Name: setting, N: n})), "+OK")
}

// Each limit follows its setting in scripts, in functions that are already loaded, in reads, and
// after a restore.
func TestScriptLimitsAreSettings(t *testing.T) {
	for _, tt := range []struct {
		setting   string
		low       int64
		body, err string
	}{
		{system.ScriptMaxSteps, 100_000, "for i = 1, 2e5 do end", "script takes more than 100,000 steps"},
		{system.ScriptMaxMemory, 1 << 20, "local s = ('x'):rep(2e6)", "script takes more than 1 MB of memory"},
		{system.ScriptMaxWritten, 1 << 20, "redis.call('del', 'k') redis.call('setrange', 'k', 2e6, 'x')", "script writes more than 1 MB"},
		{system.ScriptMaxReply, 1 << 20, "return ('x'):rep(2e6)", "the script's reply would be longer than 1 MB"},
	} {
		check := func(r *rig, limited bool) {
			t.Helper()
			replies := []string{r.eval(tt.body), r.do("FCALL f 0")}
			if tt.setting != system.ScriptMaxWritten {
				replies = append(replies, r.readArgs("EVAL_RO", tt.body, "0"))
			}
			want := "-ERR " + tt.err + " (see the setting " + tt.setting + ")"
			for i, got := range replies {
				if limited && got != want || !limited && got[0] == '-' {
					t.Errorf("%s, call %d, limited %v: got %.200q", tt.setting, i, limited, got)
				}
			}
		}
		r := newRig(t)
		r.run("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() "+tt.body+" end)")
		check(r, false)
		r.set(tt.setting, tt.low)
		check(r, true)
		check(&rig{t: t, m: r.copy(), index: r.index, now: r.now}, true)
		r.set(tt.setting, 4*tt.low)
		check(r, false)
	}
}

func TestScriptLimitsAreFixedBeforeTheirVersion(t *testing.T) {
	r := rigAt(t, feature.ScriptLimits-1)
	r.want("setting", r.system(system.SettingsSet(system.Value{Name: system.ScriptMaxSteps, N: 1e6})), `-ERR unknown setting "script-max-steps"`)
	r.want("error", r.eval("return ('x'):rep(2^29)"), "-ERR script takes more than 256 MB of memory")
}

// The nightly tier deletes 1.6 million keys, which the default limit does not allow.
func TestMaintenanceScriptRunsWithRaisedLimit(t *testing.T) {
	const purge = `
		local cursor, n = '0', 0
		repeat
			local page = redis.call('scan', cursor, 'match', 'session:*', 'count', 1000)
			for _, key in ipairs(page[2]) do n = n + redis.call('del', key) end
			cursor = page[1]
		until cursor == '0'
		return n`
	keys := tier.Size(4_000, 1_600_000)
	r := newRig(t)
	for i := 0; i < keys; i += 1000 {
		r.run("EVAL", "for i = ARGV[1], ARGV[1] + 999 do redis.call('set', 'session:' .. i, i) end", "0", strconv.Itoa(i))
	}
	r.set(system.ScriptMaxSteps, int64(125*keys))
	if got := r.eval(purge); !strings.Contains(got, system.ScriptMaxSteps) {
		t.Errorf("with the low limit: got %q, want an error that names the setting", got)
	}
	r.set(system.ScriptMaxSteps, 1_000_000_000)
	r.want("with the raised limit", r.eval(purge), ":"+strconv.Itoa(keys))
	r.want("keys left", r.do("DBSIZE"), ":0")
}
