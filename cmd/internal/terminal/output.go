package terminal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf16"

	"golang.org/x/term"
)

// The size that is assumed if the output is not a terminal.
const defaultWidth, defaultHeight = 100, 40

// An Output is a terminal, a file or a pipe.
type Output struct {
	w     io.Writer
	tty   *os.File // nil unless w is a terminal
	dumb  bool     // the terminal understands no escape sequences
	color bool
}

// NewOutput returns an Output that writes to w. It uses color only on a terminal, and only if the
// variable NO_COLOR is empty.
func NewOutput(w io.Writer, getenv func(string) string) *Output {
	o := &Output{w: w, dumb: getenv("TERM") == "dumb"}
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		o.tty, o.color = f, !o.dumb && getenv("NO_COLOR") == ""
	}
	return o
}

// Interactive reports whether the output can show a live screen.
func (o *Output) Interactive() bool { return o.tty != nil && !o.dumb }

// Size returns the terminal's current size.
func (o *Output) Size() (columns, rows int) {
	if o.tty != nil {
		if columns, rows, err := term.GetSize(int(o.tty.Fd())); err == nil && columns > 0 && rows > 0 {
			return columns, rows
		}
	}
	return defaultWidth, defaultHeight
}

// Width returns the terminal's current width.
func (o *Output) Width() int {
	columns, _ := o.Size()
	return columns
}

// Print writes lines.
func (o *Output) Print(lines ...Line) error {
	var b strings.Builder
	for _, l := range lines {
		b.WriteString(strings.TrimRight(l.render(o.color), " ") + "\n")
	}
	_, err := io.WriteString(o.w, b.String())
	return err
}

// SetStatus replaces the cursor's line, if the output is Interactive. Set an empty line before other output.
func (o *Output) SetStatus(l Line) error {
	if !o.Interactive() {
		return nil
	}
	_, err := io.WriteString(o.w, "\r\x1b[K"+l.Truncate(o.Width()-1).render(o.color))
	return err
}

// PrintValue writes v as indented JSON.
func (o *Output) PrintValue(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return o.PrintJSON(text, true)
}

// PrintJSON writes a JSON text, indented or on one line. JSON allows some control characters in
// strings, so it escapes those.
func (o *Output) PrintJSON(text []byte, indent bool) error {
	var formatted, safe bytes.Buffer
	err := json.Compact(&formatted, text)
	if indent && err == nil {
		compact := formatted.String()
		formatted.Reset()
		err = json.Indent(&formatted, []byte(compact), "", "  ")
	}
	if err != nil {
		return err
	}
	for _, r := range formatted.String() + "\n" {
		if r == '\n' || unicode.IsGraphic(r) {
			safe.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&safe, `\u%04x`, unit)
		}
	}
	_, err = o.w.Write(safe.Bytes())
	return err
}
