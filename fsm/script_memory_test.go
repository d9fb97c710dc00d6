package fsm

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
)

// A script's memory is released when it ends, not when the next one starts.
func TestLargeRunsLeaveNothing(t *testing.T) {
	r := newRig(t)
	before := heapInUse()
	for _, script := range []string{
		"return #string.rep('x', 1e8)",
		"local t = {} for i = 1, 1e6 do t[i] = i end return #t",
		"local t = {} for i = 1, 40 do t[i] = string.rep(tostring(i), 1e6) end return #t",
	} {
		if reply := r.run("EVAL", script, "0"); reply[0] != ':' {
			t.Fatal(reply)
		}
		if more := heapInUse() - before; more > 8<<20 {
			t.Errorf("%s: %d MB are left", script, more>>20)
		}
	}
	runtime.KeepAlive(r)
}

// A substring is charged at its own length, so it must not keep its parent string alive, even
// indirectly.
func TestSubstringsDoNotPinParents(t *testing.T) {
	r := newRig(t)
	before, during := heapInUse(), int64(0)
	cmd := entry.Command{Args: [][]byte{[]byte("EVAL"), []byte(`
		local pieces = {}
		for i = 1, 40 do
			local s = ('x'):rep(1e6)
			while #s > 100 do s = s:sub(1, #s / 2 + 1) end
			pieces[i] = s
		end
		redis.log(redis.LOG_NOTICE, 'now')`), []byte("0")}}
	cmd.Caller = &entry.Caller{Observer: onLog{do: func() { during = heapInUse() }}}
	r.want("the script", r.apply(entry.Proposal{Commands: []entry.Command{cmd}})[0], "$-1")
	if more := during - before; during == 0 || more > 8<<20 {
		t.Errorf("40 short strings take %d MB", more>>20)
	}
}

// onLog is an observer that runs a function when the script calls redis.log.
type onLog struct {
	entry.Observer
	do func()
}

func (w onLog) Logged(int, string) { w.do() }

func heapInUse() int64 {
	var s runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

// The cost of loading a script or calling a function does not grow with their number.
func TestManyScripts(t *testing.T) {
	r := newRig(t)
	const scripts, libraries = 10_000, 100
	n := 0
	load := func() { n++; r.run("SCRIPT", "LOAD", fmt.Sprint("return ", n)) }
	first := allocatedBy(load, 100)
	allocatedBy(load, scripts)
	if last := allocatedBy(load, 100); last > 2*first {
		t.Errorf("SCRIPT LOAD allocates %d bytes at first, and %d beside %d scripts", first, last, scripts)
	}
	for i := range libraries {
		r.run("FUNCTION", "LOAD", fmt.Sprintf("#!lua name=l%d\nredis.register_function('f%[1]d', function() return 1 end)", i))
	}
	call := func() { n++; r.want("FCALL", r.run("FCALL", fmt.Sprint("f", n%libraries), "0"), ":1") }
	if first, again := allocatedBy(call, libraries), allocatedBy(call, libraries); again > first/4 {
		t.Errorf("FCALL allocates %d bytes with the loading of its library, and %d the next time", first, again)
	}
}

// allocatedBy calls fn n times, and returns how many bytes one call allocates.
func allocatedBy(fn func(), n int) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range n {
		fn()
	}
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc-before.TotalAlloc) / n
}
