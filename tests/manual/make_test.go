//go:build integration

package manual

import (
	"os/exec"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestMakeRejectsUnknownTarget(t *testing.T) {
	root, err := proc.NoteSources()
	proc.Must(t, err)
	for target, wantOK := range map[string]bool{"test": true, "tset": false} {
		if out, err := exec.Command("make", "-n", "-C", root, target).CombinedOutput(); (err == nil) != wantOK {
			t.Errorf("make %s: got %v, want success: %v\n%s", target, err, wantOK, out)
		}
	}
}
