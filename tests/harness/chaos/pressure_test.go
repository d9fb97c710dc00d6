//go:build linux

package chaos

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestPressure(t *testing.T) {
	if _, err := proc.NoteSources(); err != nil {
		t.Fatal(err)
	}
	for seed := range tier.Size[uint64](1, 8) {
		res, err := Pressure(context.Background(), Options{
			Binary: os.Getenv(proc.FaultsEnv), Dir: t.TempDir(), Nodes: 3, Seed: seed, Untimed: true, Out: output{t},
			Duration: tier.Size(4*time.Second, 30*time.Second),
		})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		t.Log(res.Summary)
		for _, v := range res.Violations {
			t.Errorf("seed %d: %s", seed, v)
		}
	}
}
