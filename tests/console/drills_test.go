//go:build integration && nightly

package console

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/drill"
)

// outputEnv names a directory in which the test saves a screenshot of each fault.
const outputEnv = "RAFTKV_TEST_DRILL_OUTPUT"

// The cause must be on the first screen, without a click or a scroll.
func TestOverviewNamesTheCause(t *testing.T) {
	slowDisk := func(tb testing.TB, flags ...string) *drill.Drill { return drill.SlowDisks(tb, 1, flags...) }
	// The patterns are regular expressions in which $1 and $2 stand for the culprits.
	for _, tt := range []struct {
		name                      string
		start                     func(testing.TB, ...string) *drill.Drill
		verdict, finding, diagram string
	}{
		{"dead-node", drill.DeadNode, "Degraded", "$1 is down.*connection refused", "$1 down silent for"},
		{"slow-follower-disk", slowDisk, "Degraded", `Slow disk on .*$1 \(\d+ ms\)`, `$1 follower disk \d+`},
		{"maxmemory", drill.MaxMemory, "Degraded", "maxmemory is 4.0 MiB: writes are rejected.*Open Top keys", "leader"},
		// A busy machine can make any disk slow, which degrades the cluster.
		{"hot-key", drill.HotKey, "Healthy|Degraded", "One hot key gets .*" + drill.HotKeyName, "leader"},
		{"expiring-certificate", drill.ExpiringCertificate, "Degraded", "$1 has a certificate that expires in 2 days", "$1 follower (renew certificate|disk)"},
		{"one-way-partition", drill.OneWayPartition, "Degraded", "$1 cannot reach $2, but $2 reaches $1", "blocked one way .*$2 (follower|candidate) not replicating"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d := tt.start(t)
			settings := map[string]any{"url": d.Observer.URL("/"), "privateCA": d.Observer.TLS != nil}
			for name, pattern := range map[string]string{"verdict": tt.verdict, "finding": tt.finding, "diagram": tt.diagram} {
				for i, id := range d.Culprits {
					pattern = strings.ReplaceAll(pattern, fmt.Sprint("$", i+1), id)
				}
				settings[name] = pattern
			}
			if dir := os.Getenv(outputEnv); dir != "" {
				settings["screenshot"] = filepath.Join(dir, "console-"+tt.name+".png")
			}
			browse(t, "drill.js", settings)
		})
	}
}
