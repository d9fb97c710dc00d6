//go:build integration

package memory

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// These tests check the sizing rules of tiering.md on real nodes.

// A valueClass selects a row of the manual's table.
type valueClass int

const (
	smallCold valueClass = iota
	largeCold
	neverCold
	paged
)

// A keyShape describes keys that are all alike. Its Lua statements act on the key k, and x(n) is a string of n bytes.
type keyShape struct {
	name   int // length of the name; at least keyDigits
	class  valueClass
	create string
	ttl    string // sets a TTL; may be empty
}

const (
	keyDigits = 8
	keyTTL    = "redis.call('EXPIRE', k, 86400 + i % 3600)"
	fieldTTL  = "redis.call('HEXPIRE', k, 86400, 'FIELDS', 1, 1)"
)

func stringOf(size int) string { return fmt.Sprintf("redis.call('SET', k, x(%d))", size) }

// repeated returns a statement that runs a command for j from 1 to count.
func repeated(count int, command string) string {
	return fmt.Sprintf("for j = 1, %d do redis.call(%s) end", count, command)
}

// A shapedNode is a node whose keys have one shape, and are numbered from 0.
type shapedNode struct {
	*proc.Node
	t     *testing.T
	load  *load
	shape keyShape
	size  float64 // MEMORY USAGE of one key
	// batchBytes is the data that one script writes.
	batchBytes float64
}

// newShapedNode writes the first key to a running node.
func newShapedNode(t *testing.T, n *proc.Node, shape keyShape) *shapedNode {
	t.Helper()
	s := &shapedNode{Node: n, t: t, load: newLoad(t, n), shape: shape, batchBytes: mib}
	proc.Must(t, s.eval(0, 1, shape.create+" "+shape.ttl))
	s.size = float64(n.MustDo("MEMORY", "USAGE", strings.Repeat("k", shape.name-keyDigits)+strings.Repeat("0", keyDigits)).(int64))
	return s
}

// eval runs Lua statements for the keys from first up to end, in one script.
func (s *shapedNode) eval(first, end int, statements string) error {
	script := fmt.Sprintf(`
local strings = {}
local function x(n) strings[n] = strings[n] or string.rep('k', n) return strings[n] end
for i = tonumber(ARGV[1]), ARGV[2] - 1 do
  local k = x(%d) .. string.format('%%0%dd', i)
  %s
end
return 1`, s.shape.name-keyDigits, keyDigits, statements)
	return s.load.client.Eval(s.t.Context(), script, nil, first, end).Err()
}

// each runs statements for the keys from first up to end, in batches. It returns the first key of the batch that failed,
// or end.
func (s *shapedNode) each(first, end int, statements string) (next int, err error) {
	for batch := max(int(s.batchBytes/s.size), 1); first < end; first += batch {
		if err := s.eval(first, min(first+batch, end), statements); err != nil {
			return first, err
		}
	}
	return end, nil
}

// write is like each, and writes the keys.
func (s *shapedNode) write(first, end int) (next int, err error) {
	return s.each(first, end, s.shape.create+" "+s.shape.ttl)
}

// mustHold writes the keys from first up to end. It retries after OOM, which a node may answer until it has measured
// its heap again or written a snapshot.
func (s *shapedNode) mustHold(first, end int) {
	s.t.Helper()
	for next := first; next < end; {
		proc.Eventually(s.t, proc.Timeout, fmt.Sprintf("the node accepts more than %d of %d keys", next, end), func() (err error) {
			before := next
			if next, err = s.write(next, end); isOOM(err) && next > before {
				return nil
			}
			return err
		})
	}
}

// mustRefuse expects OOM for one of the keys from first up to end.
func (s *shapedNode) mustRefuse(first, end int) (accepted int) {
	s.t.Helper()
	accepted, err := s.write(first, end)
	if !isOOM(err) {
		s.t.Fatalf("after %d keys: got %v, want OOM before key %d", accepted, err, end)
	}
	return accepted
}

func (s *shapedNode) field(name string) float64 { return float64(memoryField(s.t, s.Node, name)) }

// A node with the recommended memory holds a fraction of the manual's example without any OOM, and keeps the working
// set in memory.
func TestSizingOfMemory(t *testing.T) {
	t.Parallel()
	g := readSizingGuide(t)
	e := g.example()
	keys := tier.Size(60_000, 300_000)
	inUse := int(float64(keys) * e.inUse / e.keys)
	limit := g.memoryLimit(float64(keys)*g.resident(e.shape, e.size), float64(inUse)*e.size)
	n := limitedNode(t, "node1", int64(limit), "--data-tiering", "yes")
	s := newShapedNode(t, n.Start().WaitReady(proc.Timeout), e.shape)
	if s.size != e.size {
		t.Errorf("MEMORY USAGE reports %.0f, but the manual says %.0f", s.size, e.size)
	}
	if next, err := s.write(1, keys); err != nil {
		t.Fatalf("at key %d of %d, with a limit of %.0f MiB: %v", next, keys, limit/mib, err)
	}
	coldUses := func() float64 { return s.field("cold_disk_reads") + s.field("cold_cache_hits") }
	proc.Eventually(t, proc.Timeout, "the oldest keys stay in memory once they are in use", func() error {
		before := coldUses()
		_, err := s.each(0, inUse, "redis.call('SETRANGE', k, 0, 'y')")
		proc.Must(t, err)
		if cold := coldUses() - before; cold > 0 {
			return fmt.Errorf("%.0f of %d were cold", cold, inUse)
		}
		return nil
	})
	t.Logf("%.0f MiB of data in a limit of %.0f MiB", s.field("used_memory")/mib, limit/mib)
}

// OOM depends on the memory limit, and not on --data-tiering-memory.
func TestSizingOfOOM(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		limit float64
		flag  string // 0 selects the default
		keyShape
	}{
		{"long names beyond the flag", 128 * mib, "16mb", keyShape{400, smallCold, stringOf(200), keyTTL}},
		{"huge strings", 128 * mib, "0", keyShape{16, neverCold, stringOf(1_100_000), ""}},

		{"strings with a TTL", 160 * mib, "0", keyShape{40, smallCold, stringOf(200), keyTTL}},
		{"strings", 128 * mib, "0", keyShape{16, smallCold, stringOf(200), ""}},
		{"tiny strings", 256 * mib, "0", keyShape{16, neverCold, stringOf(100), ""}},
	}
	for _, test := range tests[:tier.Size(2, len(tests))] {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			g := readSizingGuide(t)
			n := limitedNode(t, "node1", int64(test.limit), "--data-tiering", "yes", "--data-tiering-memory", test.flag)
			if n.Binary == "" { // GOMEMLIMIT stands in for the cgroup, of which a node uses less
				n.Env = append(n.Env, fmt.Sprint("GOMEMLIMIT=", int64(test.limit*0.96)-16*mib))
			}
			s := newShapedNode(t, n.Start().WaitReady(proc.Timeout), test.keyShape)
			s.batchBytes = 128 << 10 // a full node refuses larger scripts with another error
			want := g.maxResident(test.limit) / g.resident(s.shape, s.size)
			least, most := int(want*(1-g.tolerance())), int(math.Ceil(want*(1+g.tolerance())))
			s.mustHold(1, least)
			t.Logf("OOM after %d keys; the manual predicts %.0f", s.mustRefuse(least, most), want)
		})
	}
}
