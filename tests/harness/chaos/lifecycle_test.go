//go:build linux && nightly

package chaos

import (
	"os"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestLifecycle is a short run of make chaos GROUPS=3 ONLY=lifecycle, with a small queue.
func TestLifecycle(t *testing.T) {
	res, err := Lifecycle(t.Context(), Options{
		Binary: os.Getenv(proc.FaultsEnv), Dir: t.TempDir(), Nodes: 3, Groups: 3, Seed: 1, Duration: 20 * time.Second,
		Workloads: workload.All, Short: true, Out: output{t},
	}, 10<<20)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(res.Summary)
	for _, v := range res.Violations {
		t.Error(v)
	}
}
