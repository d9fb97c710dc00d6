//go:build nightly

package scripts

import (
	"slices"
	"testing"
)

// TestDataScriptsOnOneNode runs the scripts that TestOneNode leaves to TestMachine.
func TestDataScriptsOnOneNode(t *testing.T) {
	t.Parallel()
	runOnOneNode(t, slices.DeleteFunc(corpus(t), needsServer))
}
