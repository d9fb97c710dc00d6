package backlog

import "slices"

// DefaultKeep is the default of Options.Keep. The longest value fits in, with room to spare.
const DefaultKeep = 1 << 30

// Options are a Reader's own settings.
type Options struct {
	// Keep is how many bytes the Reader may leave unread before it fails with ErrBehind. The
	// Journal grows beyond its size to hold them. 0 means DefaultKeep, and less than the Journal's
	// size means that size.
	Keep int64
	// Wake, if set, is called after each entry, even one without changes, and when the Reader
	// fails. It must not wait, nor call the Journal, a Reader or the Machine. It usually sends to a
	// channel with room for one, unless that is full.
	Wake func()
}

// Reader returns changes in their order, each once. It belongs to one goroutine, but any may call
// Close and Unread.
type Reader struct {
	j    *Journal
	from Cursor
	keep int64
	wake func()

	pos   int64 // guarded by j.mu; up to here the journal was copied to buf
	err   error // guarded by j.mu
	large large // guarded by j.mu; the last change, if it was one

	buf    []byte
	used   int   // so much of buf was returned or skipped
	offset int64 // of the change at used
	seen   uint64
	change Change
}

// largeSize is from where on the Readers that have a change at the same time share one copy of it.
const largeSize = 32 * chunkSize

// large is such a copy. Its bytes never change.
type large struct {
	pos   int64
	bytes []byte
}

// Open returns a Reader of the changes at and after from. It must be closed. If this node has
// not come that far yet, the Reader returns nothing until it has. The error is ErrOff, or a
// *GoneError if from is before the oldest cursor. The log begins at index 1.
func (j *Journal) Open(from Cursor, o Options) (*Reader, error) {
	if j == nil {
		return nil, ErrOff
	}
	if o.Keep == 0 {
		o.Keep = DefaultKeep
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
	r := &Reader{j: j, from: from, keep: max(o.Keep, j.size), wake: o.Wake, pos: b.pos, offset: b.offset, seen: b.index - 1}
	j.readers = append(j.readers, r)
	return r, nil
}

// Next returns the next change, which is valid until the next call and must not be changed. It
// returns nil if there is none yet: then wait for Options.Wake. That never happens within an entry.
// The error is ErrBehind, ErrClosed or a *GoneError, and stays.
func (r *Reader) Next() (*Change, error) {
	for {
		stored, err := r.take()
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

// take returns the next change as it is stored, or nil.
func (r *Reader) take() ([]byte, error) {
	if r.large.bytes != nil {
		r.change = Change{}
		r.hold(large{}, r.pos)
	}
	for {
		rest, want := r.buf[r.used:], headSize
		if len(rest) >= headSize {
			want = sizeOf(rest)
		}
		switch {
		case want <= len(rest):
			r.used += want
			return rest[:want], nil
		case want > largeSize:
			return r.takeLarge(want)
		}
		r.makeRoom(want)
		if more, err := r.fetch(); !more {
			return nil, err
		}
	}
}

// takeLarge returns the change of that size whose beginning is in buf. Readers take turns at this,
// so that the first one copies it for all.
func (r *Reader) takeLarge(size int) ([]byte, error) {
	r.j.turn.Lock()
	defer r.j.turn.Unlock()
	l := large{pos: r.pos - int64(len(r.buf)-r.used)}
	if l.bytes = r.j.held(l.pos); l.bytes == nil {
		for r.makeRoom(size); len(r.buf) < size; {
			if _, err := r.fetch(); err != nil {
				return nil, err
			}
		}
		l.bytes = r.buf
	}
	r.buf, r.used = nil, 0
	r.hold(l, l.pos+int64(size))
	return l.bytes, nil
}

// hold notes the large change that the Reader has, and where it goes on.
func (r *Reader) hold(l large, pos int64) {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	r.large, r.pos = l, pos
}

// held returns the large change at a position, if a Reader has it.
func (j *Journal) held(pos int64) []byte {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.readers {
		if r.large.bytes != nil && r.large.pos == pos {
			return r.large.bytes
		}
	}
	return nil
}

// makeRoom makes buf begin with what is left of it, and large enough for a change of want bytes.
func (r *Reader) makeRoom(want int) {
	rest, size := r.buf[r.used:], max(want, chunkSize)
	switch {
	case cap(r.buf) < size:
		r.buf = append(make([]byte, 0, size), rest...)
	case r.used > 0:
		r.buf = r.buf[:copy(r.buf, rest)]
	}
	r.used = 0
}

// fetch copies up to one chunk to buf, and says whether there was anything.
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
	part := j.atLocked(r.pos)
	n := min(int64(len(part)), j.end.pos-r.pos, int64(cap(r.buf)-len(r.buf)))
	r.buf, r.pos = append(r.buf, part[:n]...), r.pos+n
	return true, nil
}

// Seen returns the index up to which Next has returned all changes that were asked for. After Next
// has returned nil, that is the last entry of this node, even if it changed nothing.
func (r *Reader) Seen() uint64 { return r.seen }

// Offset returns the Offset of the change after the last one that Next has returned or skipped.
func (r *Reader) Offset() int64 { return r.offset }

// Unread returns about how many bytes the Journal keeps for this Reader.
func (r *Reader) Unread() int64 {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	if r.err != nil {
		return 0
	}
	return r.j.end.pos - r.pos
}

// Err returns the error that has ended the Reader, or nil. Any goroutine may call it.
func (r *Reader) Err() error {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	return r.err
}

// Close frees what was kept for the Reader. Wake is not called after it.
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
