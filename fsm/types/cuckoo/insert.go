package cuckoo

import (
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp"
)

// outcome is the result of inserting one item, as CF.INSERTNX reports it.
type outcome int8

const (
	noSpace  outcome = -1
	present  outcome = 0
	inserted outcome = 1
)

const errCannotGrow resp.LimitError = "ERR Insufficient memory"

// maxMoves limits the evictions that one call keeps, and thus the memory of its journal.
const maxMoves = 1 << 22

// inserter adds the items of one call. Only trying shows whether an item needs a new table, so the inserter keeps a
// journal, from which it reverts a chain of evictions that fails, or a whole call that hits a limit.
type inserter struct {
	filter
	journal []overwrite
	grown   int // bytes of new tables
}

// overwrite is the former content of a slot.
type overwrite struct {
	at  int32
	old byte
}

// addAll inserts items, and appends their outcomes to results. If unique is set, it skips items that are present.
// After an error, the filter is unchanged.
func (in *inserter) addAll(items [][]byte, unique bool, results []outcome) ([]outcome, error) {
	head := in.Head
	for i, item := range items {
		e, result, err := in.entryOf(item), present, error(nil)
		if !unique || !in.contains(e) {
			result, err = in.add(e)
		}
		if err == nil && (in.view.Exhausted() || len(in.journal) > i+maxMoves) {
			err = sketch.ErrWork
		}
		if err == nil {
			err = sketch.CheckWork(in.view, in.steps)
		}
		if err != nil {
			in.revert(0)
			in.Head = head
			in.Data.Resize(head.DataLen())
			return nil, err
		}
		results = append(results, result)
	}
	return results, nil
}

func (in *inserter) add(e entry) (outcome, error) {
	if at := in.newestSlot(e, free); at >= 0 {
		in.swap(at, e.fingerprint)
	} else if !in.evictFor(e) {
		if in.Head.expansion == 0 {
			return noSpace, nil
		}
		if err := in.grow(); err != nil {
			return noSpace, err
		}
		in.swap(in.bucket(in.Head.newest, e), e.fingerprint)
	}
	in.Head.items++
	return inserted, nil
}

// grow adds a table. After an error, the caller must restore the header.
func (in *inserter) grow() error {
	if !in.Head.grow() {
		return errCannotGrow
	}
	added := paged.SizeFor(in.Head.DataLen()) - in.Data.Size()
	switch in.grown += added; {
	case !in.view.Memory.MayGrow(in.grown):
		return resp.LimitError(resp.ErrGrowth)
	case !in.view.Memory.Reserve(added):
		return resp.ErrWorkingMemory
	}
	in.Data.Resize(in.Head.DataLen())
	return nil
}

// evictFor puts e into the newest table by moving other fingerprints to their alternate buckets, and reports whether
// that succeeded. The victim's slot rotates with each step, so no randomness is involved.
func (in *inserter) evictFor(e entry) bool {
	t, mark := in.Head.newest, len(in.journal)
	start := in.bucket(t, e)
	for n := range in.Head.maxEvictions {
		e = entry{in.swap(start+n%in.Head.bucketSize, e.fingerprint), e.hash % uint64(t.buckets)}.alternate()
		start = in.bucket(t, e)
		if at := in.search(start, free); at >= 0 {
			in.swap(at, e.fingerprint)
			return true
		}
	}
	in.revert(mark)
	return false
}

// swap stores a fingerprint in a slot, and returns the slot's former content.
func (in *inserter) swap(at int, fingerprint byte) (old byte) {
	in.spend(1)
	old = in.Data.Byte(at)
	in.journal = append(in.journal, overwrite{int32(at), old})
	in.Data.SetByte(at, fingerprint)
	return old
}

// revert undoes the journal's entries from mark on.
func (in *inserter) revert(mark int) {
	for i := len(in.journal) - 1; i >= mark; i-- {
		in.Data.SetByte(int(in.journal[i].at), in.journal[i].old)
	}
	in.journal = in.journal[:mark]
}
