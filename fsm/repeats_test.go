package fsm

import (
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestRepeatedArgumentsAreLimited(t *testing.T) {
	const tooMany = "-ERR repeated arguments would make this command read more than 100,000 elements again"
	fill := func(r *rig) {
		r.do(numbered("SADD s", "m#", 1000), numbered("RPUSH l", "#", 1000), "SETRANGE b 1023999 x", "XGROUP CREATE x g 0 MKSTREAM")
		r.do(strings.Split(numbered("XADD x 1-0 a b", ",XADD x 2-# a b", 999), ",")...)
		r.do("XREADGROUP GROUP g c COUNT 1 STREAMS x >", "PFADD p a", "PFDEBUG TODENSE p")
	}
	r, old := newRig(t), &rig{t: t, m: New(), now: start}
	old.system(system.ClusterInit("test"), system.ClusterVersion(feature.RepeatedStreams-1))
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
		if got := r.do(line); got != tooMany || r.m.keys.Counter() != counter {
			t.Errorf("%.40s above the limit: %.100s", line, got)
		}
		if got := old.do(line); strings.HasPrefix(got, "-") {
			t.Errorf("%.40s in the previous version: %.100s", line, got)
		}
	}
	r.want("PFMERGE", r.do(numbered("PFMERGE d2", "p", 10_000)), tooMany)
	r.want("distinct keys", r.do(numbered("SUNIONSTORE d s", "missing#", 500)), ":1000")
}
