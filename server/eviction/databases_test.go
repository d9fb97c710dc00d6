package eviction

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// newDatabasesRig returns a rig with 1,000 databases.
func newDatabasesRig(t *testing.T, policy string) *rig {
	r := newRig(t, policy, 0)
	r.system(system.SettingsSet(system.Value{Name: system.Databases, N: 1000}))
	return r
}

// fill writes n keys with a deadline in one entry, and spreads them over dbs databases from first on.
func (r *rig) fill(first, dbs, n int) {
	var ps []api.Content
	for i := range n {
		args := bytes.Fields(fmt.Appendf(nil, "SET k%d:%d v EX %d", r.index, i, 100000+i))
		ps = append(ps, api.Content{DB: first + i%dbs, Commands: []api.Command{{Args: args}}})
	}
	r.log(ps...)
	r.advance(time.Minute)
}

func TestCostIgnoresTheNumberOfDatabases(t *testing.T) {
	for _, policy := range []string{"allkeys-lru", "volatile-lfu", "allkeys-lrm", "allkeys-random", "volatile-ttl"} {
		measure := func(dbs int) func() time.Duration {
			r := newDatabasesRig(t, policy)
			r.fill(1000-dbs, dbs, 3000)
			return func() time.Duration {
				return cputime.Of(func() {
					for range 20 {
						if victims, _ := r.e.choose(100, maxVictims, nil); len(victims) == 0 || !r.e.CanEvict() {
							t.Fatalf("%s: no victims in %d databases", policy, dbs)
						}
					}
				})
			}
		}
		few, many := measure(10), measure(1000)
		a, b := few(), many()
		for i := 0; i < 12 && b > 3*a; i++ { // noise only adds time
			a, b = min(a, few()), min(b, many())
		}
		if b > 3*a+100*time.Microsecond {
			t.Errorf("%s: takes %v with 10 databases, and %v with 1,000", policy, a, b)
		}
	}
}

// Redis samples every database for each victim, so it drains an idle one before it touches the others.
func TestIdleDatabaseGoesFirst(t *testing.T) {
	const idle, keys = 500, 1000
	r := newDatabasesRig(t, "allkeys-lru")
	r.fill(idle, 1, keys)
	size := r.m.Bytes()
	r.fill(0, 100, 9*keys)
	r.s.MaxMemory.Store(r.m.Bytes() - size/2)
	r.log()
	r.m.WithCandidates(func(c *evict.Candidates) {
		if left := c.Len(idle, false); left > keys*7/10 {
			t.Errorf("the idle database has %d of its %d keys, want about half", left, keys)
		}
	})
}
