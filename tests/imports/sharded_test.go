//go:build integration

package imports

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// twoGroups is a sharded cluster. Once it is balanced, home owns the hash tag b and g2 owns a.
type twoGroups struct {
	*proc.Sharded
	home, g2 *proc.Node
}

func startTwoGroups(t *testing.T) twoGroups {
	s := proc.StartSharded(t, 2, 1)
	return twoGroups{s, s.Home.Nodes[0], s.Groups["g2"].Nodes[0]}
}

// await waits until the groups together have exactly the sources' keys.
func (s twoGroups) await(t *testing.T, sources ...string) {
	t.Helper()
	want := content(t, sources...)
	awaitNoDifference(t, func() error { return differences(content(t, s.home.RESP, s.g2.RESP), want) })
}
