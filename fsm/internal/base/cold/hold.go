package cold

import (
	"runtime"
	"time"
)

// A Hold keeps what some writes need in the cache until they are applied, so that the writer neither reads nor decodes
// while all other writes wait. It is only an optimization: the writer loads whatever it still lacks. A Hold is not safe for
// concurrent use. The zero value is empty.
type Hold struct {
	store    *Store
	pinned   []*item
	admitted int64 // its share of memory.held
}

// stallTimeout is how long Admit waits if no Hold grows or ends, as when the cluster has no leader.
const stallTimeout = 2 * time.Second

// Admit waits until the values and answers of r fit into the cache together with those of earlier Holds. If the
// earlier Holds make no progress for stallTimeout, Admit empties r instead. Call it at most once. The writer and the
// holder of a view must not call it, because the earlier Holds wait for the writer.
func (h *Hold) Admit(r *Reads) {
	switch size := r.bytes + r.answers; {
	case size <= smallRead || !h.uses(r.store):
	case h.store.memory.held.acquireUnlessStalled(size, stallTimeout):
		h.admitted = size
	default:
		r.reset()
	}
}

// uses binds h to s on first use, and reports whether h is bound to s. The Store may differ between calls, because the
// keyspace may be replaced at any time.
func (h *Hold) uses(s *Store) bool {
	if h.store == nil {
		h.store = s
	}
	return h.store == s
}

// Load is like r.Load, and keeps the values.
func (h *Hold) Load(r *Reads) {
	s := r.store
	for _, it := range r.load() {
		h.pin(s, it)
	}
}

// pin tries to pin it, which may be nil, and reports whether it succeeded. An eighth of the cache is never pinned, so
// that readers can still use the cache.
func (h *Hold) pin(s *Store, it *item) bool {
	if it == nil || !h.uses(s) || !s.cache.pin(it, s.cache.limit.Load()/8*7) {
		return false
	}
	if h.pinned = append(h.pinned, it); h.admitted > 0 {
		s.memory.held.progress.Add(1)
	}
	return true
}

// Page keeps the bytes of p, and reports whether there was room for them.
func (h *Hold) Page(p *Page) bool {
	_, ok := h.keep(p, stored, nil)
	return ok
}

// Answer is like p.Answer, and keeps the result. ok is false if there is no room for it, or the page cannot be read.
func (h *Hold) Answer(p *Page, question Form, answer Decoder) (result any, ok bool) {
	return h.keep(p, question, answer)
}

func (h *Hold) keep(p *Page, form Form, decode Decoder) (result any, ok bool) {
	it, err := p.load(form, true, 0, decode)
	if err != nil {
		return nil, false
	}
	// Yield the CPU, or several long searches would make every short request wait for their time slices.
	if h.admitted > 0 {
		runtime.Gosched()
	}
	return it.value, h.pin(p.store, it)
}

// Release empties h. It does nothing if h is nil.
func (h *Hold) Release() {
	if h == nil || h.store == nil {
		return
	}
	if h.store.cache.unpin(h.pinned); h.admitted > 0 {
		h.store.memory.held.release(h.admitted)
	}
	*h = Hold{}
}
