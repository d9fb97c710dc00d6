package keyspace

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/resp"
)

// A keyList is a sequence of keys, each with a tag of which there are few distinct values. It takes about two bytes
// per key besides the key itself, and never copies to grow. No limit counts what a command records about its keys,
// and a slice of structs would take several times the size of the request. The zero value is empty.
type keyList[T comparable] struct {
	chunks [][]byte // records: the tag's index and the key's length as varints, then the key
	tags   []T
}

const (
	keyListChunk = 64 << 10
	recentTags   = 16 // a tag that is not among this many newest ones is stored again
)

// add appends a copy of key.
func (l *keyList[T]) add(tag T, key []byte) {
	i := l.tagIndex(tag)
	size := 2*binary.MaxVarintLen32 + len(key)
	if n := len(l.chunks); n == 0 || cap(l.chunks[n-1])-len(l.chunks[n-1]) < size {
		l.chunks = append(l.chunks, make([]byte, 0, max(size, keyListChunk)))
	}
	last := &l.chunks[len(l.chunks)-1]
	*last = resp.AppendInSteps(binary.AppendUvarint(binary.AppendUvarint(*last, uint64(i)), uint64(len(key))), key)
}

// tagIndex returns an index of tag in l.tags, adding it if necessary.
func (l *keyList[T]) tagIndex(tag T) int {
	n := len(l.tags)
	for i := n - 1; i >= max(0, n-recentTags); i-- {
		if l.tags[i] == tag {
			return i
		}
	}
	l.tags = append(l.tags, tag)
	return n
}

// all yields the tags and keys in order. The keys stay valid.
func (l *keyList[T]) all(yield func(T, []byte) bool) {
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
