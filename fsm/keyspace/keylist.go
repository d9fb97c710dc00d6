package keyspace

import (
	"encoding/binary"
	"iter"

	"github.com/raftkv/raftkv/resp"
)

// A keyList is a sequence of keys, each with a tag of which there are few distinct values. It takes about two bytes
// per key besides the key itself, and never copies to grow. No limit counts what a command records about its keys,
// and a slice of structs would take several times the size of the request. The zero value is empty.
// Like eventList, it has functions instead of methods.
type keyList[T comparable] struct {
	chunks [][]byte // records: the tag's index and the key's length as varints, then the key
	tags   []T
}

const (
	keyListChunk = 64 << 10
	recentTags   = 16 // a tag that is not among this many newest ones is stored again
)

// appendKey appends a copy of key to l.
func appendKey[T comparable](l *keyList[T], tag T, key []byte) {
	i := tagIndex(l, tag)
	size := 2*binary.MaxVarintLen32 + len(key)
	if n := len(l.chunks); n == 0 || cap(l.chunks[n-1])-len(l.chunks[n-1]) < size {
		l.chunks = append(l.chunks, make([]byte, 0, max(size, keyListChunk)))
	}
	last := &l.chunks[len(l.chunks)-1]
	*last = resp.AppendInSteps(binary.AppendUvarint(binary.AppendUvarint(*last, uint64(i)), uint64(len(key))), key)
}

// tagIndex returns an index of tag in l.tags, adding it if necessary.
func tagIndex[T comparable](l *keyList[T], tag T) int {
	n := len(l.tags)
	for i := n - 1; i >= max(0, n-recentTags); i-- {
		if l.tags[i] == tag {
			return i
		}
	}
	l.tags = append(l.tags, tag)
	return n
}

// taggedKeys returns the tags and keys of l in order. The keys stay valid.
func taggedKeys[T comparable](l *keyList[T]) iter.Seq2[T, []byte] {
	return func(yield func(T, []byte) bool) {
		for _, b := range l.chunks {
			for len(b) > 0 {
				tag, n := binary.Uvarint(b)
				size, m := binary.Uvarint(b[n:])
				if b = b[n+m:]; !yield(l.tags[tag], b[:size:size]) {
					return
				}
				b = b[size:]
			}
		}
	}
}
