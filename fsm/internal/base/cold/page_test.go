package cold

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
)

// batchFiles has a file for each call of Append.
type batchFiles struct {
	Files // the methods that pages do not use

	mu    sync.Mutex
	files [][][]byte
}

func (f *batchFiles) Append(values [][]byte, refs []Ref) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, v := range values {
		refs[i] = Ref{File: uint32(len(f.files)), Offset: uint32(i), Len: uint32(len(v))}
	}
	f.files = append(f.files, slices.Clone(values))
	return nil
}

func (f *batchFiles) Read(ref Ref) ([]byte, error) {
	runtime.Gosched() // lets the page move meanwhile
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.files[ref.File] == nil {
		return nil, errors.New("the file was removed")
	}
	return bytes.Clone(f.files[ref.File][ref.Offset]), nil
}

func (f *batchFiles) Remove(file uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.files[file] = nil
}

func (f *batchFiles) NewScanner() func(Ref) ([]byte, error) { return f.Read }
func (f *batchFiles) Close()                                {}

func newTestStore() *Store {
	return NewStore(&Config{NewFiles: func() Files { return new(batchFiles) }, Fail: func(err error) { panic(err) }})
}

// An export reads pages without holding back the removal of files.
func TestPagesAreReadableWhileTheyMove(t *testing.T) {
	s := newTestStore()
	var pages []*Page
	for i := range 20 {
		pages = append(pages, s.NewPager(1).New(fmt.Append(nil, i), PageSize))
	}
	var readers sync.WaitGroup
	defer readers.Wait()
	for range 3 {
		readers.Go(func() {
			for n := range 2000 {
				i := n % len(pages)
				if pages[0].Prefetch(); string(pages[i].Load(false)) != fmt.Sprint(i) {
					t.Errorf("page %d has other contents", i)
				}
			}
		})
	}
	if err := s.WritePages(); err != nil {
		t.Fatal(err)
	}
	for file := range uint32(500) {
		if moved, err := s.MovePages(Usage{file: 1}); !moved || err != nil || s.PageUsage()[file] != 0 {
			t.Fatalf("file %d: got %v, %v and %v", file, moved, err, s.PageUsage())
		}
		s.Remove(file)
		s.SweepPages()
		runtime.Gosched()
	}
	runtime.KeepAlive(pages)
}

func TestIndexMatchesASlice(t *testing.T) {
	random, pager := rand.New(rand.NewPCG(1, 2)), newTestStore().NewPager(1)
	var x Index[int]
	var items []*Run[int] // the run of each item
	boundary := func() int {
		at := random.IntN(len(items) + 1)
		for at > 0 && at < len(items) && items[at-1] == items[at] {
			at--
		}
		return at
	}
	check := func(x Index[int], items []*Run[int]) {
		if x.Items() != len(items) || x.Size() != 10*len(items) || x.At(-1) != nil || x.At(len(items)) != nil {
			t.Fatalf("got %d items of size %d, want %d", x.Items(), x.Size(), len(items))
		}
		for i, want := range items {
			found, end := x.Search(func(_ *Run[int], start int) bool { return start <= i })
			if x.At(i) != want || found != want || end != slices.Index(items, want)+want.Items {
				t.Fatalf("item %d is in the wrong run", i)
			}
		}
	}
	for i := range 400 {
		clone, cloned := x, slices.Clone(items)
		if from, to := boundary(), boundary(); i%10 == 0 && from <= to {
			x.Remove(from, to)
			items = slices.Delete(items, from, to)
		} else {
			n := 1 + random.IntN(3)
			r := &Run[int]{Page: pager.New([]byte{1}, 10*n), Items: n}
			x.Insert(from, r)
			items = slices.Insert(items, from, slices.Repeat([]*Run[int]{r}, n)...)
		}
		check(x, items)
		check(clone, cloned)
	}
}
