// Command generate writes the parts of the manual that follow from the program's own
// declarations: the list of commands, and the list of settings. make docs runs it.
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// sections are the generated parts, by page. The page marks each with a comment that begins
// with the page's mark and "begin", and one with "end".
var sections = []struct {
	page, mark string
	write      func() (string, error)
}{
	{"commands.md", "commands", commands},
	{"configuration.md", "settings", settings},
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: generate DIR, where the pages are")
		os.Exit(2)
	}
	if err := generate(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

// generate brings the pages in dir up to date.
func generate(dir string) error {
	for _, s := range sections {
		path := filepath.Join(dir, s.page)
		page, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		text, err := s.write()
		if err != nil {
			return err
		}
		current, err := replace(string(page), s.mark, text)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if err := os.WriteFile(path, []byte(current), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// replace puts text between a page's two marks.
func replace(page, mark, text string) (string, error) {
	begin, end := "<!-- "+mark+": begin; written by make docs -->\n", "<!-- "+mark+": end -->\n"
	before, rest, ok := strings.Cut(page, begin)
	_, after, ended := strings.Cut(rest, end)
	if !ok || !ended {
		return "", fmt.Errorf("there is no %q with %q after it", strings.TrimSpace(begin), strings.TrimSpace(end))
	}
	return before + begin + "\n" + text + "\n" + end + after, nil
}

// lineWidth is that of the pages.
const lineWidth = 100

// item is an entry of a list: a term as it is typed, and what it does.
func item(term, what string) string { return wrap("- `"+term+"`: "+what, "  ") }

// wrap breaks a paragraph between words, where Markdown doesn't mind. Further lines begin with indent.
func wrap(text, indent string) string {
	var b strings.Builder
	width := 0
	for _, word := range strings.Fields(text) {
		switch {
		case width == 0:
		case width+1+len(word) > lineWidth:
			b.WriteString("\n" + indent)
			width = len(indent)
		default:
			b.WriteByte(' ')
			width++
		}
		b.WriteString(word)
		width += len(word)
	}
	return b.String() + "\n"
}
