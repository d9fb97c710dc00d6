//go:build timing

package maxprocs

import "testing"

// A process that computes gets all processors. It must be given a whole core first, which a
// busy machine may never do.
func TestGovernWhileComputing(t *testing.T) { testGovern(t, Blocks, func() {}) }
