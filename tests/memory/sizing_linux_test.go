//go:build integration

package memory

import (
	"errors"
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A volume of the recommended size holds a fraction of the manual's example through overwrites, but not much more.
func TestSizingOfDisk(t *testing.T) {
	t.Parallel()
	g := readSizingGuide(t)
	e := g.example()
	keys := tier.Size(30_000, 100_000)
	volume := g.disk(float64(keys) * e.size)
	n := proc.NewNode(t, "node1", "--data-tiering", "yes", "--data-tiering-memory", "16mb")
	proc.SmallDisk(t, n, fmt.Sprint("size=", int64(volume)))
	s := newShapedNode(t, n.Start().WaitReady(proc.Timeout), e.shape)
	proc.Eventually(t, proc.Timeout, "the node limits the data to its volume", func() error {
		if s.field("memory_capacity") > volume {
			return errors.New("it does not")
		}
		return nil
	})
	s.mustHold(1, keys)
	s.mustHold(0, keys)
	// The rule's constant is an upper bound for the volume's reserve.
	factor := (g.disk(mib) - g.disk(0)) / mib
	accepted := s.mustRefuse(keys, int((volume/factor+2*mib)/e.size))
	t.Logf("a volume of %.0f MiB for %d keys holds %d", volume/mib, keys, accepted)
}
