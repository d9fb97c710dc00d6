// Package reference holds the texts of raftkv help that the manual and the declarations in the code lack: an example
// of each command, and descriptions of error codes and settings. It knows neither the declarations nor how an answer is
// laid out.
//
// Each file is a list of entries. An entry starts with a line "## NAME, NAME", and belongs to all those names. A name
// that ends in * stands for every name with that prefix. Text before the first entry is a comment.
package reference

import (
	"embed"
	"io/fs"
	"slices"
	"strings"
)

//go:embed *.txt examples
var files embed.FS

// An Entry is a text about one or more names.
type Entry struct {
	Names []string
	Text  string
}

// Covers reports whether the entry is about name.
func (e Entry) Covers(name string) bool {
	return slices.ContainsFunc(e.Names, func(pattern string) bool {
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		return name == pattern || isPrefix && strings.HasPrefix(name, prefix)
	})
}

// Entries is the content of a file.
type Entries []Entry

// About returns the texts of the entries that cover name.
func (all Entries) About(name string) (texts []string) {
	for _, e := range all {
		if e.Covers(name) {
			texts = append(texts, e.Text)
		}
	}
	return texts
}

// Names returns the names of all entries.
func (all Entries) Names() (names []string) {
	for _, e := range all {
		names = append(names, e.Names...)
	}
	return names
}

// Missing returns the commands of Redis that are not declared at all, with the reason.
func Missing() Entries { return read("missing.txt") }

// Errors returns the meaning of each error code.
func Errors() Entries { return read("errors.txt") }

// Settings returns the descriptions of the settings and redis.conf directives that have no flag.
func Settings() Entries { return read("settings.txt") }

// Keywords returns the words that a search of the manual would answer badly. Each text names a command, a flag, or a
// page and optionally words to look for in that page.
func Keywords() Entries { return read("keywords.txt") }

// read parses the files that match pattern.
func read(pattern string) (all Entries) {
	paths, _ := fs.Glob(files, pattern) // the pattern is valid
	for _, path := range paths {
		data, _ := files.ReadFile(path) // the file is embedded
		for _, block := range strings.Split("\n"+string(data), "\n## ")[1:] {
			names, text, _ := strings.Cut(block, "\n")
			all = append(all, Entry{Names: strings.Split(names, ", "), Text: strings.TrimSpace(text)})
		}
	}
	return all
}
