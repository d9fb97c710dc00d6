//go:build integration

package transport

import (
	"os"
	"os/exec"
	"testing"
)

// TestEverythingWithTLS reruns the package's tests with TLS enabled.
func TestEverythingWithTLS(t *testing.T) {
	cmd := exec.Command(os.Args[0], "-test.timeout=5m", "-test.skip=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), tlsEnv+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
