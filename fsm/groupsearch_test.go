package fsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Searching for a group that needs an entry must give the same results as visiting all groups.
func TestGroupSearchChangesNoReply(t *testing.T) {
	for seed := range uint64(12) {
		random, groups := rand.New(rand.NewPCG(seed, 1)), 9+int(seed)
		before, after := &rig{t: t, m: New(), now: start}, newRig(t)
		before.system(system.ClusterInit("test"), system.ClusterVersion(feature.GroupSearch-1))
		do := func(format string, args ...any) {
			t.Helper()
			line := fmt.Sprintf(format, args...)
			after.want(line, after.do(line), before.do(line))
		}
		for g := range groups {
			do("XGROUP CREATE s g%d 0 MKSTREAM", g)
		}
		for last := 3; last < 30; last += 3 {
			ids := func() string {
				return fmt.Sprint("IDS 3 ", last-random.IntN(3), last-random.IntN(3), last+1-random.IntN(4))
			}
			for id := last - 2; id <= last; id++ {
				do("XADD s ACKED MAXLEN 4 %d f v", id)
			}
			for _, g := range random.Perm(groups) {
				do("XREADGROUP GROUP g%d c %s STREAMS s >", g, []string{"", "NOACK", "NOACK"}[random.IntN(3)])
				do("XACKDEL s g%d ACKED %s", g, ids())
			}
			for _, g := range random.Perm(groups) {
				do("XDELEX s ACKED %s", ids())
				if random.IntN(groups) == 0 {
					do([]string{"XDELEX s DELREF %s", "XACKDEL s g0 DELREF %s"}[random.IntN(2)], ids())
					do("XTRIM s DELREF MAXLEN %d", 1+random.IntN(3))
				}
				do("XPENDING s g%d", g)
				do("XACKDEL s g%d ACKED IDS 3 %d %d %d", g, last, last-1, last-2)
			}
			do("XRANGE s - +")
		}
	}
}
