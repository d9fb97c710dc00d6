//go:build integration

package live

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// TestSameAsRedis is a short, fixed-seed run of make compat.
func TestSameAsRedis(t *testing.T) {
	n, err := StartNode()
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop()
	var out bytes.Buffer
	r, err := Run(Options{Redis: realredis.Followed.Run(t), Ours: n, Scripts: 60, Seed: 1, MaxDiffs: 3, Out: &out})
	if err != nil {
		t.Fatal(err)
	}
	t.Log(r.Summary())
	if r.Differing > 0 {
		t.Error(out.String())
	}
}
