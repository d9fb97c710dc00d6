//go:build nightly

package monitoring

import "testing"

func TestAlertsOfSlowFaults(t *testing.T) {
	p := startPrometheus(t)
	// No target has the cluster label yet.
	(&cluster{t: t, prometheus: p}).awaitAlerts("RaftKVClusterNotScraped")
	runScenarios(t, p, true)
}
