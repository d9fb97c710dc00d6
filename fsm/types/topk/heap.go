package topk

import (
	"bytes"
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// ranking is a Top-K sketch.
type ranking sketch.Value[header]

// tally is a count that belongs to the item with a fingerprint.
type tally struct{ fingerprint, count uint32 }

func (r *ranking) tally(offset int) tally {
	n := r.Data.Uint64(offset)
	return tally{uint32(n), uint32(n >> 32)}
}

func (r *ranking) setTally(offset int, t tally) {
	r.Data.SetUint64(offset, uint64(t.count)<<32|uint64(t.fingerprint))
}

// slot is an element of the heap. Its place is stored as start and size+1, so that zeros mark a vacant slot.
type slot struct {
	tally
	start, size int // of the item in the arena
	occupied    bool
}

func (r *ranking) slotOffset(i int) int { return r.Head.heapStart() + slotLen*i }

// slot returns element i of the heap. A slot whose place is invalid counts as vacant.
func (r *ranking) slot(i int) slot {
	at := r.slotOffset(i)
	s, place := slot{tally: r.tally(at)}, r.Data.Uint64(at+tallyLen)
	if start, size := place&(1<<32-1), place>>32; size > 0 && start+size-1 <= uint64(r.Head.used) {
		s.start, s.size, s.occupied = int(start), int(size-1), true
	}
	return s
}

func (r *ranking) setSlot(i int, s slot) {
	at, place := r.slotOffset(i), uint64(0)
	if s.occupied {
		place = uint64(s.size+1)<<32 | uint64(s.start)
	}
	r.setTally(at, s.tally)
	r.Data.SetUint64(at+tallyLen, place)
}

func (r *ranking) countAt(i int) uint32 { return r.tally(r.slotOffset(i)).count }

func (r *ranking) appendItem(dst []byte, s slot) []byte {
	from := r.Head.arenaStart() + s.start
	return r.Data.AppendTo(dst, from, from+s.size)
}

// find returns the position of an item in the heap, or -1.
func (r *ranking) find(item []byte, fingerprint uint32) int {
	start := r.Head.heapStart()
	for at, span := range r.Data.Spans(start, r.Head.arenaStart()) {
		for i := (at - start) % slotLen; i < len(span); i += slotLen { // a page may begin in the middle of a slot
			if binary.LittleEndian.Uint32(span[i:]) != fingerprint {
				continue
			}
			if n := (at + i - start) / slotLen; r.holds(r.slot(n), item) {
				return n
			}
		}
	}
	return -1
}

func (r *ranking) holds(s slot, item []byte) bool {
	if !s.occupied || s.size != len(item) {
		return false
	}
	from := r.Head.arenaStart() + s.start
	for at, span := range r.Data.Spans(from, from+s.size) {
		if !bytes.HasPrefix(item[at-from:], span) {
			return false
		}
	}
	return true
}

// sink stores s at position i or below. Like Redis, it passes an equal count only on the first level.
func (r *ranking) sink(i int, s slot) {
	for first := true; 2*i+1 < r.Head.k; first = false {
		child := 2*i + 1
		if child+1 < r.Head.k && r.countAt(child+1) < r.countAt(child) {
			child++
		}
		below := r.slot(child)
		if below.count > s.count || below.count == s.count && !first {
			break
		}
		r.setSlot(i, below)
		i = child
	}
	r.setSlot(i, s)
}

// store copies an item to the arena, which must have space for it.
func (r *ranking) store(item []byte, t tally) slot {
	s := slot{t, r.Head.used, len(item), true}
	r.Data.Write(r.Head.arenaStart()+s.start, item)
	r.Head.used += len(item)
	return s
}

// liveBytes returns the total length of the items in the heap.
func (r *ranking) liveBytes() (n int) {
	for i := range r.Head.k {
		n += r.slot(i).size
	}
	return min(n, r.Head.used)
}

// repack closes the gaps in the arena, and resizes it for the remaining items and extra more bytes.
func (r *ranking) repack(extra int) {
	items := make([]byte, 0, r.liveBytes())
	for i := range r.Head.k {
		s := r.slot(i)
		if !s.occupied {
			continue
		}
		start := len(items)
		if s.occupied = s.size <= cap(items)-start; s.occupied { // false only if places overlap
			items = r.appendItem(items, s)
		}
		s.start = start
		r.setSlot(i, s)
	}
	r.Head.arena, r.Head.used = r.Head.arenaFor(len(items)+extra), len(items)
	r.Data.Resize(r.Head.DataLen())
	r.Data.Write(r.Head.arenaStart(), items)
}
