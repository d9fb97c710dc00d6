package cold

import (
	"bytes"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"weak"
)

// batchBytes is about how much is written at a time.
const batchBytes = 1 << 20

// pageSet knows which pages are in which file. It holds them weakly, so the garbage collector decides which are in
// use, whatever has shared them.
type pageSet struct {
	prefetches prefetches
	thawed     atomic.Int64 // see Page.BeforeThaw
	undone     atomic.Int64 // see Page.AfterUndo

	writeMu sync.Mutex           // is held during writes; acquired before mu
	byFile  map[uint32][]pageUse // guarded by writeMu

	mu             sync.RWMutex // guards the fields below
	unwritten      []*Page
	unwrittenBytes int
	derived        []*Page // those that await WriteDerived
	derivations    uint64  // the calls of Derive
	usage          Usage   // of byFile
	saved          int64   // likewise
}

// pageUse is a page, and what must be subtracted once it is gone.
type pageUse struct {
	page          weak.Pointer[Page]
	length, saved int32
}

// place records the location of a page. The caller holds both locks.
func (set *pageSet) place(p *Page, ref Ref) {
	if set.byFile == nil {
		set.byFile = make(map[uint32][]pageUse)
	}
	p.ref, p.part, p.origin = ref, nil, nil
	set.byFile[ref.File] = append(set.byFile[ref.File], pageUse{weak.Make(p), int32(ref.Len), int32(p.Saved())})
	set.usage.Add(ref.File, int64(ref.Len))
	set.saved += int64(p.Saved())
}

// replace shortens the list of a file to kept. The caller holds both locks.
func (set *pageSet) replace(file uint32, kept, dropped []pageUse) {
	for _, use := range dropped {
		set.usage.Add(file, -int64(use.length))
		set.saved -= int64(use.saved)
	}
	if set.byFile[file] = kept; len(kept) == 0 {
		delete(set.byFile, file)
	}
}

// RestorePage returns the page at ref, which a snapshot refers to. It does not read it.
func (s *Store) RestorePage(ref Ref, size int) *Page {
	p, set := &Page{store: s, size: int32(size)}, &s.pages
	set.writeMu.Lock()
	defer set.writeMu.Unlock()
	set.mu.Lock()
	defer set.mu.Unlock()
	set.place(p, ref)
	return p
}

// WritePages writes the new pages. After an error they stay in memory until a later call.
func (s *Store) WritePages() error {
	set := &s.pages
	set.writeMu.Lock()
	defer set.writeMu.Unlock()
	set.mu.RLock()
	pages := slices.Clone(set.unwritten)
	set.mu.RUnlock()
	if len(pages) == 0 {
		return nil
	}
	parts, refs := make([][]byte, len(pages)), make([]Ref, len(pages))
	for i, p := range pages {
		_, parts[i] = p.Locate()
	}
	if err := s.Append(parts, refs); err != nil {
		return err
	}
	set.mu.Lock()
	defer set.mu.Unlock()
	for i, p := range pages {
		set.place(p, refs[i])
		set.unwrittenBytes -= len(parts[i])
	}
	set.unwritten = slices.Delete(set.unwritten, 0, len(pages))
	return nil
}

// MovePages copies a batch of pages out of the given files, and reports whether there were any.
func (s *Store) MovePages(from Usage) (moved bool, err error) {
	set := &s.pages
	set.writeMu.Lock()
	defer set.writeMu.Unlock()
	for file := range from {
		if len(set.byFile[file]) > 0 {
			return true, s.moveBatch(file)
		}
	}
	return false, nil
}

// moveBatch moves the first pages of a file. The caller holds writeMu.
func (s *Store) moveBatch(file uint32) error {
	set, scan := &s.pages, s.Scanner()
	uses, n := set.byFile[file], 0
	var pages []*Page
	var parts [][]byte
	for size := 0; n < len(uses) && size < batchBytes; n++ {
		if p := uses[n].page.Value(); p != nil {
			ref, _ := p.Locate()
			pages, parts, size = append(pages, p), append(parts, bytes.Clone(scan(ref))), size+int(ref.Len)
		}
	}
	refs := make([]Ref, len(pages))
	if len(pages) > 0 {
		if err := s.Append(parts, refs); err != nil {
			return err
		}
	}
	set.mu.Lock()
	defer set.mu.Unlock()
	set.replace(file, uses[n:], uses[:n])
	for i, p := range pages {
		set.place(p, refs[i])
	}
	return nil
}

// SweepPages forgets the pages that the garbage collector has freed, and returns the total Saved of the others.
func (s *Store) SweepPages() (saved int64) {
	set := &s.pages
	for file := range s.PageUsage() {
		set.sweep(file)
	}
	set.mu.RLock()
	defer set.mu.RUnlock()
	return set.saved
}

func (set *pageSet) sweep(file uint32) {
	set.writeMu.Lock()
	defer set.writeMu.Unlock()
	var dropped []pageUse
	kept := slices.DeleteFunc(set.byFile[file], func(use pageUse) bool {
		gone := use.page.Value() == nil
		if gone {
			dropped = append(dropped, use)
		}
		return gone
	})
	set.mu.Lock()
	defer set.mu.Unlock()
	set.replace(file, kept, dropped)
}

// PageUsage returns the bytes of the pages that SweepPages has not found to be gone.
func (s *Store) PageUsage() Usage {
	s.pages.mu.RLock()
	defer s.pages.mu.RUnlock()
	return maps.Clone(s.pages.usage)
}

// A Tally holds a positive number for each of some keys, which are pointers, and their sum. The zero value is empty.
type Tally struct {
	of  map[any]int
	sum int64
}

// Sum returns the sum of the numbers.
func (t *Tally) Sum() int64 { return t.sum }

// Get returns the number of a key, or 0.
func (t *Tally) Get(key any) int { return t.of[key] }

// Set replaces the number of a key. 0 removes the key.
func (t *Tally) Set(key any, n int) {
	t.sum += int64(n - t.of[key])
	switch {
	case n == 0:
		delete(t.of, key)
	case t.of == nil:
		t.of = map[any]int{key: n}
	default:
		t.of[key] = n
	}
}

// Merge adds the keys of other.
func (t *Tally) Merge(other *Tally) {
	for key, n := range other.of {
		t.Set(key, n)
	}
}
