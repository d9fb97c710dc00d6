package rdb

import "fmt"

// RDB files do not record the length of a value. The functions in this file find the end of a value
// without decoding it. Source: redis/src/rdb.c:rdbSaveObject.

// Sizes of the packed forms when empty.
const (
	emptyZipmap   = 2
	emptyListpack = packHeaderSize + 1
	emptyIntset   = 8
	emptyZiplist  = 11
)

// skipCollection skips a supported collection and reports whether to keep its key. Like Redis, the
// caller drops the empty collections that some old versions wrote.
func (r *Reader) skipCollection(form byte) (filled bool) {
	s := &r.s
	switch form {
	case formSet:
		return s.repeat(func() { s.skipString() }) > 0
	case formHash:
		return s.repeat(s.skipPair) > 0
	case formZSet:
		return s.repeat(func() {
			s.skipString()
			if n := s.byte(); n < scoreNaN {
				s.skip(uint64(n))
			}
		}) > 0
	case formZSet2:
		return s.repeat(func() { s.skipString(); s.skip(8) }) > 0
	case formZipmap:
		return s.skipString() != emptyZipmap
	case formIntset:
		return s.skipString() != emptyIntset
	case formListZiplist, formZSetZiplist, formHashZiplist:
		return s.skipString() != emptyZiplist
	case formHashListpackX:
		s.skip(8)
		fallthrough
	case formHashListpack, formZSetListpack, formSetListpack, formHashListpackXOld:
		return s.skipString() != emptyListpack
	case formList, formQuicklist, formQuicklist2:
		s.repeat(func() { filled = s.skipUnit(form) || filled })
		return filled
	case formHashMetadata:
		s.skip(8)
		fallthrough
	case formHashMetadataOld:
		return s.repeat(func() { s.length(); s.skipPair() }) > 0
	case formHashValkey:
		return s.repeat(func() { s.skipPair(); s.skip(8) }) > 0
	}
	s.repeat(s.skipPair)
	s.streamHead(form)
	s.skipStreamTail(form)
	return true
}

// skipUnit skips an element or node of a list, or a node of a stream. filled is false for an empty node of a list.
func (s *source) skipUnit(form byte) (filled bool) {
	switch form {
	case formList:
		s.skipString()
	case formQuicklist:
		return s.skipString() != emptyZiplist
	case formQuicklist2:
		plain := s.length() == nodePlain
		return s.skipString() != emptyListpack || plain
	default:
		s.skipPair()
	}
	return true
}

func (s *source) skipPair() {
	s.skipString()
	s.skipString()
}

// streamHead reads the metadata that follows the nodes of a stream.
func (s *source) streamHead(form byte) (h StreamHead) {
	id := func() ID { return ID{s.length(), s.length()} }
	h.Length, h.Last = int(s.length()), id()
	if form >= formStream2 {
		h.First, h.MaxDeleted, h.EntriesAdded = id(), id(), s.length()
	}
	return h
}

// skipStreamTail skips what follows the metadata.
func (s *source) skipStreamTail(form byte) {
	s.repeat(func() { s.skipGroup(form) })
	if form >= formStream4 {
		s.skipIdempotency()
	}
}

func (s *source) skipGroup(form byte) {
	s.skipString()
	s.skipLengths(2)
	if form >= formStream2 {
		s.length()
	}
	s.repeat(func() { s.skip(rawID + 8); s.length() })
	id := func() { s.skip(rawID) }
	s.repeat(func() {
		s.skipString()
		s.skip(8)
		if form >= formStream3 {
			s.skip(8)
		}
		s.repeat(id)
	})
	if form >= formStream5 {
		s.repeat(id) // released entries
	}
}

func (s *source) skipIdempotency() {
	s.skipLengths(2) // retention time and size
	s.repeat(func() {
		s.skipString()
		s.repeat(func() { s.skipString(); s.skipLengths(2) })
	})
	s.skipLengths(2) // counters
}

// skipForeign skips a value of an unsupported type and returns its description.
func (s *source) skipForeign(form byte) string {
	switch form {
	case formArray:
		s.skipArray()
		return "an array of Redis 8.8"
	case formBitmap:
		s.length()
		s.skipString()
		return "a Redis 8.12 compressed bitmap"
	case formRateLimiter:
		s.length()
		return "a Redis 8.12 GCRA rate limiter"
	case formPathHash:
		s.repeat(func() { s.skipString(); s.repeat(s.skipPair) })
		return "a Valkey 9.2 path hash"
	}
	s.fail(fmt.Errorf("cannot skip a value of module type %s: its pre-4.0 encoding can be parsed only by the module", moduleTypeOf(s.length()).Name))
	return ""
}

// skipModule skips module data, and returns the number of its fields other than the integer 0.
func (s *source) skipModule() (nonzero int) {
	for ; s.err == nil; nonzero++ {
		switch part := s.length(); part {
		case moduleEnd:
			return nonzero
		case moduleSigned, moduleUnsigned:
			if s.length() == 0 {
				nonzero--
			}
		case moduleFloat:
			s.skip(4)
		case moduleDouble:
			s.skip(8)
		case moduleString:
			s.skipString()
		default:
			s.failCorrupt("invalid opcode %d in module data", part)
		}
	}
	return nonzero
}

// skipKeyMeta skips the module metadata of the next key.
func (s *source) skipKeyMeta() {
	s.repeat(func() { s.skip(4); s.skipModule() })
}

// skipArray skips an array: the element count, the optional ARINSERT position, and each element
// with its index and tag.
func (s *source) skipArray() {
	const long, integer, double, short = 0, 1, 2, 3
	n := s.length()
	if s.length() != 0 {
		s.length()
	}
	for ; n > 0 && s.err == nil; n-- {
		s.length()
		switch tag := s.length(); tag {
		case long, short:
			s.skipString()
		case integer, double:
			s.skip(8)
		default:
			s.failCorrupt("invalid array element tag %d", tag)
		}
	}
}
