package fsm

import "testing"

// TestScriptsUseTheSame: what a script uses does not depend on what ran before it. Otherwise a node
// that was restarted would reach a limit at another instruction.
func TestScriptsUseTheSame(t *testing.T) {
	scripts := []string{
		"return 1", "return {KEYS[1]}", "return redis.pcall('foo')", "return redis.call('set', 'a', 'b')", "return string.rep('x', 2^29)",
		"local t = {} for i = 1, 300 do t[i] = {} end return #t", "return pcall(error, 'x')", "x = 1", "return cjson.encode({1, 2})",
		"redis.setresp(3) return redis.call('zrange', 'z', 0, -1, 'withscores')", "return coroutine.wrap(function() return 1 end)()",
	}
	use := func(r *rig, text string) (steps, bytes int) {
		r.do("FLUSHALL") // a new key costs more than one that is there
		r.eval(text)
		return r.m.scripts.runner.Steps, r.m.scripts.runner.Bytes
	}
	for _, script := range scripts {
		steps, bytes := use(newRig(t), script)
		for _, first := range scripts {
			r := newRig(t)
			use(r, first)
			if s, b := use(r, script); s != steps || b != bytes {
				t.Errorf("%s: %d steps and %d bytes, after %s %d and %d", script, steps, bytes, first, s, b)
			}
		}
	}
}
