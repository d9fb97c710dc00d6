package cuckoo

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/murmur"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// filter is a cuckoo filter during one call, whose view it charges.
type filter struct {
	*sketch.Value[header]
	view  *keyspace.View
	steps int64 // charged so far
}

// free marks a slot without a fingerprint.
const free = 0

// entry is a fingerprint, and a hash that selects one of its two buckets in any table.
type entry struct {
	fingerprint byte
	hash        uint64
}

// alternate returns e with its other bucket.
func (e entry) alternate() entry {
	return entry{e.fingerprint, e.hash ^ uint64(e.fingerprint)*0x5bd1e995}
}

func (f *filter) spend(steps int) {
	f.steps += int64(steps)
	f.view.Spend(steps)
}

func (f *filter) entryOf(item []byte) entry {
	f.spend(1 + command.HashSteps(item))
	hash := murmur.Sum64(item, 0)
	return entry{byte(hash%255 + 1), hash}
}

// bucketSteps is the price of searching one bucket.
func (h *header) bucketSteps() int { return 1 + h.bucketSize/128 }

// bucket returns the offset of e's bucket in t.
func (f *filter) bucket(t table, e entry) int {
	f.spend(f.Head.bucketSteps())
	return t.start + int(e.hash%uint64(t.buckets))*f.Head.bucketSize
}

// search returns the offset of the first slot that holds b in the bucket at start, or -1.
func (f *filter) search(start int, b byte) int {
	for at, span := range f.Data.Spans(start, start+f.Head.bucketSize) {
		if i := bytes.IndexByte(span, b); i >= 0 {
			return at + i
		}
	}
	return -1
}

// slot returns the offset of a slot that holds b in one of e's buckets in t, or -1.
func (f *filter) slot(t table, e entry, b byte) int {
	if at := f.search(f.bucket(t, e), b); at >= 0 {
		return at
	}
	return f.search(f.bucket(t, e.alternate()), b)
}

// newestSlot is slot for the newest table that has one.
func (f *filter) newestSlot(e entry, b byte) int {
	for t := range f.Head.newestFirst {
		if at := f.slot(t, e, b); at >= 0 {
			return at
		}
	}
	return -1
}

func (f *filter) contains(e entry) bool { return f.newestSlot(e, e.fingerprint) >= 0 }

// count returns how often e's buckets hold its fingerprint. As in Redis, a bucket that is its own alternate counts twice.
func (f *filter) count(e entry) (n int) {
	for t := range f.Head.oldestFirst {
		for _, start := range [...]int{f.bucket(t, e), f.bucket(t, e.alternate())} {
			for _, span := range f.Data.Spans(start, start+f.Head.bucketSize) {
				n += bytes.Count(span, []byte{e.fingerprint})
			}
		}
	}
	return n
}

// remove deletes one copy of e, and reports whether there was any. It compacts the filter once the deletions exceed a
// tenth of the items.
func (f *filter) remove(e entry) bool {
	at := f.newestSlot(e, e.fingerprint)
	if at < 0 {
		return false
	}
	h := &f.Head
	f.Data.SetByte(at, free)
	h.items, h.deletes = h.items-1, h.deletes+1
	if h.tables > 1 && float64(h.deletes) > float64(h.items)*0.1 {
		f.compact(false)
	}
	return true
}

// compact moves fingerprints to older tables, and drops the newest tables if that empties them. Unless thorough is
// set, it stops after the first table that stays in use. It also stops at the limit on a call's work, which loses
// nothing.
func (f *filter) compact(thorough bool) {
	h := &f.Head
	for t := h.newest; t.start > 0; t = h.before(t) {
		emptied := f.drain(t)
		if emptied && t == h.newest {
			h.tables, h.newest = h.tables-1, h.before(t)
		}
		if !emptied && !thorough || f.overworked() {
			break
		}
	}
	f.Data.Resize(h.DataLen())
	h.deletes = 0
}

func (f *filter) overworked() bool { return f.steps > sketch.MaxSteps || f.view.Exhausted() }

// drain moves the fingerprints of t to free slots in older tables, and reports whether all have moved.
func (f *filter) drain(t table) (emptied bool) {
	emptied = true
	for start, span := range f.Data.Spans(t.start, f.Head.end(t)) {
		if f.spend(1 + len(span)/256); paged.IsZero(span) {
			continue
		}
		f.spend(len(span) / 16)
		for i, fingerprint := range span {
			if fingerprint == free {
				continue
			}
			if f.overworked() {
				return false
			}
			// The sizes of older tables divide that of t, so the bucket's number can stand for the hash.
			e := entry{fingerprint, uint64((start + i - t.start) / f.Head.bucketSize)}
			if f.placeBefore(t, e) {
				f.Data.SetByte(start+i, free)
			} else {
				emptied = false
			}
		}
	}
	return emptied
}

// placeBefore puts e into the oldest table before limit that has a free slot for it, and reports whether there is one.
func (f *filter) placeBefore(limit table, e entry) bool {
	for t := (table{0, f.Head.buckets}); t != limit; t = f.Head.after(t) {
		if at := f.slot(t, e, free); at >= 0 {
			f.Data.SetByte(at, e.fingerprint)
			return true
		}
	}
	return false
}
