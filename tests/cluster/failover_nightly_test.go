//go:build integration && nightly

package cluster

import (
	"testing"
)

// A CPU-starved host stalls repeatedly. Its nodes must still detect a hung leader and elect a new
// leader.
func TestLeaderHangsWhileOthersStutter(t *testing.T) {
	t.Parallel()
	testLeaderHangsWhileOthersStutter(t, relaxed)
}
