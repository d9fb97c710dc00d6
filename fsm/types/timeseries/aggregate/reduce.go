package aggregate

import "math"

// Reduce combines the samples of several series that have the same time, and passes the results to emit in ascending order
// until it returns false. The series must be sorted.
func Reduce(k Kind, series [][]Sample, emit func(Sample) bool) {
	var q queue
	for _, samples := range series {
		q.push(samples)
	}
	for len(q) > 0 {
		s, result := New(k, false), Sample{Time: q[0][0].Time, Value: math.NaN()}
		for len(q) > 0 && q[0][0].Time == result.Time {
			samples := q.pop()
			s.Add(samples[:1])
			q.push(samples[1:])
		}
		if s.Used || k.Counts() {
			result.Value = s.Result()
		}
		if !emit(result) {
			return
		}
	}
}

// queue is a binary heap of series, ordered by their first times. It is not container/heap, because the order among equal
// times decides how a sum is rounded, and must be that of Redis.
type queue [][]Sample

func (q queue) less(i, j int) bool { return q[i][0].Time < q[j][0].Time }

func (q *queue) push(samples []Sample) {
	if len(samples) == 0 {
		return
	}
	h := append(*q, samples)
	for i := len(h) - 1; i > 0 && h.less(i, (i-1)/2); i = (i - 1) / 2 {
		h[i], h[(i-1)/2] = h[(i-1)/2], h[i]
	}
	*q = h
}

func (q *queue) pop() []Sample {
	top, h := (*q)[0], *q
	h[0] = h[len(h)-1]
	h = h[:len(h)-1]
	for i, child := 0, 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && !h.less(child, child+1) {
			child++
		}
		if h.less(i, child) {
			break
		}
		h[i], h[child] = h[child], h[i]
	}
	*q = h
	return top
}
