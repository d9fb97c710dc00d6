package check

import (
	"cmp"
	"slices"
)

// bucket counts the operations that finished within a time interval.
type bucket struct {
	ok, failed, unknown int
	p99                 int64 // of acknowledged operations, in ns; 0 if there are none
}

func (b bucket) total() int { return b.ok + b.failed + b.unknown }

// timeline is a run divided into buckets, for the SVG and text renderings.
type timeline struct {
	length      int64 // total duration, in ns
	bucketWidth int64 // duration of a bucket, in ns
	buckets     []bucket
	nodes       []string
	faults      []Fault // including leadership; all closed, sorted by start
}

// newTimeline divides a run into n buckets. An operation counts in the bucket in which it finished.
func newTimeline(h *History, faults []Fault, n int) *timeline {
	ops := h.Ops()
	t := &timeline{length: 1}
	for _, op := range ops {
		t.length = max(t.length, op.Return)
	}
	for _, f := range faults {
		t.length = max(t.length, f.From, f.To)
	}
	t.bucketWidth = t.length/int64(n) + 1
	t.buckets = make([]bucket, n)
	latencies := make([][]int64, n)
	for _, op := range ops {
		i := op.Return / t.bucketWidth
		switch b := &t.buckets[i]; op.Outcome {
		case OK:
			b.ok++
			if !op.waits() {
				latencies[i] = append(latencies[i], op.Return-op.Call)
			}
		case Failed:
			b.failed++
		default:
			b.unknown++
		}
	}
	for i, l := range latencies {
		if len(l) > 0 {
			slices.Sort(l)
			t.buckets[i].p99 = l[(len(l)*99-1)/100]
		}
	}
	t.addFaults(h.Meta().Nodes, faults)
	return t
}

// addFaults closes open faults and assigns the lanes: the run's nodes in order, then any other node
// that had a fault.
func (t *timeline) addFaults(nodes []string, faults []Fault) {
	t.nodes = slices.Clone(nodes)
	for _, f := range faults {
		if f.Kind == Quiet || f.Kind == Ended {
			continue
		}
		if f.To == 0 {
			f.To = t.length
		}
		t.faults = append(t.faults, f)
		if f.Node != "" && !slices.Contains(t.nodes, f.Node) {
			t.nodes = append(t.nodes, f.Node)
		}
	}
	slices.SortStableFunc(t.faults, func(a, b Fault) int { return cmp.Compare(a.From, b.From) })
}

// lane returns one node's leadership intervals or fault intervals.
func (t *timeline) lane(node string, leading bool) []Fault {
	var lane []Fault
	for _, f := range t.faults {
		if (f.Node == node || f.Node == "") && (f.Kind == Leading) == leading {
			lane = append(lane, f)
		}
	}
	return lane
}

// kinds returns the fault kinds, sorted by name.
func (t *timeline) kinds() []string {
	var kinds []string
	for _, f := range t.faults {
		if f.Kind != Leading && !slices.Contains(kinds, f.Kind) {
			kinds = append(kinds, f.Kind)
		}
	}
	slices.Sort(kinds)
	return kinds
}

// rows puts intervals that overlap into different rows, the earliest first.
func rows(lane []Fault) [][]Fault {
	var rows [][]Fault
next:
	for _, f := range lane {
		for i := range rows {
			if rows[i][len(rows[i])-1].To <= f.From {
				rows[i] = append(rows[i], f)
				continue next
			}
		}
		rows = append(rows, []Fault{f})
	}
	return rows
}

// maxTotal returns the largest operation count of any bucket, and at least 1.
func (t *timeline) maxTotal() int {
	peak := 1
	for _, b := range t.buckets {
		peak = max(peak, b.total())
	}
	return peak
}

// rate converts a bucket's count to operations per second.
func (t *timeline) rate(n int) float64 { return float64(n) / (float64(t.bucketWidth) / 1e9) }
