// Package progress shows on a terminal how far a long transfer has come.
package progress

import (
	"fmt"
	"io"
	"os"
	"time"
)

// pause is the time between two updates of the line.
const pause = 200 * time.Millisecond

// Line is a line that is written again and again. It writes nothing unless it is on a terminal.
// One goroutine at a time may use it.
type Line struct {
	out         io.Writer // nil if it is no terminal
	now         func() time.Time
	began, last time.Time
	shown       bool
}

// New begins a line, and the time of its transfer.
func New(out io.Writer) *Line {
	l := &Line{now: time.Now, began: time.Now(), last: time.Now()}
	if IsTerminal(out) {
		l.out = out
	}
	return l
}

// IsTerminal says whether out is a terminal, or another device that is no place for data.
func IsTerminal(out io.Writer) bool {
	f, is := out.(*os.File)
	if !is {
		return false
	}
	info, err := f.Stat()
	null, _ := os.Stat(os.DevNull)
	return err == nil && info.Mode()&os.ModeCharDevice != 0 && !os.SameFile(info, null)
}

// Show tells how many keys and bytes have passed. part is how much of the whole that is, from 0
// to 1; 0 means that it is not known. Show reads the clock, so call it for many keys at a time.
func (l *Line) Show(keys, bytes int64, part float64) {
	if l.out == nil || l.now().Sub(l.last) < pause {
		return
	}
	l.last = l.now()
	took := l.last.Sub(l.began)
	text := fmt.Sprintf("%s keys, %s, %s/s", Count(keys), Size(bytes), Size(int64(float64(bytes)/took.Seconds())))
	if part > 0 && part <= 1 {
		left := time.Duration(float64(took) * (1 - part) / part)
		text += fmt.Sprintf(", %.0f %%, %s left", 100*part, left.Round(time.Second))
	}
	l.Say(text)
}

// Say replaces the line by a text.
func (l *Line) Say(text string) {
	if l.out != nil {
		l.shown = true
		fmt.Fprint(l.out, "\r\x1b[K"+text)
	}
}

// Clear removes the line, so that something else can be written.
func (l *Line) Clear() {
	if l.shown {
		l.shown = false
		fmt.Fprint(l.out, "\r\x1b[K")
	}
}

// Count writes a number with commas between its thousands.
func Count[N int | int64 | uint64](n N) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", Count(n/1000), n%1000)
}

// Size writes a number of bytes.
func Size(bytes int64) string {
	if bytes < 1000 {
		return fmt.Sprintf("%d B", bytes)
	}
	n, units := float64(bytes)/1000, "kMGT"
	for n >= 1000 && len(units) > 1 {
		n, units = n/1000, units[1:]
	}
	return fmt.Sprintf("%.1f %cB", n, units[0])
}
