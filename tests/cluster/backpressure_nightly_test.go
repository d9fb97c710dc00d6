//go:build integration && nightly

package cluster

import "testing"

func TestLeaderMakesBurstsWait(t *testing.T) {
	burst{clients: 600, commands: 1, size: 1_000_000}.run(t, forwarding(t).Leader())
}

func TestVeryLargeCommandsWait(t *testing.T) {
	c := forwarding(t)
	b := burst{clients: 40, commands: 1, size: 50_000_000}
	t.Run("leader", func(t *testing.T) { b.run(t, c.Leader()) })
	t.Run("follower", func(t *testing.T) { b.run(t, c.Follower()) })
}
