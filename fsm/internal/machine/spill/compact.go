package spill

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

const (
	// Files are compacted once garbagePercent of their bytes are unused, which keeps them within twice the live data.
	// tightGarbagePercent applies instead if the disk is low, or the garbage exceeds the room that it has left.
	garbagePercent, tightGarbagePercent = 40, 10
	// A pass that spills also compacts, but only down to steadyPercent. Writers may have to wait for the end of a pass, so
	// steady overwrites should not leave one pass with much to copy.
	steadyPercent = 35
	minGarbage    = 1 << 20
)

// room returns the bytes by which the files may still grow.
func (sp *Spiller) room() int64 {
	if sp.tiering.Room == nil {
		return math.MaxInt64
	}
	return sp.tiering.Room()
}

// diskSpace describes the free space on the disk that holds the files.
type diskSpace struct {
	room int64 // the bytes by which the files may still grow
	low  bool  // too little is left for clients' writes, although there may be room for compaction
}

func (sp *Spiller) diskSpace() diskSpace {
	return diskSpace{room: sp.room(), low: sp.tiering.DiskLow != nil && sp.tiering.DiskLow()}
}

// sparsest returns the files to compact, given the bytes in each and those that are in use. Once there is enough
// garbage, it takes the files that have more than their share of it. A pass frees no file before its end, so it takes
// only as many as there is room to copy. spills is set if the pass also makes values cold.
func sparsest(stored, live cold.Usage, disk diskSpace, spills bool) cold.Usage {
	var total, garbage int64
	for file, size := range stored {
		if live[file] > 0 { // the others only wait for a snapshot to end
			total, garbage = total+size, garbage+size-live[file]
		}
	}
	percent, target := int64(garbagePercent), int64(0)
	if disk.low || garbage > disk.room {
		percent = tightGarbagePercent
	} else if spills {
		percent, target = steadyPercent, steadyPercent
	}
	if garbage < max(total/100*percent, minGarbage) {
		return nil
	}
	waste := func(file uint32) float64 { return float64(stored[file]-live[file]) / float64(max(stored[file], 1)) }
	sparse, average := make(cold.Usage), float64(garbage)/float64(total)
	room := disk.room - disk.room/4 // for the values' tags, and for the log
	for _, file := range slices.SortedFunc(maps.Keys(stored), func(a, b uint32) int { return cmp.Compare(waste(b), waste(a)) }) {
		if n := live[file]; n > 0 && n <= room && waste(file) >= 0.99*average && garbage > total/100*target {
			freed := stored[file] - n
			sparse[file], room, total, garbage = n, room-n, total-freed, garbage-freed
		}
	}
	return sparse
}

func (sp *Spiller) removeUnusedFiles() {
	tier := sp.tier.Load()
	if tier == nil {
		return
	}
	if sp.coldKeys.Load() == 0 {
		tier.Seal()
	}
	var unused int64
	stored := tier.Sealed()
	if len(stored) > 0 {
		sp.keys.Read(func(s *keyspace.Space) {
			if s.Tier() == tier {
				unused = unusedBytes(stored, s.LiveColdBytes())
			}
		})
	}
	var removable []uint32
	if unused > 0 {
		sp.keys.Write(func(s *keyspace.Space) {
			if s.Tier() == tier {
				removable = s.UnusedColdFiles()
			}
		})
	}
	for _, file := range removable {
		tier.Remove(file)
		unused -= max(stored[file], 1)
	}
	sp.held.Store(max(unused, 0))
}

// unusedBytes returns the size of the files that no stub refers to. An empty file counts as one byte.
func unusedBytes(stored, live cold.Usage) (total int64) {
	for file, size := range stored {
		if live[file] == 0 {
			total += max(size, 1)
		}
	}
	return total
}
