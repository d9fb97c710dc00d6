package cold

import (
	"cmp"
	"math"
	"runtime"
	"slices"
	"sync"
)

// The sizes of pages, as values account for them. Replicas charge for the first two, so changing those requires a new
// cluster version.
const (
	// PageSize is the size from which a page is full.
	PageSize = 32 << 10
	// MinPage is the size of the smallest page.
	MinPage = PageSize / minPageDivisor
	// MaxItem limits what a value adds to a page at once, so that no page exceeds MaxSize.
	MaxItem = MaxSize / 4 * 3

	minPageDivisor = 32
	// pageOverhead is the memory that remains of a page, in this package and in its value.
	pageOverhead = 256
)

const (
	// ReadAhead is the number of pages that a value prefetches in front of a consumer.
	ReadAhead = 4
	// maxPrefetches limits the reads that Prefetch has in flight.
	maxPrefetches = 64
	// maxThawedPages is how many pages a log entry may bring back into memory before it has to spill.
	maxThawedPages = 128
)

// A Page is an immutable piece of a long value, kept on disk. Clones, snapshots and undo logs share it like any other
// memory: its bytes stay on disk for as long as the Page is reachable. It is safe for concurrent use.
type Page struct {
	store  *Store
	part   *[]byte // guarded by store.pages.mu; nil once it is written
	ref    Ref     // guarded by store.pages.mu; compaction changes it
	size   int32
	origin *derivation // guarded by store.pages.mu; set instead of part and ref until a derived page is written
}

// Size returns the size that the value counts for the contents of p.
func (p *Page) Size() int { return int(p.size) }

// Saved returns how much of Size is not in memory. It is positive.
func (p *Page) Saved() int { return max(p.Size()-pageOverhead, 1) }

// Locate returns the location of the page's bytes, or the bytes themselves if they are not written yet.
func (p *Page) Locate() (Ref, []byte) {
	ref, part, origin := p.locate()
	if origin == nil {
		return ref, part
	}
	part, err := origin.bytes()
	if err != nil {
		p.store.fail(err)
	}
	return Ref{}, part
}

// locate is like Locate, but never reads. Only one of its results is set.
func (p *Page) locate() (ref Ref, part []byte, origin *derivation) {
	p.store.pages.mu.RLock()
	defer p.store.pages.mu.RUnlock()
	if p.part != nil {
		return Ref{}, *p.part, nil
	}
	return p.ref, nil, p.origin
}

// written returns the location of the page's bytes, if they are in a file.
func (p *Page) written() (ref Ref, ok bool) {
	ref, part, origin := p.locate()
	return ref, part == nil && origin == nil
}

// Load returns the bytes of the page from the cache or the disk. keep adds them to the cache, which a long walk should
// not do.
func (p *Page) Load(keep bool) []byte { return p.mustLoad(stored, keep, 0, nil).([]byte) }

// Decode is like Load, but returns the form that commands use.
func (p *Page) Decode(keep bool, decode Decoder) any {
	return p.mustLoad(decoded, keep, p.Size(), decode)
}

// AddTo notes that a command will call Decode.
func (p *Page) AddTo(r *Reads, decode Decoder) {
	if ref, ok := p.written(); ok && r.Lacks(p.store, ref, true) {
		r.Add(p.store, Request{ref, decode, p.Size()})
	}
}

// Answer returns a small result about the page, such as where it has an element. The cache keeps the result instead of the
// page, so a Hold can prepare a search through far more pages than fit into memory.
func (p *Page) Answer(question Form, answer Decoder) any {
	return p.mustLoad(question, true, 0, answer)
}

func (p *Page) mustLoad(form Form, keep bool, size int, decode Decoder) any {
	it, err := p.load(form, keep, size, decode)
	if err != nil {
		p.store.fail(err)
	}
	return it.value
}

func (p *Page) load(form Form, keep bool, size int, decode Decoder) (*item, error) {
	defer runtime.KeepAlive(p)
	for s := p.store; ; {
		ref, part, origin := p.locate()
		if part != nil {
			return s.newItem(key{}, part, decode), nil
		} else if origin != nil {
			return origin.load(form, keep, decode)
		}
		k := key{ref, form}
		_ = s.hit(k) || form != stored && s.hit(key{ref, stored})
		it, err := s.load(k, keep, size, decode)
		if now, _ := p.written(); err == nil || now == ref { // otherwise it was moved, and its old file may be gone
			return it, err
		}
	}
}

