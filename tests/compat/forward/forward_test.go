//go:build integration

package forward

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// TestSameAsOneRedis is a short, fixed-seed run of make compat VIA=forward.
func TestSameAsOneRedis(t *testing.T) {
	for i, ref := range []*realredis.Reference{realredis.Redis8, realredis.Valkey9} {
		t.Run(ref.Name, func(t *testing.T) {
			t.Parallel()
			var out bytes.Buffer
			r, err := Run(Options{Against: ref, Commands: 25_000, Seed: uint64(1 + i), MaxDiffs: 3, Out: &out})
			if err != nil {
				t.Fatal(err)
			}
			t.Log(r.Summary())
			if r.Differing > 0 {
				t.Error(out.String())
			}
		})
	}
}
