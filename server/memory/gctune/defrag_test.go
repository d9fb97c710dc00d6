package gctune

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestShrinkDetector(t *testing.T) {
	var d shrinkDetector
	var got []int
	for i, mib := range []int64{1000, 900, 900, 900, 900, 700, 500, 500, 501, 501, 501, 501, 501, 501} {
		if d.finished(mib << 20) {
			got = append(got, i)
		}
	}
	if want := []int{9}; !slices.Equal(got, want) {
		t.Errorf("finished at checks %v, want %v", got, want)
	}
}

func TestDefragmentFreesSpans(t *testing.T) {
	const size = 3072
	pages := make([][]byte, 50_000)
	for i := range pages {
		pages[i] = make([]byte, size)
	}
	r := rand.New(rand.NewPCG(1, 2))
	pages = slices.DeleteFunc(pages, func([]byte) bool { return r.IntN(2) == 0 })
	content := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, size) }
	for i := range pages {
		copy(pages[i], content(i))
	}
	Collect()
	before := Measure()
	defragment(t.Context(), func(move func([]byte) []byte) func() bool {
		return func() bool {
			for i := range pages {
				pages[i] = move(pages[i])
			}
			return false
		}
	}, minHoles, holesDivisor)
	if after := Measure(); after.Holes > before.Holes/2 || after.Objects > before.Objects+1<<20 {
		t.Errorf("got %+v after %+v, want the same objects and at most half the holes", after, before)
	}
	for i := range pages {
		if !bytes.Equal(pages[i], content(i)) {
			t.Fatalf("page %d has changed", i)
		}
	}
}
