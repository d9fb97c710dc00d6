//go:build timing

package monitoring

import "testing"

// Only a quiet machine can show that no healthy disk is reported as slow.
func TestAlertsOnAQuietMachine(t *testing.T) {
	quiet = true
	defer func() { quiet = false }()
	runScenarios(t, startPrometheus(t), false)
}
