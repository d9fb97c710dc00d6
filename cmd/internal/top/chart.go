package top

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/server/observe/inspect"
)

// The eighths of a character cell, filled from the bottom and from the left.
var (
	verticalEighths   = []rune(" ▁▂▃▄▅▆▇█")
	horizontalEighths = []rune(" ▏▎▍▌▋▊▉█")
)

// series returns a value for each of the n sample intervals before now, oldest first. The nodes sample
// at different moments, so combine folds the latest sample of each node into the value.
func series(history map[string][]inspect.Sample, now time.Time, n int, combine func(float64, inspect.Sample) float64) []float64 {
	step := inspect.SampleInterval.Milliseconds()
	end := now.UnixMilli() / step * step // aligned, so that columns keep their values as they scroll
	values := make([]float64, n)
	for _, samples := range history {
		next := 0
		for i := range values {
			at := end - int64(n-1-i)*step
			for next < len(samples) && samples[next].Time <= at {
				next++
			}
			if next > 0 && at-samples[next-1].Time < 2*step {
				values[i] = combine(values[i], samples[next-1])
			}
		}
	}
	return values
}

// chart draws a column for each value, scaled so that the largest fills all rows.
func chart(values []float64, rows int, style terminal.Style) []terminal.Line {
	lines, peak := make([]terminal.Line, rows), slices.Max(values)
	for row := range lines {
		for _, v := range values {
			filled := eighths(v, peak, rows) - 8*(rows-1-row)
			if row == rows-1 && filled == 0 {
				lines[row] = append(lines[row], terminal.Dim.Text("·")...)
			} else {
				lines[row] = append(lines[row], style.Text(string(verticalEighths[min(max(filled, 0), 8)]))...)
			}
		}
	}
	return lines
}

// bar draws v as a horizontal bar, where peak fills the given width.
func bar(v, peak float64, columns int, style terminal.Style) terminal.Line {
	n := eighths(v, peak, columns)
	text := strings.Repeat("█", n/8)
	if n%8 > 0 {
		text += string(horizontalEighths[n%8])
	}
	return style.Text(text).Pad(columns)
}

// eighths scales v so that peak fills the given number of cells. A positive value stays visible.
func eighths(v, peak float64, cells int) int {
	if v <= 0 || peak <= 0 {
		return 0
	}
	return max(1, int(math.Round(min(v/peak, 1)*float64(8*cells))))
}
