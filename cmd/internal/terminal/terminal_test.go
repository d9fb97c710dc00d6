package terminal

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode"
)

func texts(lines []Line) (all []string) {
	for _, l := range lines {
		all = append(all, l.String())
	}
	return all
}

func TestWrap(t *testing.T) {
	for _, tt := range []struct {
		prefix, text string
		columns      int
		want         []string
	}{
		{"", "one two three", 7, []string{"one two", "three"}},
		{"> ", "one two three", 8, []string{"> one", "  two", "  three"}},
		{"", "abcdefgh i", 3, []string{"abc", "def", "gh", "i"}},
		{"", "日本語 x", 4, []string{"日本", "語 x"}},
		{"", "", 4, []string{""}},
	} {
		if got := texts(Wrap(Dim.Text(tt.prefix), Plain.Text(tt.text), tt.columns)); !slices.Equal(got, tt.want) {
			t.Errorf("Wrap(%q, %q, %d) = %q, want %q", tt.prefix, tt.text, tt.columns, got, tt.want)
		}
	}
}

func TestTable(t *testing.T) {
	table := Table{Columns: []Column{{Title: "A"}, {Title: "B", Optional: 1}, {Title: "N", Right: true}, {Title: "C", Optional: 2}}}
	table.Add(Red.Text("日本"), Plain.Text("b"), Plain.Text("100"), Plain.Text("c"))
	table.Add(Plain.Text("x"))
	for columns, want := range map[int][]string{
		15: {"A     B    N  C", "日本  b  100  c", "x     -    -  -"},
		14: {"A     B    N", "日本  b  100", "x     -    -"},
		1:  {"A       N", "日本  100", "x       -"},
	} {
		if got := texts(table.Lines(columns)); !slices.Equal(got, want) {
			t.Errorf("%d columns: got %q, want %q", columns, got, want)
		}
	}
}

func TestColorNeedsTerminal(t *testing.T) {
	var b strings.Builder
	out := NewOutput(&b, func(string) string { return "" })
	if err := out.Print(Red.Text("x")); err != nil || b.String() != "x\n" || out.Interactive() {
		t.Errorf("got %q, %v", &b, err)
	}
}

// FuzzText checks that any text stays inert and within its width, and survives as JSON.
func FuzzText(f *testing.F) {
	for _, text := range []string{"a b", "\x1b]0;title\a\x1b[2J", "\u009b31m\x7f", "a\r\nb\u202e", "\xff日本 e\u0301 \u0301", "\U000e0001"} {
		f.Add(text, uint8(3))
	}
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		columns := int(size) + 2
		isActive := func(r rune) bool { return r != '\n' && !unicode.IsGraphic(r) }
		for _, l := range append(Wrap(nil, Plain.Text(text), columns), Plain.Text(text).Pad(columns)) {
			if s := l.String(); l.Width() > columns || strings.ContainsFunc(s, isActive) || strings.Contains(s, "\n") {
				t.Errorf("%q in %d columns has the line %q", text, columns, s)
			}
		}
		var b strings.Builder
		var want, got string
		encoded, _ := json.Marshal(text)
		err := NewOutput(&b, func(string) string { return "" }).PrintJSON(encoded, true)
		errs := fmt.Sprint(err, json.Unmarshal(encoded, &want), json.Unmarshal([]byte(b.String()), &got))
		if got != want || strings.ContainsFunc(b.String(), isActive) {
			t.Errorf("%q as JSON: %q (%s)", text, &b, errs)
		}
	})
}
