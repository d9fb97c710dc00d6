package index

import (
	"math"
	"slices"
)

// A frame is the part of an evaluation's stacks that belongs to one visit of an intersection or union.
type frame struct {
	positions, ends int  // the heights of the stacks on entry
	tracks          bool // the clause itself needs its children's positions
}

func (e *evaluation) enter(tracks bool) frame {
	if tracks {
		e.tracking++
	}
	return frame{len(e.positions), len(e.ends), tracks}
}

// endChild closes the list of positions that the last child has appended, unless it is empty.
func (e *evaluation) endChild(f frame) {
	if !f.tracks {
		return
	}
	start := f.positions
	if len(e.ends) > f.ends {
		start = e.ends[len(e.ends)-1]
	}
	if len(e.positions) > start {
		slices.Sort(e.positions[start:])
		e.ends = append(e.ends, len(e.positions))
	}
}

// lists returns the sorted positions of each child that has any. The result is valid until the next
// call.
func (e *evaluation) lists(f frame) [][]uint32 {
	e.cursors = e.cursors[:0]
	start := f.positions
	for _, end := range e.ends[f.ends:] {
		e.cursors = append(e.cursors, e.positions[start:end])
		start = end
	}
	return e.cursors
}

// leave ends a visit and returns matched. The positions remain only if an enclosing clause needs them.
func (e *evaluation) leave(f frame, matched bool) bool {
	if f.tracks {
		e.tracking--
	}
	e.ends = e.ends[:f.ends]
	if !matched || e.tracking == 0 {
		e.positions = e.positions[:f.positions]
	}
	return matched
}

// closeEnough reports whether one position can be chosen from each list with at most slop other
// positions between the first and the last. It consumes lists.
func (e *evaluation) closeEnough(lists [][]uint32, slop int, inOrder bool) bool {
	switch {
	case len(lists) < 2:
		return true
	case inOrder:
		return e.closeInOrder(lists, slop)
	}
	highest := uint32(0)
	for _, list := range lists {
		highest = max(highest, list[0])
	}
	for e.spend(1 + len(lists)/16) {
		first := 0
		for i := range lists {
			if lists[i][0] < lists[first][0] {
				first = i
			}
		}
		if span := int(highest - lists[first][0]); span > 0 && span-(len(lists)-1) <= slop {
			return true
		}
		if lists[first] = lists[first][1:]; len(lists[first]) == 0 {
			return false
		}
		highest = max(highest, lists[first][0])
	}
	return false
}

// closeInOrder follows each position of the first list with the nearest later position of each other.
func (e *evaluation) closeInOrder(lists [][]uint32, slop int) bool {
	for _, start := range lists[0] {
		if !e.spend(1 + len(lists)/16) {
			break
		}
		last := start
		for i := 1; i < len(lists); i++ {
			for len(lists[i]) > 0 && lists[i][0] <= last {
				lists[i] = lists[i][1:]
			}
			if len(lists[i]) == 0 {
				return false
			}
			last = lists[i][0]
		}
		if int(last-start)-(len(lists)-1) <= slop {
			return true
		}
	}
	return false
}

// spread measures how far apart the matches of a clause's children are: the Euclidean norm of the
// distances between successive lists, rounded down and at least 1.
func spread(lists [][]uint32, children int) float64 {
	sum := 0
	for i := 1; i < len(lists); i++ {
		gap := minGap(lists[i-1], lists[i])
		sum += gap * gap
	}
	if sum == 0 {
		return float64(max(children-1, 1))
	}
	return math.Floor(math.Sqrt(float64(sum)))
}

// minGap returns the smallest distance between a position in a and one in b.
func minGap(a, b []uint32) int {
	gap := uint32(maxPosition)
	for len(a) > 0 && len(b) > 0 {
		if a[0] > b[0] {
			a, b = b, a
		}
		gap, a = min(gap, b[0]-a[0]), a[1:]
	}
	return int(gap)
}
