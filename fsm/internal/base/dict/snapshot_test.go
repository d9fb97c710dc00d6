package dict

import (
	"fmt"
	"sync"
	"testing"
)

func TestSnapshotIsReadOnly(t *testing.T) {
	var tab Table
	put(&tab, 1, "a", "")
	s := tab.Snapshot()
	for name, write := range map[string]func(){
		"Put":     func() { put(s, 1, "b", "") },
		"Delete":  func() { remove(s, 1, "a") },
		"SeekEnd": func() { appendTo(new(Cursor), s, entry{pos: 2}) },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s on a snapshot did not panic", name)
				}
			}()
			write()
		}()
	}
}

// A page is no longer copied once all snapshots that share it are released.
func TestReleaseEndsCopying(t *testing.T) {
	var tab Table
	for i := range 10_000 {
		put(&tab, uint64(i)*0x9E3779B97F4A7C15, fmt.Sprint(i), "data")
	}
	// copied reports whether a same-length write moves to a new page.
	copied := func(i int) bool {
		pos, key := uint64(i)*0x9E3779B97F4A7C15, fmt.Sprint(i)
		before, _ := tab.Get(pos, []byte(key))
		put(&tab, pos, key, "Data")
		after, _ := tab.Get(pos, []byte(key))
		return &before.Key[0] != &after.Key[0]
	}
	first, second := tab.Snapshot(), tab.Snapshot()
	for i, step := range []struct {
		what string
		do   func()
		want bool
	}{
		{"two snapshots", func() {}, true},
		{"the newer one is released", func() { second.Release() }, true},
		{"and once more", func() { second.Release() }, true},
		{"both are released", func() { first.Release() }, false},
		{"a third one", func() { first = tab.Snapshot() }, true},
		{"and a fourth one", func() { second = tab.Snapshot() }, true},
		{"the older one is released", func() { first.Release() }, true},
		{"all are released", func() { second.Release() }, false},
	} {
		step.do()
		if got := copied(i * 1000); got != step.want {
			t.Errorf("%s: a write copies: %v, want %v", step.what, got, step.want)
		}
		check(t, &tab)
	}
	if first.Len() != 0 {
		t.Error("a released snapshot is not empty")
	}
}

// Snapshot readers run concurrently with the writer, for the race detector.
func TestConcurrentSnapshotReaders(t *testing.T) {
	var tab Table
	var wg sync.WaitGroup
	read := make(chan *Table, 15)
	for i := range 30_000 {
		select {
		case s := <-read:
			s.Release() // its pages are now modified in place
		default:
		}
		put(&tab, uint64(i)*0x9E3779B97F4A7C15, fmt.Sprint(i), "data")
		j := i / 2
		put(&tab, uint64(j)*0x9E3779B97F4A7C15, fmt.Sprint(j), "Data")
		if i%3 == 0 {
			remove(&tab, uint64(j)*0x9E3779B97F4A7C15, fmt.Sprint(j))
		}
		if i%2000 == 1999 {
			s := tab.Snapshot()
			want := tab.Len()
			wg.Go(func() {
				n := 0
				s.Ascend(0, func(_ uint64, r Record) bool { n += len(r.Data) / 4; return true })
				if n != want || s.CountRange(0, ^uint64(0)) != want {
					t.Errorf("a snapshot of %d records shows %d", want, n)
				}
				s.At(n / 2)
				read <- s
			})
		}
	}
	wg.Wait()
}

// After a snapshot a write copies one path, not the table.
func TestWriteAfterSnapshotCopiesOnlyAPath(t *testing.T) {
	var tab Table
	for i := range 100_000 {
		put(&tab, uint64(i)*0x9E3779B97F4A7C15, fmt.Sprint(i), "data")
	}
	s := tab.Snapshot()
	pos := uint64(12345)
	put(&tab, pos*0x9E3779B97F4A7C15, "12345", "Data")
	fresh := 0
	var compare func(a, b *node)
	compare = func(a, b *node) {
		switch {
		case a.in == nil && &a.page[0] != &b.page[0]:
			fresh++
		case a.in != b.in:
			fresh++
			for i := range a.in.children {
				compare(&a.in.children[i], &b.in.children[i])
			}
		}
	}
	compare(&s.root, &tab.root)
	if fresh > 4 {
		t.Errorf("one write copied %d nodes", fresh)
	}
}
