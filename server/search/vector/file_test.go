package vector

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

func (f *fixture) saved() []byte {
	var file bytes.Buffer
	if err := f.Save(&file); err != nil {
		f.t.Error(err)
	}
	return file.Bytes()
}

func TestLoadQueuesOnlyTheDifferences(t *testing.T) {
	before := newGraph(t, schema.Cosine, 40)
	before.fill(graphSize)
	before.settle()
	file := append(before.saved(), "rest"...)
	for _, tt := range []struct{ changed, links, maxBacklog int }{
		{0, 0, 0},
		{0, 3, 0},
		{100, 0, 130},
		{100, 3, 130},
		{graphSize * 3 / 4, 0, graphSize},
	} {
		f := newGraph(t, schema.Cosine, 40)
		f.rng = before.rng
		for id := range uint32(graphSize) {
			blob := before.blobs[graphSize-1-id]
			if int(id) < tt.changed {
				blob = f.random(1)
			}
			f.put(id, blob)
		}
		for range tt.links {
			f.Link()
		}
		r := bytes.NewReader(file)
		if err := f.Load(r); err != nil || r.Len() != len("rest") {
			t.Fatalf("Load() = %v, and left %d bytes", err, r.Len())
		}
		if got := f.Backlog(); got < tt.changed || got > tt.maxBacklog {
			t.Errorf("%+v: Backlog() = %d", tt, got)
		}
		f.checkStructure()
		f.wantRecall("after Load", 0.9, nil)
		f.settle()
		f.wantGraphSearch()
		f.wantRecall("after Load and Link", 0.9, nil)
	}
}

func smallGraph(t testing.TB) *fixture {
	f := newFixture(t, Config{Algorithm: schema.HNSW, Dim: 2, M: 2})
	f.fill(12)
	return f
}

func TestLoadRejectsDamage(t *testing.T) {
	source := smallGraph(t)
	source.settle()
	file, f := source.saved(), smallGraph(t)
	for i := range file {
		flipped := slices.Clone(file)
		flipped[i] ^= 0x41
		for _, damaged := range [][]byte{file[:i], flipped} {
			if err := f.Load(bytes.NewReader(damaged)); err != ErrDamaged || f.Backlog() != f.Len() {
				t.Fatalf("damage at byte %d: Load() = %v, Backlog() = %d", i, err, f.Backlog())
			}
		}
	}
	if err := newGraph(t, schema.L2, 2).Load(bytes.NewReader(file)); err != ErrDamaged {
		t.Errorf("Load() with another M = %v", err)
	}
	if err := f.Load(iotest.ErrReader(io.ErrClosedPipe)); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("Load() from a failing reader = %v", err)
	}
	r, w := io.Pipe()
	r.Close()
	if err := source.Save(w); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("Save() to a failing writer = %v", err)
	}
}

// FuzzLoad also wraps its input in valid checksums.
func FuzzLoad(f *testing.F) {
	source := smallGraph(f)
	source.settle()
	file := source.saved()
	f.Add(file)
	f.Add(file[len(source.fileHeader())+12 : len(file)-12])
	f.Fuzz(func(t *testing.T, data []byte) {
		var wrapped bytes.Buffer
		var sum blockSum
		for _, payload := range [][]byte{source.fileHeader(), data, nil} {
			if err := sum.write(&wrapped, payload); err != nil {
				t.Fatal(err)
			}
		}
		for _, r := range []io.Reader{bytes.NewReader(data), &wrapped} {
			x := smallGraph(t)
			if err := x.Load(r); err != nil && err != ErrDamaged {
				t.Fatal(err)
			}
			x.checkStructure()
			x.drop(1)
			x.put(20, x.random(1))
			x.settle()
		}
	})
}
