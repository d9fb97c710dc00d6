//go:build integration && nightly

package limits

import (
	"math/rand/v2"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Work that needs little time and memory passes, however large its worst case is.
func TestHarmlessWorkPasses(t *testing.T) {
	n := proc.NewNode(t, "node1")
	n.Env = []string{"GOMEMLIMIT=1GiB"}
	proc.StartClusterOf(t, n)
	t.Run("many bits of one key", func(t *testing.T) {
		rnd := rand.New(rand.NewPCG(1, 1))
		_, err := n.Client().TxPipelined(t.Context(), func(p redis.Pipeliner) error {
			for range 200 {
				p.SetBit(t.Context(), "bits", rnd.Int64N(100_000_000), 1)
			}
			return nil
		})
		if got := n.MustDo("BITCOUNT", "bits"); err != nil || got != int64(200) {
			t.Errorf("got %v bits, %v; want 200", got, err)
		}
	})
	t.Run("a key named three times", func(t *testing.T) {
		n.MustDo("EVAL", "for i = 1, 100001 do redis.call('SADD', KEYS[1], i) end return 1", 1, "tag")
		if got, err := n.Do("SINTERSTORE", "out", "tag", "tag", "tag"); got != int64(100_001) {
			t.Errorf("got %v, %v; want 100001", got, err)
		}
	})
}
