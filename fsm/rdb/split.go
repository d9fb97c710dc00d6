package rdb

import (
	"bytes"
	"math"
)

// Part tells which part of a list or stream a Record holds; see Reader.SplitAt.
type Part uint8

// The parts of a value, in order. There may be any number of middle parts.
const (
	Whole Part = iota
	FirstPart
	MiddlePart
	LastPart
)

// split is a list or stream that a Reader is returning in parts.
type split struct {
	key     []byte
	expires int64
	code    byte
	left    uint64 // elements or nodes
}

func isSplittable(form byte) bool {
	kind, _ := kindOf(form)
	return kind == Stream || form == formList || form == formQuicklist || form == formQuicklist2
}

// skipOrSplit is skipCollection for a list or stream. If it stops early, it sets r.split.
func (r *Reader) skipOrSplit(code byte) (filled bool) {
	form, n := formIn(code, r.version), r.s.length()
	skipped, filled := r.skipUnits(form, n)
	if skipped < n {
		r.split = &split{key: bytes.Clone(r.key), expires: r.record.Expires, code: code, left: n - skipped}
	} else if kind, _ := kindOf(form); kind == Stream {
		r.s.streamHead(form)
		r.s.skipStreamTail(form)
		return true
	}
	return filled
}

// skipUnits skips up to n elements or nodes, until it has passed SplitAt bytes. filled is false if they are all empty.
func (r *Reader) skipUnits(form byte, n uint64) (skipped uint64, filled bool) {
	s := &r.s
	for start := s.offset(); skipped < n && s.err == nil && s.offset()-start < int64(r.SplitAt); skipped++ {
		filled = s.skipUnit(form) || filled
	}
	return skipped, filled
}

// firstPart completes the record of a value that skipOrSplit has split. r.value holds what was skipped.
func (r *Reader) firstPart(filled bool) {
	captured := reader{rest: r.value[1:]}
	n := captured.length() - r.split.left
	r.setPart(FirstPart, n, captured.rest, filled)
}

// nextPart reads the next part of r.split.
func (r *Reader) nextPart() {
	s, p := &r.s, r.split
	form := formIn(p.code, r.version)
	kind, _ := kindOf(form)
	r.record.Key, r.record.Expires = p.key, p.expires
	if p.left == 0 {
		r.streamEnd(form)
		return
	}
	s.capture(r.value[:0], math.MaxInt-footerSize)
	n, filled := r.skipUnits(form, p.left)
	r.value = s.endCapture()
	if p.left -= n; p.left > 0 || kind == Stream {
		r.setPart(MiddlePart, n, r.value, filled)
		return
	}
	r.setPart(LastPart, n, r.value, filled)
	r.split = nil
}

// setPart makes the record a part with n encoded elements or nodes. Those of a stream get the shortest possible metadata.
func (r *Reader) setPart(part Part, n uint64, encoded []byte, filled bool) {
	const maxOverhead = 64
	code := r.split.code
	kind, _ := kindOf(formIn(code, r.version))
	if kind == Stream {
		code = formStream
	}
	b := append(appendLength(append(make([]byte, 0, len(encoded)+maxOverhead), code), n), encoded...)
	if kind == Stream {
		b = append(appendLength(appendLength(append(b, 0), math.MaxUint64), math.MaxUint64), 0) // length, last ID, groups
	}
	rec := &r.record
	if rec.What, rec.Kind, rec.Part, rec.Size = Value, kind, part, 0; filled {
		rec.Value = Seal(b, restorableVersion(r.version))
		rec.Size = int64(len(rec.Value))
	}
}

// streamEnd reads what follows the nodes of r.split, as a stream that has never had an entry.
func (r *Reader) streamEnd(form byte) {
	s, rec := &r.s, &r.record
	head := s.streamHead(form)
	numbers := 1 + 3 // the count of nodes, and the head
	if form >= formStream2 {
		numbers += 5
	}
	s.capture(append([]byte{r.split.code}, make([]byte, numbers)...), math.MaxInt-footerSize)
	s.skipStreamTail(form)
	rec.What, rec.Kind, rec.Part, rec.Head = Value, Stream, LastPart, &head
	rec.Value = Seal(s.endCapture(), restorableVersion(r.version))
	rec.Size, r.split = int64(len(rec.Value)), nil
}
