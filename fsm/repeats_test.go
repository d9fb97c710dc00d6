package fsm

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/tier"
)

const tooManyRepeats = "-ERR repeated arguments would make this command read more than 100,000 elements again"

func TestRepeatedArgumentsAreLimited(t *testing.T) {
	fill := func(r *rig) {
		r.do(numbered("SADD s", "m#", 1000), numbered("RPUSH l", "#", 1000), "SETRANGE b 1023999 x", "XGROUP CREATE x g 0 MKSTREAM")
		r.do(strings.Split(numbered("XADD x 1-0 a b", ",XADD x 2-# a b", 999), ",")...)
		r.do("XREADGROUP GROUP g c COUNT 1 STREAMS x >", "PFADD p a", "PFDEBUG TODENSE p")
	}
	r, old := rigAt(t, feature.ExactLimits-1), rigAt(t, feature.RepeatedStreams-1)
	fill(r)
	fill(old)
	for _, tt := range []struct {
		most int // the most repeats that are allowed
		line func(n int) string
	}{
		{102, func(n int) string { return numbered(numbered("XREADGROUP GROUP g c STREAMS", "x", n), "0", n) }},
		{102, func(n int) string {
			return numbered(numbered("XREADGROUP GROUP g c COUNT 1 CLAIM 0 STREAMS", "x", n), ">", n)
		}},
		{102, func(n int) string { return numbered("SUNIONSTORE s", "s", n) }},
		{102, func(n int) string { return numbered("SINTERSTORE d", "s", n) }},
		{102, func(n int) string { return numbered("SDIFFSTORE d", "s", n) }},
		{102, func(n int) string { return numbered("ZUNIONSTORE d "+strconv.Itoa(n), "s", n) }},
		{102, func(n int) string { return numbered("ZINTERSTORE d "+strconv.Itoa(n), "s", n) }},
		{102, func(n int) string { return numbered("ZDIFFSTORE d "+strconv.Itoa(n), "s", n) }},
		{102, func(n int) string { return numbered("BITOP OR d", "b", n) }},
		{164, func(n int) string { return numbered("SORT l LIMIT 0 1", "GET k*", n) }},
	} {
		if got := r.do(tt.line(tt.most)); strings.HasPrefix(got, "-") {
			t.Errorf("%.40s at the limit: %.100s", tt.line(tt.most), got)
		}
		line, counter := tt.line(tt.most+1), r.m.keys.Counter()
		if got := r.do(line); got != tooManyRepeats || r.m.keys.Counter() != counter {
			t.Errorf("%.40s above the limit: %.100s", line, got)
		}
		if got := old.do(line); strings.HasPrefix(got, "-") {
			t.Errorf("%.40s in the previous version: %.100s", line, got)
		}
	}
	r.want("PFMERGE", r.do(numbered("PFMERGE d2", "p", 10_000)), tooManyRepeats)
	r.want("distinct keys", r.do(numbered("SUNIONSTORE d s", "missing#", 500)), ":1000")
}

// repeatsRig returns a rig with large values of each type, and a consumer with ten pending entries.
func repeatsRig(t *testing.T, version uint64) *rig {
	r := rigAt(t, version)
	r.do(numbered("SADD s", "m#", 2000), numbered("SADD t", "m1#", 2000), "SADD one m1", numbered("RPUSH l", "#", 2000), "SET k0 v",
		"SETRANGE b 2047998 xy", "SETRANGE c 2047999 ab", "PFADD p a b", "PFDEBUG TODENSE p", "XGROUP CREATE x g 0 MKSTREAM")
	r.do(strings.Split(numbered("XADD x 1-0 a b", ",XADD x 2-# a b", 1999), ",")...)
	r.do("XREADGROUP GROUP g c COUNT 10 STREAMS x >")
	return r
}

// A harmless call has the result that it had before there was a limit.
func TestHarmlessRepeatsRun(t *testing.T) {
	lines := []string{
		numbered("SUNIONSTORE d t", "s", 60), numbered("SINTERSTORE d", "s t", 60),
		numbered("SDIFFSTORE d t", "s", 60), numbered("SDIFFSTORE d s t", "s", 60),
		numbered("ZDIFFSTORE d 61 t", "s", 60), numbered("ZDIFFSTORE d 60", "s", 60) + " junk",
		numbered(numbered("ZUNIONSTORE d 60", "s", 60)+" WEIGHTS", "0.#", 60),
		numbered("ZINTERSTORE d 100001 one", "s", 100_000), numbered("SUNIONSTORE d l", "s", 60),
		numbered("PFMERGE d", "p", 8400), numbered("SORT l LIMIT 0 2", "GET k*", 20_000) + " STORE d",
		numbered(numbered("XREADGROUP GROUP g c STREAMS", "x", 2000), "0", 2000),
		numbered(numbered("XREADGROUP GROUP g c STREAMS", "x", 2000), ">", 2000),
		numbered(numbered("XREADGROUP GROUP g c COUNT 1 CLAIM 0 STREAMS", "x", 2000), ">", 2000),
	}
	for _, op := range strings.Fields("AND OR XOR NOT DIFF DIFF1 ANDOR ONE") {
		lines = append(lines, numbered("BITOP "+op+" d c", "b", 60), numbered("BITOP "+op+" d b c", "b", 60))
	}
	r, strict, old := repeatsRig(t, feature.Newest), repeatsRig(t, feature.ExactLimits-1), repeatsRig(t, feature.RepeatedStreams-1)
	for _, line := range tier.Sample(5, lines) {
		name := fmt.Sprintf("%.40s", line)
		strict.want(name, strict.do(line), tooManyRepeats)
		calls := []string{line, "DEBUG DIGEST-VALUE d", "DEL d"}
		if got, want := r.do(calls...), old.do(calls...); got != want {
			t.Errorf("%s: got %.200q, want %.200q", name, got, want)
		}
	}
}

func TestRedundantKeysCostNothing(t *testing.T) {
	r := repeatsRig(t, feature.Newest)
	for _, line := range []string{
		numbered("SUNIONSTORE d", "s", 10_000), numbered("SINTERSTORE d s", "t", 10_000), numbered("SDIFFSTORE d s", "t", 10_000),
		numbered("ZDIFFSTORE d 10001 s", "t", 10_000), numbered("BITOP XOR d", "b", 10_000), numbered("PFMERGE e", "p", 10_000),
	} {
		budget := r.withRoom(100e6)
		budget.Steps = 1_000_000
		if got, cut := r.within(budget, pipelineOf(line, "INCR n")); cut.Set || got[0][0] == '-' {
			t.Errorf("%.40s: got %q, cut %+v; want success within the entry's steps", line, got, cut)
		}
	}
}

func TestHarmfulRepeatsAreRejected(t *testing.T) {
	r := repeatsRig(t, feature.Newest)
	for _, line := range []string{
		numbered("ZUNIONSTORE d 20000", "s", 20_000), numbered("ZINTERSTORE d 100000", "s", 100_000),
		numbered("SORT l", "GET k*", 20_000), numbered("SORT l STORE d", "GET #", 20_000),
		numbered(numbered("XREADGROUP GROUP g c STREAMS x", "x", 1000)+" >", "0", 1000),
		numbered(numbered("XREADGROUP GROUP g other CLAIM 0 STREAMS", "x", 1000), ">", 1000),
	} {
		r.wantLimit(words(line), tooManyRepeats)
	}
}
