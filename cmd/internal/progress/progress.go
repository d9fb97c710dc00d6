// Package progress displays the progress of a long transfer on a terminal.
package progress

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/mattn/go-isatty"
)

const redrawInterval = 200 * time.Millisecond

// Line is a status line that is redrawn in place. It prints nothing unless its output is a
// terminal. A Line is not safe for concurrent use.
type Line struct {
	out         io.Writer // nil if the output is not a terminal
	now         func() time.Time
	start, last time.Time
	shown       bool
}

// New returns a Line for a transfer that starts now.
func New(out io.Writer) *Line {
	l := &Line{now: time.Now, start: time.Now(), last: time.Now()}
	if IsTerminal(out) {
		l.out = out
	}
	return l
}

// IsTerminal reports whether out is a terminal.
func IsTerminal(out io.Writer) bool {
	f, ok := out.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// Show displays the number of keys and bytes transferred. fraction is the completed share, from 0
// to 1, where 0 means unknown. Show reads the clock, so call it per batch rather than per key.
func (l *Line) Show(keys, bytes int64, fraction float64) {
	if l.out == nil || l.now().Sub(l.last) < redrawInterval {
		return
	}
	l.last = l.now()
	took := l.last.Sub(l.start)
	text := fmt.Sprintf("%s keys, %s, %s/s", Count(keys), Size(bytes), Size(int64(float64(bytes)/took.Seconds())))
	if fraction > 0 && fraction <= 1 {
		left := time.Duration(float64(took) * (1 - fraction) / fraction)
		text += fmt.Sprintf(", %.0f%%, %s left", 100*fraction, left.Round(time.Second))
	}
	l.Set(text)
}

// Set replaces the line with text.
func (l *Line) Set(text string) {
	if l.out != nil {
		l.shown = true
		fmt.Fprint(l.out, "\r\x1b[K"+text)
	}
}

// Clear erases the line, so that other output can follow.
func (l *Line) Clear() {
	if l.shown {
		l.shown = false
		fmt.Fprint(l.out, "\r\x1b[K")
	}
}

// Count formats n with thousands separators.
func Count[N int | int64](n N) string { return humanize.Comma(int64(n)) }

// Size formats a byte count in SI units, such as "1.5 MB".
func Size(bytes int64) string { return humanize.Bytes(uint64(max(bytes, 0))) }
