package tdigest

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/paged"
)

// distribution answers queries about a compressed copy of a digest. It assumes that half of a centroid's observations
// lie on each side of its mean, except that a singleton lies exactly there, and that one observation lies at each of
// min and max. Only an empty distribution has no points, and its methods must not be called.
type distribution struct {
	points   []point
	total    float64
	min, max float64
}

// point is a centroid with the weight that precedes it.
type point struct{ mean, weight, before float64 }

const pointBytes = 24

func (p point) center() float64 { return p.before + p.weight/2 }

// margin returns the weight on each side of the center that is not spread out.
func (p point) margin() float64 {
	if p.weight == 1 {
		return 0.5
	}
	return 0
}

func (h header) distribution(data *paged.Array) distribution {
	_, list := h.compressed(data)
	d := distribution{points: make([]point, len(list)), min: h.min, max: h.max}
	for i, c := range list {
		d.points[i] = point{c.mean, float64(c.weight), d.total}
		d.total += float64(c.weight)
	}
	return d
}

// search returns the first position whose point satisfies pred, or the number of points.
func (d *distribution) search(pred func(point) bool) int {
	i, _ := slices.BinarySearchFunc(d.points, true, func(p point, _ bool) int {
		if pred(p) {
			return 1
		}
		return -1
	})
	return i
}

// cdf returns the share of the observations that are below x, counting those equal to x half.
func (d *distribution) cdf(x float64) float64 {
	first, last := d.points[0], d.points[len(d.points)-1]
	switch {
	case x < d.min:
		return 0
	case x > d.max:
		return 1
	case len(d.points) == 1:
		return 0.5
	case x < first.mean:
		return d.tail(x-d.min, first.mean-d.min, first)
	case x > last.mean:
		return 1 - d.tail(d.max-x, d.max-last.mean, last)
	}
	i := min(d.search(func(p point) bool { return p.mean >= x }), len(d.points)-1)
	right := d.points[i]
	switch {
	case right.mean == x && i == len(d.points)-1 && right.weight == 1:
		return 1 - 0.5/d.total
	case right.mean == x || i == 0:
		end := d.points[max(i, d.search(func(p point) bool { return p.mean > x })-1)]
		return (right.before + (end.before+end.weight-right.before)/2) / d.total
	}
	left := d.points[i-1]
	from, to := left.center()+left.margin(), right.center()-right.margin()
	if from == to {
		return from / d.total
	}
	return (from + (to-from)*(x-left.mean)/(right.mean-left.mean)) / d.total
}

// tail returns the share of the observations within a distance of min or max. p is the outermost point, and width its
// distance.
func (d *distribution) tail(distance, width float64, p point) float64 {
	if distance == 0 {
		return 0.5 / d.total
	}
	return (1 + float64(distance/width*(p.weight/2-1))) / d.total
}

// quantile returns the value below which the share q of the observations lie.
func (d *distribution) quantile(q float64) float64 {
	first, last := d.points[0], d.points[len(d.points)-1]
	rank := float64(q * d.total)
	switch {
	case len(d.points) == 1:
		return first.mean
	case rank < 1:
		return d.min
	case rank < first.center():
		return d.min + float64((rank-1)/(first.weight/2-1)*(first.mean-d.min))
	case rank > d.total-1 || rank >= last.center() && last.weight <= 2:
		return d.max
	case rank >= last.center():
		return d.max - float64((d.total-rank-1)/(last.weight/2-1)*(d.max-last.mean))
	}
	i := min(max(d.search(func(p point) bool { return p.center() > rank }), 1), len(d.points)-1)
	left, right := d.points[i-1], d.points[i]
	fromLeft, toRight := rank-left.center()-left.margin(), right.center()-rank-right.margin()
	switch {
	case fromLeft < 0:
		return left.mean
	case toRight <= 0:
		return right.mean
	}
	x := (float64(left.mean*toRight) + float64(right.mean*fromLeft)) / (toRight + fromLeft)
	return max(left.mean, min(x, right.mean))
}

// trimmedMean returns the mean of the observations between two quantiles.
func (d *distribution) trimmedMean(low, high float64) float64 {
	if len(d.points) == 1 {
		return d.points[0].mean
	}
	from, to := math.Floor(d.total*low), math.Ceil(d.total*high)
	var sum, count float64
	for _, p := range d.points {
		if weight := min(p.weight, p.before+p.weight-from, to-p.before); weight > 0 {
			sum, count = sum+float64(p.mean*weight), count+weight
		}
	}
	return sum / count
}

// rank returns how many observations lie below x, or above it if reverse is set. It returns -1 if x lies beyond the
// near end.
func (d *distribution) rank(x float64, reverse bool) int64 {
	if x < d.min && !reverse || x > d.max && reverse {
		return -1
	}
	below := float64(d.cdf(x) * d.total)
	n := math.Ceil(below - 0.5)
	if reverse {
		n = d.total - math.Round(below)
	}
	if !(n > 0) { // converting NaN or a number out of range depends on the CPU
		return 0
	}
	return int64(min(n, maxWeight))
}

// byRank returns the value of the observation with a rank, counted from the top if reverse is set.
func (d *distribution) byRank(rank float64, reverse bool) float64 {
	switch {
	case rank == 0 && reverse:
		return d.max
	case rank == 0:
		return d.min
	case rank >= d.total && reverse:
		return math.Inf(-1)
	case rank >= d.total:
		return math.Inf(1)
	case reverse:
		rank = d.total - rank - 1
	}
	return d.quantile(rank / d.total)
}
