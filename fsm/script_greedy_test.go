package fsm

import (
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
)

// Every node runs each script, and reruns it after a restart. A script that gets time or memory
// without being charged would take the cluster down permanently. These tests search for such
// scripts.

// spend runs a script and returns its reply, CPU time and total allocation.
func (r *rig) spend(text string, args ...string) (reply string, took time.Duration, allocated int) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	allocated = allocatedBy(func() {
		began := threadTime()
		reply = r.run(append([]string{"EVAL", text, "0"}, args...)...)
		took = threadTime() - began
	}, 1)
	return reply, took, allocated
}

func threadTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(1, &u) // RUSAGE_THREAD
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// usualStep measures the duration of a step in a benign script. It is nominally 10 ns, but longer
// on slow machines and under the race detector.
func usualStep(t testing.TB) time.Duration {
	const steps = 1_000_000
	r := newRig(t)
	r.m.scripts.Runner.Limits = lua.Limits{Steps: steps, Memory: 4 << 20}
	_, took, _ := r.spend("while true do pcall(function() tostring({}) end) end")
	return took / steps
}

// checkCharged checks that a script hits a limit before it uses much more than the limits allow.
func (r *rig) checkCharged(text string, args ...string) {
	r.t.Helper()
	const slack = 50
	limits := r.m.scripts.Runner.Limits
	reply, took, allocated := r.spend(text, args...)
	if !strings.HasPrefix(reply, "-ERR script ") {
		r.t.Errorf("%.300s: got %.200q, want a limit", text, reply)
	}
	// A virtual machine can charge a pause to the process, so a script fails only if it is slow three times.
	for runs := 1; ; runs++ {
		perStep := took / time.Duration(limits.Steps)
		if perStep <= slack*10*time.Nanosecond || perStep <= slack*usualStep(r.t) {
			break
		}
		if runs == 3 {
			r.t.Errorf("%.300s: %v for each step", text, perStep)
			break
		}
		_, took, _ = r.spend(text, args...)
	}
	if allocated > 12*limits.Memory+128*limits.Steps {
		r.t.Errorf("%.300s: %d MB were allocated", text, allocated>>20)
	}
}

// A long pattern is expensive even on empty text, and some strings almost match in many places.
func TestSearchesPay(t *testing.T) {
	r := newRig(t)
	r.m.scripts.Runner = script.Runner{Limits: lua.Limits{Steps: 600_000, Memory: 32 << 20}}
	long, unit := strings.Repeat("x", 8e6), "ab"+strings.Repeat("x", 18)
	r.checkCharged("while true do string.find('', ARGV[1]) end", long[:1e5]+".")
	r.checkCharged("while true do string.match('', ARGV[1]) end", long)
	r.checkCharged("while true do string.format('%.1s', ARGV[1]) end", long)
	r.checkCharged("while true do string.find(ARGV[1], ARGV[2], 1, true) end", strings.Repeat(unit, 1e5), strings.Repeat(unit, 5e4)+"z")
}

// Raising an error scans the code and the stack for names and lines.
func TestErrorsPay(t *testing.T) {
	r := newRig(t)
	r.m.scripts.Runner = script.Runner{Limits: lua.Limits{Steps: 1_000_000, Memory: 4 << 20}}
	r.checkCharged("local function f(n) if n > 0 then f(n - 1) end while true do pcall(error, 'x', 1e6) end end f(16000)")
	r.checkCharged("local function f(t) t." + strings.Repeat("x", 500_000) + "() end while true do pcall(f, {}) end")
}

// large makes keys of all types with 20,000 members each.
const large = `
	for i = 1, 20000 do
		redis.call('sadd', 'set', i) redis.call('sadd', 'other', -i) redis.call('rpush', 'list', i) redis.call('hset', 'hash', i, i)
		redis.call('geoadd', 'zset', i / 1000, 0, i) redis.call('xadd', 'stream', i, 'f', 'v') redis.call('set', i, i)
	end
	redis.call('xgroup', 'create', 'stream', 'g', 0) redis.call('xreadgroup', 'group', 'g', 'c', 'streams', 'stream', '>')
	redis.call('setrange', 'text', 1e6, 'x') redis.call('hset', 'hash', 'long', redis.call('get', 'text'))
	redis.call('sadd', 'small', 1)`

// A command that stops early is not charged for all of a large key.
func TestQuickCommandsAreCheap(t *testing.T) {
	r := newRig(t)
	r.want("filling", r.eval(large), "$-1")
	r.m.scripts.Runner = script.Runner{Limits: lua.Limits{Steps: 100_000, Memory: 4 << 20}}
	for _, call := range []string{
		"'lpos', 'list', 5", "'lrem', 'list', 1, i", "'lrem', 'list', -1, 20001 - i", "'linsert', 'list', 'after', 101, 'x'",
		"'bitcount', 'text', 0, 7", "'bitpos', 'text', 0", "'xpending', 'stream', 'g'", "'xpending', 'stream', 'g', '-', '+', 1",
		"'sdiff', 'small', 'set'", "'zrangestore', 'k', 'zset', 0, 1", "'geosearch', 'zset', 'fromlonlat', 1, 0, 'byradius', 100, 'm'",
	} {
		r.want(call, r.eval("for i = 1, 100 do redis.call("+call+") end"), "$-1")
	}
}
