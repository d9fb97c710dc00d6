package fsm

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// withoutInlining returns a Machine that stores every collection as an object, as the releases up to cluster
// version 12 do.
func withoutInlining() *Machine {
	var rows []datatype.Type
	for _, row := range types.Table().Rows() {
		row.Inlines = false
		rows = append(rows, row)
	}
	return NewWith(datatype.NewTable(rows...))
}

// Below feature.InlineSizes, inlining changes no reply, size, step count or snapshot.
func TestInliningIsInvisibleInOldVersions(t *testing.T) {
	for seed := range uint64(tier.Size(6, 240)) {
		g, inlining, plain := newGenerator(seed), New(), withoutInlining()
		b := &entry.Batch{Version: feature.Newest, Proposals: []entry.Proposal{{System: true, Commands: []entry.Command{
			system.ClusterInit("inline"), system.ClusterVersion(feature.InlineSizes - 1 - seed%(feature.InlineSizes-1)),
		}}}}
		for index := uint64(1); index <= 150; index++ {
			got, want := outcomeOf(inlining, index, b), outcomeOf(plain, index, b)
			if inlining.Version() >= feature.InlineSizes {
				break
			}
			if got != want || index%50 == 0 && !bytes.Equal(stream(t, inlining), stream(t, plain)) {
				t.Fatalf("seed %d, entry %d: the snapshots or outcomes differ:\n got %.2000q\nwant %.2000q", seed, index, got, want)
			}
			g.memory = plain.replies
			b = g.batch(plain)
			g.limit(b, plain)
		}
	}
}

// outcomeOf applies an entry, and describes its replies and costs.
func outcomeOf(m *Machine, index uint64, b *entry.Batch) string {
	writers := make([]*resp.Writer, len(b.Proposals))
	for i := range writers {
		writers[i] = resp.NewWriter(2, nil)
	}
	cut := m.Apply(Position{Index: index, Term: 1}, b, writers)
	text := fmt.Sprint(cut, m.Bytes(), m.usageHash)
	for _, w := range writers {
		text += string(w.Bytes())
	}
	return text
}

// Raising the version shrinks the size of small collections at once, also for readers and after a restart.
func TestInlineSizesBeginWithTheirVersion(t *testing.T) {
	r := newRig(t)
	r.m, r.index = New(), 0
	r.system(system.ClusterInit("inline"), system.ClusterVersion(feature.InlineSizes-1))
	r.do("HSET h a 1 b 2", "SADD s a b", "RPUSH l a b", "ZADD z 1 a 2 b", "SET k v")
	for _, want := range []struct {
		usage string
		total int64
	}{{":205 :137 :187 :219 :30", 778}, {":41 :37 :39 :42 :30", 189}} {
		for _, m := range []*Machine{r.m, r.copy()} {
			w := resp.NewWriter(2, nil)
			p := entry.Proposal{Commands: writes("MEMORY USAGE h", "MEMORY USAGE s", "MEMORY USAGE l", "MEMORY USAGE z", "MEMORY USAGE k")}
			if err := m.Read(&p, m.Now(), w); err != nil {
				t.Fatal(err)
			}
			if got := string(bytes.Join(bytes.Fields(w.Bytes()), []byte(" "))); got != want.usage || m.Bytes() != want.total {
				t.Errorf("version %d: got %s and %d in total, want %s and %d", m.Version(), got, m.Bytes(), want.usage, want.total)
			}
		}
		r.system(system.ClusterVersion(feature.InlineSizes))
	}
}
