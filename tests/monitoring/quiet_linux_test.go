//go:build timing

package monitoring

import "testing"

func init() { quiet = true }

// Only a quiet machine can show that no healthy disk is reported as slow.
func TestAlertsOnAQuietMachine(t *testing.T) { runScenarios(t, startPrometheus(t), false) }
