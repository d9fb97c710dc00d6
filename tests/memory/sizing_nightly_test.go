//go:build nightly

package memory

import (
	"fmt"
	"math"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// The table predicts both what the node reports and what its heap holds.
func TestSizingOfResidentData(t *testing.T) {
	const (
		buffers      = 2 * mib // what writing and spilling leave in the heap
		residentData = 10 * mib
		pagedData    = 16 * mib
	)
	for _, test := range residentShapes[:tier.Size(integrationShapes, len(residentShapes))] {
		t.Run(test.name, func(t *testing.T) {
			g := readSizingGuide(t)
			n := proc.NewNode(t, "node1", "--network", "wan", "--data-tiering", "yes", "--data-tiering-memory", "1", "--repl-backlog-size", "0")
			n.Env = append(n.Env, "GOMEMLIMIT=160MiB")
			s := newShapedNode(t, n.Start().WaitReady(proc.Timeout), test.keyShape)
			withOneKey, perKey := liveHeap(t, n), g.resident(s.shape, s.size)
			keys, least := int(residentData/perKey), 1-g.tolerance()
			if s.shape.class == paged { // the manual gives an upper bound
				keys, least = int(pagedData/s.size), math.Inf(-1)
			}
			s.mustHold(1, keys)
			want := float64(keys) * perKey
			least, most := want*least, want*(1+g.tolerance())
			var reported, heap float64
			proc.Eventually(t, proc.Timeout, "the resident data matches the manual", func() error {
				if cold := s.field("cold_keys"); s.shape.class != neverCold && int(cold) < keys {
					return fmt.Errorf("%.0f of %d keys are cold", cold, keys)
				}
				heap = (liveHeap(t, n) - withOneKey) * float64(keys) / float64(keys-1)
				reported = s.field("memory_held_data") + s.field("memory_held_data_overhead")
				if min(reported, heap) < least || max(reported, heap-buffers) > most {
					return fmt.Errorf("per key, the manual has %.0f bytes, the node reports %.0f, and its heap has %.0f",
						perKey, reported/float64(keys), heap/float64(keys))
				}
				return nil
			})
			t.Logf("per key: manual %.0f, reported %.0f, heap %.0f bytes", perKey, reported/float64(keys), heap/float64(keys))
			if files, data := s.field("cold_files"), s.field("used_memory"); files > data {
				t.Errorf("%.0f bytes of data take %.0f bytes of files", data, files)
			}
		})
	}
}
