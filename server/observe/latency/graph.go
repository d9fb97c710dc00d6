package latency

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// A graph has one column per spike. Each row shows three height levels.
const (
	graphWidth  = 80
	graphRows   = 4
	heightChars = "_o#"
	fillChar    = '|' // fills a column below its top
)

// Graph renders the spikes for LATENCY GRAPH. Each column is labeled vertically with the spike's
// age.
func (e *Event) Graph(now time.Time) string {
	low, high := int64(math.MaxInt64), int64(0)
	for _, s := range e.Spikes {
		low, high = min(low, s.Took), max(high, s.Took)
	}
	b := graph{low: low, span: max(high-low, 1), now: now}
	fmt.Fprintf(&b, "%s - high %d ms, low %d ms (all time high %d ms)\n%s\n", e.Name, high, low, e.Worst, strings.Repeat("-", graphWidth))
	for from := 0; from < len(e.Spikes); from += graphWidth {
		if from > 0 {
			b.WriteByte('\n')
		}
		b.columns(e.Spikes[from:min(from+graphWidth, len(e.Spikes))])
	}
	return b.String()
}

type graph struct {
	strings.Builder
	low, span int64 // minimum and range of the durations
	now       time.Time
}

func (b *graph) columns(spikes []Spike) {
	row := func(char func(s Spike) byte) {
		for _, s := range spikes {
			b.WriteByte(char(s))
		}
		b.WriteByte('\n')
	}
	const steps = int64(graphRows * len(heightChars))
	for floor := steps - int64(len(heightChars)); floor >= 0; floor -= int64(len(heightChars)) {
		row(func(s Spike) byte {
			switch height := min((s.Took-b.low)*steps/b.span, steps-1) - floor; {
			case height < 0:
				return ' '
			case height < int64(len(heightChars)):
				return heightChars[height]
			}
			return fillChar
		})
	}
	row(func(Spike) byte { return ' ' })
	for i, more := 0, true; more; i++ {
		more = false
		for _, s := range spikes {
			more = more || len(ago(s.At, b.now)) > i
		}
		if more {
			row(func(s Spike) byte {
				if label := ago(s.At, b.now); i < len(label) {
					return label[i]
				}
				return ' '
			})
		}
	}
}

// ago formats the age of a Unix time in the largest unit that fits.
func ago(at int64, now time.Time) string {
	switch seconds := max(0, now.Unix()-at); {
	case seconds < 60:
		return fmt.Sprintf("%ds", seconds)
	case seconds < 60*60:
		return fmt.Sprintf("%dm", seconds/60)
	case seconds < 24*60*60:
		return fmt.Sprintf("%dh", seconds/(60*60))
	default:
		return fmt.Sprintf("%dd", seconds/(24*60*60))
	}
}
