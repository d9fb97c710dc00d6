//go:build integration

package imports

import (
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// The tests' Redis servers have no search module, so they show which files need it.
func TestSwapBackWithSearchIndexes(t *testing.T) {
	t.Parallel()
	swapped := func(t *testing.T, ref *realredis.Reference) *service {
		t.Parallel()
		s := newService(t)
		s.redis(ref).do("HSET d t x", "SAVE")
		s.stop()
		s.raftkv().do("FT.CREATE i SCHEMA t TEXT", "FT.DICTADD words x")
		s.stop()
		return s
	}
	t.Run("Redis 8", func(t *testing.T) {
		s := swapped(t, realredis.Redis8)
		s.wantLog("redis-8+no-indexes")
		s.launch(realredis.Redis8).wantFailure("no matching module 'ft_index0'")
		s.raftkv("--export-target", "redis-8+no-indexes").want("FT._LIST", "[i]")
		s.stop()
		s.redis(realredis.Redis8).want("HGET d t", "x")
	})
	t.Run("Redis 7", func(t *testing.T) {
		s := swapped(t, realredis.Former)
		s.wantLog("FT.CREATE i ON HASH", "FT.DICTADD words x")
		s.redis(realredis.Former).want("HGET d t", "x")
	})
}
