package index

import (
	"cmp"
	"slices"
	"sort"
)

// A document is what the index keeps of one key. It lists the document's own terms and numbers, so
// that the index can remove it, and can test and score it without reading any postings.
type document struct {
	key     string
	version uint64
	id      uint32
	score   float32
	vector  vectorRef // the first in a list that is ordered by field, or noVector
	*content
}

// content holds the values of a document other than its vectors.
type content struct {
	length  uint32 // the weighted number of words
	maxFreq uint32 // the weighted count of the most frequent term

	occurrences []occurrence // sorted
	numbers     []number     // by field; a position is a longitude followed by a latitude
	sortKeys    []sortKey
}

// noContent is shared by the documents that have only vectors. It never changes.
var noContent = new(content)

// An occurrence is one appearance of a term in a document. A tag has field and position 0.
//
//	| term ID: 32 bits | text field: 7 bits | position: 25 bits |
type occurrence uint64

const (
	positionBits = 25
	maxPosition  = 1<<positionBits - 1
)

func newOccurrence(term uint32, nthText, position int) occurrence {
	return occurrence(term)<<32 | occurrence(nthText)<<positionBits | occurrence(position)
}

func (o occurrence) term() uint32     { return uint32(o >> 32) }
func (o occurrence) field() int       { return int(uint32(o) >> positionBits) }
func (o occurrence) position() uint32 { return uint32(o) & maxPosition }

type number struct {
	field int
	value float64
}

type sortKey struct {
	field int
	value string
}

// occurrencesOf returns the occurrences of a term, in the order of their positions.
func (d *document) occurrencesOf(term uint32) []occurrence {
	start, _ := slices.BinarySearch(d.occurrences, newOccurrence(term, 0, 0))
	return leadingRun(d.occurrences[start:], term)
}

// leadingRun returns the occurrences of term at the start of list.
func leadingRun(list []occurrence, term uint32) []occurrence {
	n := 0
	for n < len(list) && list[n].term() == term {
		n++
	}
	return list[:n]
}

// numbersOf returns the numbers of a field.
func (d *document) numbersOf(field int) []number {
	rest := d.numbers[sort.Search(len(d.numbers), func(i int) bool { return d.numbers[i].field >= field }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].field > field })]
}

// bytes returns the memory that d points to.
func (d *document) bytes() int64 {
	n := (len(d.key) + 7) &^ 7
	if d.content != noContent {
		n += contentSize + 8*cap(d.occurrences) + 16*cap(d.numbers) + 24*cap(d.sortKeys)
	}
	for _, k := range d.sortKeys {
		n += len(k.value)
	}
	return int64(n)
}

// compareDocuments orders documents by their last write, and is the same on every node.
func compareDocuments(a, b *document) int {
	if a.version != b.version {
		return cmp.Compare(a.version, b.version)
	}
	return cmp.Compare(a.key, b.key)
}
