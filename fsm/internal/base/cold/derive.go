package cold

import (
	"math"
	"slices"
)

// A derivation describes how to compute the bytes of a page that is not on disk yet: by applying edit to the bytes of
// source. It is immutable.
type derivation struct {
	source *Page
	edit   func(part []byte) []byte
	ref    Ref // the page's cache key; it does not point into any file
}

// Derive returns a new page of the given size. Its contents are the result of applying edit to the bytes of p. Derive
// does not read p, so a write command can change any number of pages quickly; WriteDerived does the disk I/O later.
// edit must return newly allocated memory and be safe for concurrent use. Derive returns nil if p is itself a derived
// page that WriteDerived has not written yet.
func (p *Page) Derive(size int, edit func(part []byte) []byte) *Page {
	set := &p.store.pages
	set.mu.Lock()
	defer set.mu.Unlock()
	if p.origin != nil {
		return nil
	}
	set.derivations++
	ref := Ref{File: math.MaxUint32, Offset: uint32(set.derivations), Len: uint32(set.derivations >> 32)}
	page := &Page{store: p.store, size: int32(size), origin: &derivation{p, edit, ref}}
	set.derived = append(set.derived, page)
	return page
}

func (d *derivation) bytes() ([]byte, error) {
	it, err := d.source.load(stored, false, 0, nil)
	if err != nil {
		return nil, err
	}
	return d.edit(it.value.([]byte)), nil
}

// load is Store.load for a derived page.
func (d *derivation) load(form Form, keep bool, decode Decoder) (*item, error) {
	s, k := d.source.store, key{d.ref, form}
	if it := s.cache.get(k); it != nil {
		return it, nil
	}
	part, err := d.bytes()
	if err != nil {
		return nil, err
	}
	it := s.newItem(k, part, decode)
	if keep {
		it = s.cache.put(it)
	}
	return it, nil
}

// WriteDerived writes a batch of the pages that Derive has returned. A written page no longer needs its source page.
// WriteDerived reports whether it wrote any page. Calls must not overlap with each other, or with Unused.
func (s *Store) WriteDerived() (wrote bool, err error) {
	set := &s.pages
	set.mu.RLock()
	pages := set.derived // only this function changes its elements
	set.mu.RUnlock()
	var parts [][]byte
	for size := 0; len(parts) < len(pages) && size < batchBytes; {
		p := pages[len(parts)]
		_, part := p.Locate()
		parts, size = append(parts, part), size+p.origin.source.Size()
	}
	if len(parts) == 0 {
		return false, nil
	}
	refs := make([]Ref, len(parts))
	set.writeMu.Lock()
	defer set.writeMu.Unlock()
	if err := s.Append(parts, refs); err != nil {
		return false, err
	}
	set.mu.Lock()
	defer set.mu.Unlock()
	for i, ref := range refs {
		set.place(pages[i], ref)
	}
	set.derived = slices.Delete(set.derived, 0, len(refs))
	return true, nil
}
