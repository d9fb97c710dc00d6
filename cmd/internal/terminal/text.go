// Package terminal lays out styled text and shows it, once or as a live screen. All text is sanitized
// when it is measured or written, so callers may pass text from a server as it is. The package knows
// nothing about what it shows.
package terminal

import (
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// A Style is the parameter list of an SGR escape sequence.
type Style string

// The styles. They use the terminal's own palette, so they suit light and dark themes.
const (
	Plain   Style = ""
	Bold    Style = "1"
	Dim     Style = "2"
	Red     Style = "31"
	Green   Style = "32"
	Yellow  Style = "33"
	Blue    Style = "34"
	Magenta Style = "35"
	Cyan    Style = "36"
)

// Text returns a line with the given text in this style.
func (s Style) Text(text string) Line { return Line{{sanitize(text), s}} }

// Strong returns the bold variant of s.
func (s Style) Strong() Style { return Style(strings.TrimSuffix("1;"+string(s), ";")) }

// A Line is a row of styled text without control characters.
type Line []span

type span struct {
	text  string
	style Style
}

// Join concatenates lines.
func Join(parts ...Line) (joined Line) {
	for _, part := range parts {
		joined = append(joined, part...)
	}
	return joined
}

// Space returns n spaces, or none if n is negative.
func Space(n int) Line { return Plain.Text(strings.Repeat(" ", max(n, 0))) }

// String returns the text without styles.
func (l Line) String() string { return l.render(false) }

// Width returns the number of columns that l occupies.
func (l Line) Width() (n int) {
	for _, s := range l {
		for _, r := range s.text {
			n += runeWidth(r)
		}
	}
	return n
}

// Truncate shortens l to at most the given width, and marks the cut with an ellipsis.
func (l Line) Truncate(columns int) Line {
	if l.Width() <= columns {
		return l
	}
	if columns < 1 {
		return nil
	}
	head, _ := l.split(columns - 1)
	return Join(head, Dim.Text("…"))
}

// Pad truncates or extends l to exactly the given width.
func (l Line) Pad(columns int) Line {
	l = l.Truncate(columns)
	return Join(l, Space(columns-l.Width()))
}

// split returns the longest prefix of l that fits the given width, and the rest.
func (l Line) split(columns int) (head, tail Line) {
	for i, s := range l {
		for at, r := range s.text {
			if columns -= runeWidth(r); columns < 0 {
				return Join(l[:i], Line{{s.text[:at], s.style}}), Join(Line{{s.text[at:], s.style}}, l[i+1:])
			}
		}
	}
	return l, nil
}

// Wrap breaks text into lines of at most the given width, at spaces where possible. The first line
// starts with prefix, and the others are indented to match.
func Wrap(prefix, text Line, columns int) (lines []Line) {
	indent := prefix.Width()
	columns = max(columns-indent, 2) // a wide character must fit
	for ; text.Width() > columns; prefix = Space(indent) {
		fits, _ := text.split(columns + 1)
		at := strings.LastIndexByte(fits.String(), ' ')
		var head Line
		if at > 0 {
			head, text = text.split(Plain.Text(fits.String()[:at]).Width())
			_, text = text.split(1)
		} else {
			head, text = text.split(columns)
		}
		lines = append(lines, Join(prefix, head))
	}
	return append(lines, Join(prefix, text))
}

// Beside places the lines of right next to those of left, starting at the given column.
func Beside(left, right []Line, column int) []Line {
	lines := make([]Line, max(len(left), len(right)))
	copy(lines, left)
	for i, r := range right {
		lines[i] = Join(lines[i].Pad(column), r)
	}
	return lines
}

func (l Line) render(color bool) string {
	var b strings.Builder
	for _, s := range l {
		if color && s.style != Plain && s.text != "" {
			b.WriteString("\x1b[" + string(s.style) + "m" + s.text + "\x1b[m")
		} else {
			b.WriteString(s.text)
		}
	}
	return b.String()
}

// sanitize replaces invalid UTF-8 and every character that a terminal would act on rather than show,
// such as escape sequences and changes of writing direction.
func sanitize(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsGraphic(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

func runeWidth(r rune) int {
	switch kind := width.LookupRune(r).Kind(); {
	case unicode.In(r, unicode.Mn, unicode.Me):
		return 0
	case kind == width.EastAsianWide, kind == width.EastAsianFullwidth:
		return 2
	}
	return 1
}
