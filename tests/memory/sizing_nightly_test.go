//go:build nightly

package memory

import (
	"fmt"
	"math"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// liveHeap returns the size of a node's heap after a garbage collection.
func liveHeap(t *testing.T, n *proc.Node) float64 {
	n.MustDo("MEMORY", "PURGE")
	return float64(memoryField(t, n, "allocator_allocated"))
}

// residentShapes covers each row of the manual's table.
var residentShapes = []struct {
	name string
	keyShape
}{
	{"strings with a TTL", keyShape{40, smallCold, stringOf(200), keyTTL}},
	{"strings with long names", keyShape{200, smallCold, stringOf(200), ""}},
	{"large hashes", keyShape{40, largeCold, "redis.call('HSET', k, 1, x(400), 2, x(400))", ""}},
	{"tiny strings", keyShape{16, neverCold, stringOf(100), ""}},
	{"streams", keyShape{16, paged, repeated(50, "'XADD', k, '*', 'f', x(4000)"), ""}},

	{"strings", keyShape{16, smallCold, stringOf(200), ""}},
	{"strings with long names and a TTL", keyShape{200, smallCold, stringOf(200), keyTTL}},
	{"large strings", keyShape{40, largeCold, stringOf(4200), ""}},
	{"small hashes", keyShape{40, smallCold, repeated(4, "'HSET', k, j, x(60)"), ""}},
	{"hashes with a long field", keyShape{40, largeCold, repeated(2, "'HSET', k, j, x(70)"), ""}},
	{"hashes with a TTL on a field", keyShape{40, largeCold, repeated(4, "'HSET', k, j, x(200)"), fieldTTL}},
	{"sorted sets with a long member", keyShape{40, largeCold, "redis.call('ZADD', k, 1, x(70), 2, x(71))", ""}},
	{"small documents", keyShape{40, smallCold, `redis.call('JSON.SET', k, '$', '"' .. x(200) .. '"')`, ""}},
	{"large documents", keyShape{40, largeCold, `redis.call('JSON.SET', k, '$', '"' .. x(1000) .. '"')`, ""}},
	{"tiny strings with a TTL", keyShape{40, neverCold, stringOf(8), keyTTL}},
	{"huge hashes", keyShape{16, neverCold, repeated(12_000, "'HSET', k, j, x(92)"), ""}},
	{"Bloom filters", keyShape{16, neverCold, "redis.call('BF.RESERVE', k, 0.01, 10000)", ""}},
	{"lists", keyShape{16, paged, repeated(2000, "'RPUSH', k, x(1000)"), ""}},
	{"time series", keyShape{16, paged, repeated(20_000, "'TS.ADD', k, j * 1000 + j * j % 97, j * 1.2345 % 1"), ""}},
}

// The table predicts both what the node reports and what its heap holds.
func TestSizingOfResidentData(t *testing.T) {
	t.Parallel()
	const (
		buffers      = 2 * mib // what writing and spilling leave in the heap
		residentData = 10 * mib
		pagedData    = 16 * mib
	)
	for _, test := range residentShapes {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			g := readSizingGuide(t)
			n := proc.NewNode(t, "node1", "--data-tiering", "yes", "--data-tiering-memory", "1", "--repl-backlog-size", "0")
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
