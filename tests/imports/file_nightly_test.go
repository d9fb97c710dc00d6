//go:build nightly

package imports

import (
	"testing"
)

// A full cluster reports the error, keeps no partial values, and accepts the file once it has
// capacity.
func TestFileThatDoesNotFit(t *testing.T) {
	t.Parallel()
	testFileThatDoesNotFit(t, nodeOrigin(t))
}
