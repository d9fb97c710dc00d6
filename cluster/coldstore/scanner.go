package coldstore

import "github.com/raftkv/raftkv/fsm"

// A walk over the keys reads many runs of values at once, each of them in order. A scanner keeps a window of each.
const (
	windowSize = 32 << 10
	maxWindows = 256
)

type scanner struct {
	find    func(number uint32) (*file, error)
	windows map[position]*window // by the location of the value that is expected next
	value   []byte
}

type position struct{ file, offset uint32 }

// A window is bytes that were read ahead.
type window struct{ buf, unread []byte }

func newScanner(find func(number uint32) (*file, error)) *scanner {
	return &scanner{find: find, windows: make(map[position]*window)}
}

func (s *scanner) read(ref fsm.ColdRef) ([]byte, error) {
	f, err := s.find(ref.File)
	if err != nil {
		return nil, err
	}
	size := int(ref.Len) + tagSize
	if size > windowSize/2 {
		return f.read(ref)
	}
	w := s.take(ref)
	if len(w.unread) < size {
		read := beginBlocked(readGrace)
		n, err := f.readAt(w.buf, ref)
		endBlocked(read)
		if w.unread = w.buf[:n]; n < size {
			return nil, err
		}
	}
	s.value, err = f.unseal(s.value[:0], w.unread[:size], ref)
	w.unread = w.unread[size:]
	s.windows[position{ref.File, ref.Offset + uint32(size)}] = w
	return s.value, err
}

// take removes and returns the window that begins at a value, or else an empty one. Overwritten values leave gaps in a
// run, so a window may have to skip some bytes.
func (s *scanner) take(ref fsm.ColdRef) *window {
	at := position{ref.File, ref.Offset}
	if w := s.windows[at]; w != nil {
		delete(s.windows, at)
		return w
	}
	var spare position
	for p, w := range s.windows {
		if gap := int(ref.Offset) - int(p.offset); p.file == ref.File && gap > 0 && gap < windowSize {
			delete(s.windows, p)
			w.unread = w.unread[min(gap, len(w.unread)):]
			return w
		}
		spare = p
	}
	if len(s.windows) < maxWindows {
		return &window{buf: make([]byte, windowSize)}
	}
	w := s.windows[spare]
	delete(s.windows, spare)
	w.unread = nil
	return w
}
