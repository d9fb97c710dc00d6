package tiering

import "time"

// A forecast keeps one size per sampleInterval, for an hour. It predicts nothing from less than a minute.
const (
	sampleInterval         = 10 * time.Second
	minSamples, maxSamples = 7, 361
)

// forecast extrapolates the growth of the data. The zero value has no samples.
type forecast struct{ samples []sample }

type sample struct {
	at   time.Time
	size int64
}

func (f *forecast) add(now time.Time, size int64) {
	if n := len(f.samples); n == 0 || now.Sub(f.samples[n-1].at) >= sampleInterval {
		f.samples = append(f.samples[max(n+1-maxSamples, 0):], sample{now, size})
	}
}

// secondsUntil returns when the data will have grown by room, or 0 if it is not growing or there is no room. It takes the
// slower half of the samples, so that a single load is no trend.
func (f *forecast) secondsUntil(room int64) float64 {
	n := len(f.samples)
	if n < minSamples || room <= 0 {
		return 0
	}
	rate := func(from, to sample) float64 { return float64(to.size-from.size) / to.at.Sub(from.at).Seconds() }
	first, middle, last := f.samples[0], f.samples[n/2], f.samples[n-1]
	if perSecond := min(rate(first, middle), rate(middle, last)); perSecond > 0 {
		return max(float64(room)/perSecond, 1)
	}
	return 0
}
