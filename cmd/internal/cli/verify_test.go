package cli

import (
	"path/filepath"
	"testing"
)

// A single backup has no archive to check, so the trial restore alone decides.
func TestVerifyFailsIfTheTrialRestoreFails(t *testing.T) {
	dir := dirWith(t, map[string]string{"truncated.rdb": "REDIS0011"})
	wantOutput(t, "verify "+filepath.Join(dir, "truncated.rdb"), exitError, "failed verification; problems found: 1")
}
