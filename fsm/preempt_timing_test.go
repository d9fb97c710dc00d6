//go:build timing

package fsm

import (
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// TestCommandsCanBePreempted runs the price cases with one huge member or value in each key. The
// garbage collector must be able to stop the world at any time, or a leader misses its heartbeats.
func TestCommandsCanBePreempted(t *testing.T) {
	const size, maxWait, maxTries = 64 << 20, 20 * time.Millisecond, 3
	only, multiplies := regexp.MustCompile(*onlyCases), regexp.MustCompile(`\d\*|-1000`)
	p := newPriceRig(t, priceData{members: 3, width: size, onlyOne: true}, feature.Newest)
	check := func(line string, calls func() [][]string) {
		if !only.MatchString(line) || multiplies.MatchString(line) || line == "FLUSHALL" {
			return
		}
		var wait, took time.Duration
		for try := 0; try == 0 || try < maxTries && wait > maxWait; try++ {
			p.reset()
			p.index++
			batch := &entry.Batch{Version: feature.Newest, Now: p.now, Proposals: []entry.Proposal{{Commands: commandsOf(calls())}}}
			debug.FreeOSMemory() // page faults make a copy much slower
			wait = longestStop(func() {
				took = cputime.Of(func() { p.m.Apply(Position{Index: p.index, Term: 1}, batch, []*resp.Writer{resp.NewWriter(2, nil)}) })
			})
		}
		report := t.Logf
		if wait > maxWait {
			report = t.Errorf
		}
		report("%d ms without preemption, %d ms in all: %s", wait.Milliseconds(), took.Milliseconds(), line)
	}
	for _, line := range priceCases(t) {
		check(line, func() [][]string { return p.parse(line).calls })
	}
	for _, text := range []string{
		"return ARGV[1]", "return #(ARGV[1] .. 'x')", "return #table.concat(ARGV)", "return #('x'):rep(#ARGV[1])", "return redis.sha1hex(ARGV[1])",
		"return #ARGV[1]:sub(2)", "return #redis.call('get', 'string')", "redis.call('hset', 'k', 'f', ARGV[1]) redis.call('hset', 'k', 'f', 1)",
	} {
		check(text, func() [][]string { return [][]string{{"EVAL", text, "0", strings.Repeat("x", size)}} })
	}
	check("DEBUG DIGEST", func() [][]string { return [][]string{{"DEBUG", "DIGEST-VALUE", "string", "list"}} })
}

// longestStop repeatedly stops the world while fn runs, and returns the most CPU time that one
// attempt took.
func longestStop(fn func()) (longest time.Duration) {
	var done atomic.Bool
	var watcher sync.WaitGroup
	watcher.Go(func() {
		var stats runtime.MemStats
		for !done.Load() {
			longest = max(longest, cputime.Of(func() { runtime.ReadMemStats(&stats) }))
			time.Sleep(time.Millisecond)
		}
	})
	fn()
	done.Store(true)
	watcher.Wait()
	return longest
}
