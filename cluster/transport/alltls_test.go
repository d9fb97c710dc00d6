//go:build integration

package transport

import (
	"os"
	"os/exec"
	"testing"
)

// TestEverythingWithTLS runs the other tests once more with TLS. Everything must work as
// it does in plaintext.
func TestEverythingWithTLS(t *testing.T) {
	cmd := exec.Command(os.Args[0], "-test.timeout=5m", "-test.skip=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), tlsEnv+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
