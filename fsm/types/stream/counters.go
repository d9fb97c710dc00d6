package stream

// Counting selects how a group's entries-read counter and lag are derived.
type Counting uint8

const (
	// Counting70 follows Redis 7.0 and 7.2, which can count trimmed and deleted entries as lag.
	Counting70 Counting = iota
	// Counting88 follows Redis 8.8.
	Counting88
)

// hasTombstonesFrom reports whether an entry with an ID >= id has been deleted. Counting70 ignores
// deletions before the first live entry. Source: redis/src/t_stream.c:streamRangeHasTombstones.
func (s *Stream) hasTombstonesFrom(id ID, how Counting) bool {
	if how == Counting70 && s.maxDeleted.Less(s.First()) {
		return false
	}
	return s.Len() > 0 && s.maxDeleted != ID{} && !s.maxDeleted.Less(id)
}

// ReadUpTo returns the number of entries ever added up to id, or Unknown. Source:
// redis/src/t_stream.c:streamEstimateDistanceFromFirstEverEntry.
func (s *Stream) ReadUpTo(id ID, how Counting) int64 {
	switch {
	case s.added == 0:
		return 0
	case s.Len() == 0 && !s.last.Less(id):
		return int64(s.added)
	case how == Counting88 && id != ID{} && id.Less(s.maxDeleted):
		return Unknown
	case id == s.last:
		return int64(s.added)
	case s.last.Less(id):
		return Unknown
	}
	first := s.First()
	if (s.maxDeleted == ID{}) || s.maxDeleted.Less(first) {
		switch {
		case id.Less(first):
			return int64(s.added) - int64(s.Len())
		case id == first:
			return int64(s.added) - int64(s.Len()) + 1
		}
	}
	return Unknown
}

// Lag returns the number of entries that g has yet to read. ok is false if that is unknown. Source:
// redis/src/t_stream.c:streamReplyWithCGLag.
func (s *Stream) Lag(g *Group, how Counting) (n int64, ok bool) {
	switch first := s.First(); {
	case s.added == 0, how == Counting88 && s.Len() == 0:
		return 0, true
	case how == Counting88 && g.last.Less(first) && s.maxDeleted.Less(first):
		return int64(s.Len()), true
	case g.read != Unknown && !s.hasTombstonesFrom(g.last, how):
		return int64(s.added) - g.read, true
	}
	if read := s.ReadUpTo(g.last, how); read != Unknown {
		return int64(s.added) - read, true
	}
	return 0, false
}

// Deliver records the delivery of an entry. An ID above Last advances Last and Read. Source:
// redis/src/t_stream.c:streamReplyWithRange.
func (e Editor) Deliver(id ID, how Counting) {
	if !e.last.Less(id) {
		return
	}
	var contiguous bool // no entry was removed between the previous delivery and this one
	if how == Counting70 {
		contiguous = !e.s.hasTombstonesFrom(id, how)
	} else {
		contiguous = !e.last.Less(e.s.First()) && !e.s.hasTombstonesFrom(e.last, how)
	}
	if e.read != Unknown && contiguous {
		e.read++
	} else if e.s.added > 0 {
		e.read = e.s.ReadUpTo(id, how)
	}
	e.last = id
}
