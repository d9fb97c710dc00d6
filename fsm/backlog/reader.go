package backlog

import "slices"

// DefaultMaxLag is the default of Options.MaxLag. It comfortably fits the longest value.
const DefaultMaxLag = 1 << 30

// Options configures a Reader.
type Options struct {
	// MaxLag is how many bytes the Reader may leave unread before it fails with ErrBehind. The
	// Backlog grows to retain them. 0 means DefaultMaxLag. A value below the Backlog's size is
	// raised to that size.
	MaxLag int64
	// Wake, if set, is called after every entry, even one without changes, and when the Reader
	// fails. It must not block or call the Backlog, a Reader or the Machine. Typically it does a
	// non-blocking channel send.
	Wake func()
}

// Reader returns changes in order, each exactly once. Only Close, Err and Unread are safe for
// concurrent use.
type Reader struct {
	j      *Backlog
	from   Cursor
	maxLag int64
	wake   func()

	pos   int64        // guarded by j.mu; end of the data copied to buf
	err   error        // guarded by j.mu
	large sharedChange // guarded by j.mu; set if the last change was large

	buf    []byte
	used   int   // bytes of buf consumed
	offset int64 // Offset of the change at buf[used]
	seen   uint64
	change Change
}

// largeChangeSize is the size above which concurrent Readers share one copy of a change.
const largeChangeSize = 32 * chunkSize

// sharedChange is an immutable copy of a large change.
type sharedChange struct {
	pos   int64
	bytes []byte
}

// Open returns a Reader that starts at the given cursor. The caller must close it. If this node has
// not reached the cursor yet, the Reader returns nothing until it does. The error is ErrOff, or a
// *GoneError if the cursor is too old. The log starts at index 1.
func (j *Backlog) Open(from Cursor, o Options) (*Reader, error) {
	if j == nil {
		return nil, ErrOff
	}
	if o.MaxLag == 0 {
		o.MaxLag = DefaultMaxLag
	}
	if o.Wake == nil {
		o.Wake = func() {}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	b, ok := j.seekLocked(from.Index)
	if !ok {
		return nil, &GoneError{Cursor{Index: j.oldestLocked().index}}
	}
	r := &Reader{j: j, from: from, maxLag: max(o.MaxLag, j.size), wake: o.Wake, pos: b.pos, offset: b.offset, seen: b.index - 1}
	j.readers = append(j.readers, r)
	return r, nil
}

// Next returns the next change, which is read-only and valid until the next call. If there is none
// yet, it returns nil, and the caller should wait for Options.Wake; this never happens in the
// middle of an entry. Errors are permanent: ErrBehind, ErrClosed or a *GoneError.
func (r *Reader) Next() (*Change, error) {
	for {
		stored, err := r.nextStored()
		if stored == nil {
			return nil, err
		}
		c := &r.change
		c.decode(stored)
		c.Offset, r.seen = r.offset, c.Cursor.Index-1
		r.offset += int64(len(c.RESP))
		if c.Cursor.Compare(r.from) >= 0 {
			return c, nil
		}
	}
}

// nextStored returns the next change in stored form, or nil.
func (r *Reader) nextStored() ([]byte, error) {
	if r.large.bytes != nil {
		r.change = Change{}
		r.setShared(sharedChange{}, r.pos)
	}
	for {
		rest, want := r.buf[r.used:], headerSize
		if len(rest) >= headerSize {
			want = sizeOf(rest)
		}
		switch {
		case want <= len(rest):
			r.used += want
			return rest[:want], nil
		case want > largeChangeSize:
			return r.nextLarge(want)
		}
		r.reserve(want)
		if more, err := r.fetch(); !more {
			return nil, err
		}
	}
}

// nextLarge returns the large change that starts in buf. Readers are serialized here, so that only
// the first makes a copy.
func (r *Reader) nextLarge(size int) ([]byte, error) {
	r.j.copyMu.Lock()
	defer r.j.copyMu.Unlock()
	l := sharedChange{pos: r.pos - int64(len(r.buf)-r.used)}
	if l.bytes = r.j.findShared(l.pos); l.bytes == nil {
		for r.reserve(size); len(r.buf) < size; {
			if _, err := r.fetch(); err != nil {
				return nil, err
			}
		}
		l.bytes = r.buf
	}
	r.buf, r.used = nil, 0
	r.setShared(l, l.pos+int64(size))
	return l.bytes, nil
}

// setShared records the large change that the Reader holds, so that other Readers can share it, and
// moves the Reader to pos.
func (r *Reader) setShared(l sharedChange, pos int64) {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	r.large, r.pos = l, pos
}

// findShared returns another Reader's copy of the change at pos, or nil.
func (j *Backlog) findShared(pos int64) []byte {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.readers {
		if r.large.bytes != nil && r.large.pos == pos {
			return r.large.bytes
		}
	}
	return nil
}

// reserve compacts buf and ensures capacity for a change of want bytes.
func (r *Reader) reserve(want int) {
	rest, size := r.buf[r.used:], max(want, chunkSize)
	switch {
	case cap(r.buf) < size:
		r.buf = append(make([]byte, 0, size), rest...)
	case r.used > 0:
		r.buf = r.buf[:copy(r.buf, rest)]
	}
	r.used = 0
}

// fetch copies up to one chunk into buf, and reports whether there was any data.
func (r *Reader) fetch() (more bool, err error) {
	j := r.j
	j.mu.Lock()
	defer j.mu.Unlock()
	if r.err != nil {
		return false, r.err
	}
	if r.pos == j.end.pos {
		r.seen = j.end.index - 1
		j.trimLocked(0)
		return false, nil
	}
	part := j.bytesAtLocked(r.pos)
	n := min(int64(len(part)), j.end.pos-r.pos, int64(cap(r.buf)-len(r.buf)))
	r.buf, r.pos = append(r.buf, part[:n]...), r.pos+n
	return true, nil
}

// Seen returns the log index up to which Next has returned all requested changes. After Next
// returns nil, this is the node's last entry, even if that changed nothing.
func (r *Reader) Seen() uint64 { return r.seen }

// Offset returns the Offset of the next change.
func (r *Reader) Offset() int64 { return r.offset }

// Unread returns the approximate number of bytes retained for this Reader.
func (r *Reader) Unread() int64 {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	if r.err != nil {
		return 0
	}
	return r.j.end.pos - r.pos
}

// Err returns the error that ended the Reader, or nil.
func (r *Reader) Err() error {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	return r.err
}

// Close releases the data retained for the Reader. Wake is not called afterwards.
func (r *Reader) Close() {
	j := r.j
	j.mu.Lock()
	defer j.mu.Unlock()
	if r.err == nil {
		r.err = ErrClosed
		j.readers = slices.DeleteFunc(j.readers, func(other *Reader) bool { return other == r })
		j.trimLocked(0)
	}
}
