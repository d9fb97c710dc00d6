package terminal

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"
)

const (
	// The alternate screen, without a cursor or line wrapping.
	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
	// quitKeys holds q, Ctrl-C, Ctrl-D and Ctrl-\. A terminal in raw mode sends no signals.
	quitKeys = "qQ\x03\x04\x1c"
	// resizeInterval is how often the terminal's size is polled. Not all systems have SIGWINCH.
	resizeInterval = 100 * time.Millisecond
)

// A View lays out unchanging data for a screen of the given size. Whatever does not fit is cut off.
type View func(columns, rows int) []Line

// Live fills the screen with view, and replaces it with a result of refresh at every interval, until
// the user presses q or ctx is done. It then restores the terminal. refresh runs on another goroutine,
// and has returned when Live returns. The output must be Interactive.
func (o *Output) Live(ctx context.Context, interval time.Duration, view View, refresh func(context.Context) View) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, quit := context.WithCancel(ctx)
	defer quit()
	if state, err := term.MakeRaw(int(os.Stdin.Fd())); err == nil { // otherwise the input is not a terminal
		defer term.Restore(int(os.Stdin.Fd()), state)
		go awaitQuitKey(os.Stdin, quit)
	}
	if _, err := io.WriteString(o.w, enterScreen); err != nil {
		return err
	}
	defer io.WriteString(o.w, leaveScreen)

	views := make(chan View)
	wg.Go(func() {
		for tick := time.Tick(interval); Await(ctx, tick); {
			select {
			case views <- refresh(ctx):
			case <-ctx.Done():
			}
		}
	})
	var columns, rows int // of the last frame; 0 forces a new frame
	for resize := time.Tick(resizeInterval); ctx.Err() == nil; {
		if c, r := o.Size(); c != columns || r != rows {
			columns, rows = c, r
			if _, err := io.WriteString(o.w, o.frame(view(c, r), c, r)); err != nil {
				return err
			}
		}
		select {
		case view = <-views:
			columns = 0
		case <-resize:
		case <-ctx.Done():
		}
	}
	return nil
}

// Await waits for a tick, and reports whether it came before ctx was done.
func Await(ctx context.Context, tick <-chan time.Time) bool {
	select {
	case <-tick:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// frame overwrites every row in place, because clearing the screen first would flicker.
func (o *Output) frame(lines []Line, columns, rows int) string {
	var b strings.Builder
	for row := range rows {
		var line Line
		if row < len(lines) {
			line = lines[row].Truncate(columns)
		}
		fmt.Fprintf(&b, "\x1b[%dH%s", row+1, line.render(o.color))
		if line.Width() < columns { // otherwise this would erase the last character
			b.WriteString("\x1b[K")
		}
	}
	return b.String()
}

// awaitQuitKey calls quit after a quit key, or when the terminal is closed. A read cannot be
// interrupted, so this function may run until the process exits.
func awaitQuitKey(in io.Reader, quit func()) {
	defer quit()
	for keys := make([]byte, 64); ; {
		if n, err := in.Read(keys); err != nil || bytes.ContainsAny(keys[:n], quitKeys) {
			return
		}
	}
}

// WithFooter returns exactly rows lines: as many of lines as fit, and footer on the last row.
func WithFooter(lines []Line, footer Line, rows int) []Line {
	if rows < 2 {
		return lines
	}
	screen := make([]Line, rows)
	if copy(screen[:rows-1], lines) < len(lines) {
		footer = Join(Yellow.Text(fmt.Sprintf("%d more lines  ", len(lines)-rows+1)), footer)
	}
	screen[rows-1] = footer
	return screen
}
