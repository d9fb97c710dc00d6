//go:build integration

package forward

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestSameAsOneRedis is a short, fixed-seed run of make compat VIA=forward.
func TestSameAsOneRedis(t *testing.T) {
	for i, ref := range []*realredis.Reference{realredis.Redis8, realredis.Valkey9} {
		t.Run(ref.Name, func(t *testing.T) {
			t.Parallel()
			compare(t, Options{Against: ref, Commands: tier.Size(10_000, 25_000), Seed: uint64(1 + i)})
		})
	}
}

// TestGroupsAreSameAsOneRedis is a short, fixed-seed run of make compat VIA=router.
func TestGroupsAreSameAsOneRedis(t *testing.T) {
	compare(t, Options{Against: realredis.Redis8, Commands: 5000, Seed: 1, Routed: true})
}

func compare(t *testing.T, o Options) {
	var out bytes.Buffer
	o.MaxDiffs, o.Out = 3, &out
	r, err := Run(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(r.Summary())
	if r.Differing > 0 {
		t.Error(out.String())
	}
}
