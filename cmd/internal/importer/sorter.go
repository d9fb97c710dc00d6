package importer

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/resp"
)

const (
	// sortBuckets is the number of slot ranges. With a million small keys, a range's part of the
	// keyspace fits in a core's L2 cache.
	sortBuckets = 1024
	// chunkSize is the capacity of a chunk, unless it holds a single larger command.
	chunkSize = 4 << 10
)

// slotSorter buffers encoded commands and returns them grouped by slot range. A node stores keys in
// slot order, so it inserts such a group into a few cached pages, whereas each key in file order
// costs several cache misses.
//
// The sorter sweeps over the ranges repeatedly while commands keep arriving. Commands on the same
// key stay in order. The zero value is empty.
type slotSorter struct {
	buckets [][][]byte // for each slot range, chunks of whole commands, oldest first
	next    int        // the bucket that the sweep has reached
	size    int        // total length of the chunks
	spare   [][]byte   // empty chunks
	encoded []byte     // scratch space

	allocated int // total capacity of the chunks that it has allocated

	// position, if set, also orders the keys within a range. Set it after the last call to add.
	position func(key []byte) uint64
	sorted   bool     // the bucket that the sweep has reached holds single commands in that order
	commands [][]byte // scratch space
	order    []uint64 // scratch space
}

// add buffers c, whose first argument must be its only key.
func (s *slotSorter) add(c importstep.Command) {
	s.encoded = importstep.Append(s.encoded[:0], c)
	s.addEncoded(c.Args[1], s.encoded)
}

// addAll is add for a sequence of encoded commands.
func (s *slotSorter) addAll(commands []byte) {
	for len(commands) > 0 {
		key, n := importstep.First(commands)
		s.addEncoded(key, commands[:n])
		commands = commands[n:]
	}
}

func (s *slotSorter) addEncoded(key, command []byte) {
	if s.buckets == nil {
		s.buckets = make([][][]byte, sortBuckets)
	}
	s.size += len(command)
	bucket := &s.buckets[resp.Slot(key)/(resp.Slots/sortBuckets)]
	if n := len(*bucket); n == 0 || len((*bucket)[n-1])+len(command) > chunkSize {
		*bucket = append(*bucket, s.newChunk(len(command)))
	}
	last := &(*bucket)[len(*bucket)-1]
	*last = append(*last, command...)
}

// moveTo removes the sweep's next chunk and appends its commands to step. s must not be empty.
func (s *slotSorter) moveTo(step []byte) []byte {
	for len(s.buckets[s.next]) == 0 {
		s.next = (s.next + 1) % sortBuckets
	}
	if s.position != nil && !s.sorted {
		s.sortBucket()
	}
	bucket := s.buckets[s.next]
	chunk := bucket[0]
	bucket[0], s.buckets[s.next] = nil, bucket[1:]
	if len(bucket) == 1 { // move on now, or new arrivals could hold up the sweep
		s.next, s.sorted = (s.next+1)%sortBuckets, false
	}
	if s.size -= len(chunk); cap(chunk) == chunkSize && s.position == nil {
		s.spare = append(s.spare, chunk[:0])
	}
	return append(step, chunk...)
}

// indexBits is the width of a command's index in its bucket. It replaces the high bits of the key's
// position, which are the same throughout the bucket.
const indexBits = 20

// sortBucket replaces the chunks of the sweep's bucket with single commands, in the order of their
// positions. A bucket of too many commands, which takes a hash tag, stays as it is.
func (s *slotSorter) sortBucket() {
	s.sorted = true
	defer func() { clear(s.commands) }()
	s.commands, s.order = s.commands[:0], s.order[:0]
	for _, chunk := range s.buckets[s.next] {
		for len(chunk) > 0 {
			if len(s.commands) == 1<<indexBits {
				return
			}
			key, n := importstep.First(chunk)
			s.order = append(s.order, s.position(key)<<indexBits|uint64(len(s.commands)))
			s.commands, chunk = append(s.commands, chunk[:n:n]), chunk[n:]
		}
	}
	slices.Sort(s.order)
	bucket := make([][]byte, len(s.order))
	for i, word := range s.order {
		bucket[i] = s.commands[word&(1<<indexBits-1)]
	}
	s.buckets[s.next] = bucket
}

// newChunk returns an empty chunk for a command of the given size. A large command gets a chunk of
// its own size, so that chunks are not left half empty.
func (s *slotSorter) newChunk(size int) (chunk []byte) {
	switch n := len(s.spare); {
	case size > chunkSize/2:
		s.allocated += size
		return make([]byte, 0, size)
	case n == 0:
		s.allocated += chunkSize
		return make([]byte, 0, chunkSize)
	default:
		chunk, s.spare = s.spare[n-1], s.spare[:n-1]
		return chunk
	}
}