// Prefetch starts to read the page into the cache, and does not wait. It ignores errors, as Reads.Load does.
func (p *Page) Prefetch() {
	s := p.store
	ref, ok := p.written()
	if k := (key{ref, stored}); ok && s.cache.get(k) == nil && s.pages.prefetches.begin(ref) {
		go func() {
			defer s.pages.prefetches.end(ref)
			_, _ = s.load(k, true, 0, nil)
		}()
	}
}

// prefetches is the reads that Prefetch has in flight.
type prefetches struct {
	mu   sync.Mutex
	refs []Ref
}

// begin reports whether the caller should read ref.
func (f *prefetches) begin(ref Ref) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.refs) >= maxPrefetches || slices.Contains(f.refs, ref) {
		return false
	}
	f.refs = append(f.refs, ref)
	return true
}

func (f *prefetches) end(ref Ref) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refs = slices.DeleteFunc(f.refs, func(r Ref) bool { return r == ref })
}

// BeforeThaw is called by the writer before it brings p back into memory to change it. No Spill can run during a log
// entry, so an entry that thaws many pages must spill by itself. BeforeThaw then returns a Pager, and otherwise nil.
func (p *Page) BeforeThaw() *Pager {
	s := p.store
	if s.pages.thawed.Add(int64(p.size)) < maxThawedPages*int64(s.pageSize()) {
		return nil
	}
	s.pages.thawed.Store(0)
	return s.NewWritingPager()
}

// AfterUndo is called by the writer after it has loaded size bytes, including p, back into memory to undo a change. A
// rollback may load pages of any number of values, so the total for each log entry is limited. Below the limit,
// AfterUndo returns nil. From then on it returns a Pager, which the caller must use to spill the value again.
func (p *Page) AfterUndo(size int) *Pager {
	s := p.store
	if s.pages.undone.Add(int64(max(size, p.Size()))) < maxThawedPages*int64(s.pageSize()) {
		return nil
	}
	pager := s.NewWritingPager()
	pager.Short = true
	return pager
}

// EndEntry restarts the counts of BeforeThaw and AfterUndo.
func (s *Store) EndEntry() {
	s.pages.thawed.Store(0)
	s.pages.undone.Store(0)
}

func (s *Store) pageSize() int { return cmp.Or(s.cfg.PageSize, PageSize) }

// A Pager tells a value which runs of its contents should go cold, and turns them into pages.
type Pager struct {
	// Short also selects the runs at the ends of a value, which commands are likely to need.
	Short bool

	store  *Store
	left   int // bytes
	writes bool
}

// NewPager returns a Pager for about limit bytes that never waits for the disk. The caller must call WritePages.
func (s *Store) NewPager(limit int) *Pager { return &Pager{store: s, left: limit} }

// NewWritingPager returns a Pager that writes its pages itself, and is done only if the disk fails.
func (s *Store) NewWritingPager() *Pager {
	p := &Pager{store: s, left: math.MaxInt, writes: true}
	p.write()
	return p
}

// Done reports whether the value must stop making pages.
func (p *Pager) Done() bool { return p.left <= 0 }

// Full reports whether a run of the given size must not grow.
func (p *Pager) Full(size int) bool { return size >= p.store.pageSize() }

// Wants reports whether a run should become a page. atEnd is set if it could still grow, or is about to be consumed.
func (p *Pager) Wants(size int, atEnd bool) bool {
	return p.Full(size) || size >= p.store.pageSize()/minPageDivisor && (p.Short || !atEnd)
}

// New returns a page that takes ownership of part, which must be one part for the value's Loader.
func (p *Pager) New(part []byte, size int) *Page {
	page, set := &Page{store: p.store, part: &part, size: int32(size)}, &p.store.pages
	set.mu.Lock()
	set.unwritten, set.unwrittenBytes = append(set.unwritten, page), set.unwrittenBytes+len(part)
	set.mu.Unlock()
	if p.left -= size; p.writes {
		p.write()
	}
	return page
}

func (p *Pager) write() {
	set := &p.store.pages
	set.mu.RLock()
	due := set.unwrittenBytes >= batchBytes
	set.mu.RUnlock()
	if due && p.store.WritePages() != nil {
		p.left = 0
	}
}
