//go:build timing

package maxprocs

import "testing"

// CPU load enables all Ps. This needs a whole core, which a busy machine may not provide.
func TestGovernWhileComputing(t *testing.T) { testGovern(t, WillBlock, func() {}) }
