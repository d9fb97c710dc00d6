package paged

import "bytes"

// Diff calls emit with the writes that turn base into a, once base has been resized to a's length. It skips the pages
// that both share. A write lies within one page.
func (a *Array) Diff(base *Array, emit func(offset int, data []byte)) {
	var padded page
	for from := 0; from < a.Len(); from += branchSize {
		to := min(from+branchSize, a.Len())
		if i := from / branchSize; a.tree != nil && base.tree != nil && from < base.Len() && a.tree.branches[i].branch == base.tree.branches[i].branch {
			continue
		}
		for at, now := range a.Spans(from, to) {
			var old []byte
			if at < base.Len() {
				old = base.span(at, min(at+len(now), base.Len()))
			}
			if len(old) < len(now) {
				clear(padded[copy(padded[:], old):])
				old = padded[:len(now)]
			}
			if !bytes.Equal(old, now) { // immediate for a shared page
				diffSpan(at, old, now, emit)
			}
		}
	}
}

// diffSpan emits the runs of blocks that differ between two spans of equal length.
func diffSpan(offset int, old, now []byte, emit func(offset int, data []byte)) {
	const block = 16
	for at := 0; at < len(now); at += block {
		from := at
		for at < len(now) && !bytes.Equal(old[at:min(at+block, len(now))], now[at:min(at+block, len(now))]) {
			at += block
		}
		if at > from {
			emit(offset+from, now[from:min(at, len(now))])
		}
	}
}
