package resp

import "github.com/raftkv/raftkv/resp/bigcopy"

// A Guard bounds the memory of a Writer.
type Guard interface {
	// GrowReply reports whether the Writer may allocate a buffer of the given size.
	GrowReply(size int) bool
}

// SetGuard makes w consult g before it enlarges a large buffer. g may be nil.
func (w *Writer) SetGuard(g Guard) {
	if w != nil {
		w.guard = g
	}
}

// SetCopies makes w ask its Guard for n times its size, for replies that are converted before they are sent.
func (w *Writer) SetCopies(n int) { w.copies = n }

// Refused reports whether the Guard has refused memory. The current reply is then incomplete, and the
// caller must remove it with Truncate.
func (w *Writer) Refused() bool { return w != nil && w.refused }

// Refuse has the same effect as a refusal by the Guard.
func (w *Writer) Refuse() { w.refused = true }

// spareBytes is the capacity that a large buffer keeps for short writes, which bypass the Guard.
const spareBytes = 4096

// fits reports whether n more bytes may be appended.
func (w *Writer) fits(n int) bool { return len(w.buf)+n <= bigcopy.Chunk || w.grow(n) }

// grow ensures capacity for n more bytes, unless the Guard refuses.
func (w *Writer) grow(n int) bool {
	if n += spareBytes; !w.refused && cap(w.buf)-len(w.buf) < n {
		if w.refused = w.guard != nil && !w.guard.GrowReply(max(w.copies, 1)*bigcopy.GrownSize(w.buf, n)); !w.refused {
			w.buf = bigcopy.Grow(w.buf, n)
		}
	}
	return !w.refused
}
