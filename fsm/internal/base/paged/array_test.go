package paged

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// change applies a random change to an array and to its model.
func change(r *rand.Rand, a *Array, model []byte) []byte {
	if len(model) < 8 || r.IntN(10) == 0 {
		edges := [...]int{8, PageSize, maxFlat, maxFlat + PageSize, branchSize, branchSize + 3*PageSize}
		n := edges[r.IntN(len(edges))] + r.IntN(3)*r.IntN(9) - r.IntN(2)
		a.Resize(n)
		return append(model[:min(n, len(model))], make([]byte, max(0, n-len(model)))...)
	}
	at := len(model) - 1 - r.IntN(1+r.IntN(len(model)))
	if r.IntN(2) == 0 {
		model[at] = byte(r.Uint32())
		a.SetByte(at, model[at])
		return model
	}
	data := bytes.Repeat([]byte{byte(r.IntN(3))}, min(len(model)-at, r.IntN(3*PageSize)))
	a.Write(at, data)
	copy(model[at:], data)
	return model
}

func content(a *Array) []byte { return a.AppendTo(nil, 0, a.Len()) }

func TestClonesAndDiffs(t *testing.T) {
	r, a, model := rand.New(rand.NewPCG(1, 2)), new(Array), []byte(nil)
	for round := range 60 {
		base, before := a, slices.Clone(model)
		clone := base.Clone()
		for a = &clone; r.IntN(8) > 0; {
			model = change(r, a, model)
		}
		patched := base.Clone()
		patched.Resize(a.Len())
		a.Diff(base, patched.Write)
		if !bytes.Equal(content(a), model) || !bytes.Equal(content(base), before) || !bytes.Equal(content(&patched), model) {
			t.Fatalf("round %d: the array, its base or the patched base differs from the model", round)
		}
	}
}

// The log's size must not depend on which pages are shared.
func TestUndo(t *testing.T) {
	var logs [2]dict.UndoLog
	var arrays [2]Array
	var models [2][]byte
	for round := range uint64(24) {
		arrays[1] = arrays[1].Clone()
		before := slices.Clone(models[0])
		for i := range arrays {
			r := rand.New(rand.NewPCG(round, 0))
			logs[i].Begin()
			arrays[i].Track(&logs[i])
			for range 1 << (round % 8) {
				models[i] = change(r, &arrays[i], models[i])
			}
		}
		if logs[0].Size() != logs[1].Size() || logs[0].Size() > 4<<20 {
			t.Fatalf("round %d: the logs have %d and %d bytes", round, logs[0].Size(), logs[1].Size())
		}
		for i := range arrays {
			if round%3 == 0 {
				logs[i].Commit()
			} else {
				logs[i].Undo()
				models[i] = slices.Clone(before)
			}
			if !bytes.Equal(content(&arrays[i]), models[i]) {
				t.Fatalf("round %d: array %d differs from the model", round, i)
			}
		}
	}
}

func TestWriteToCloneCopiesOnePage(t *testing.T) {
	var base Array
	base.Resize(256 << 20)
	base.Write(100<<20, bytes.Repeat([]byte{1}, 2<<20))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	clone := base.Clone()
	clone.SetByte(101<<20, 2)
	sent := 0
	clone.Diff(&base, func(_ int, data []byte) { sent += len(data) })
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 64<<10 || sent != 16 {
		t.Errorf("allocated %d bytes and sent %d, want at most 64 KiB and 16", allocated, sent)
	}
}
