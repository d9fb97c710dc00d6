// Package docs embeds the manual, one Markdown page per topic, and renders and searches it for a
// terminal. It knows nothing about the command line.
package docs

import (
	"cmp"
	"embed"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

//go:embed *.md
var files embed.FS

// Manual is the built-in manual.
var Manual = Book{files}

// A Book is a directory of Markdown pages, each named TOPIC.md.
type Book struct{ fs.FS }

// readingOrder lists the topics in the order in which a new user needs them.
var readingOrder = []string{
	"faq", "install", "kubernetes", "import", "clients", "modes", "failover", "commands", "scripts", "streams", "documents", "timeseries", "search", "reads", "retries",
	"configuration", "security", "encryption", "http", "operating", "regions", "upgrade", "console", "metrics", "troubleshooting", "poison", "backup", "changes",
	"sharding", "tiering", "guarantees", "performance", "glossary", "contributing",
}

// renamed maps former topic names to current ones.
var renamed = map[string]string{"faces": "modes", "moving": "import"}

// Topics returns the page names in reading order.
func (b Book) Topics() []string {
	topics, _ := fs.Glob(b, "*.md") // the pattern is valid
	for i, name := range topics {
		topics[i] = strings.TrimSuffix(name, ".md")
	}
	rank := func(topic string) int { return slices.Index(readingOrder, cmp.Or(renamed[topic], topic)) }
	slices.SortStableFunc(topics, func(x, y string) int { return rank(x) - rank(y) })
	return topics
}

// Resolve returns the topic with the given current or former name.
func (b Book) Resolve(name string) (topic string, ok bool) {
	topics := b.Topics()
	if slices.Contains(topics, name) {
		return name, true
	}
	return renamed[name], slices.Contains(topics, renamed[name])
}

// Page returns a page rendered for a terminal: tables are aligned, links become raftkv help
// commands, and HTML comments (directives for tests and make docs) are removed. ok is false if
// there is no such page.
func (b Book) Page(topic string) (text string, ok bool) {
	data, err := fs.ReadFile(b, topic+".md")
	if err != nil {
		return "", false
	}
	text = strings.ReplaceAll(withoutComments(string(data)), "\n\n\n", "\n\n")
	return renderTables(RenderLinks(text)), true
}

// RenderLinks replaces the links to pages in Markdown text with raftkv help commands.
func RenderLinks(text string) string { return link.ReplaceAllString(text, "`raftkv help $1`") }

var link = regexp.MustCompile(`\[[a-z]+\]\(([a-z]+)\.md\)`)

// withoutComments removes the HTML comments that start a line. Comments elsewhere are part of an example and must be kept.
func withoutComments(page string) string {
	var kept strings.Builder
	inComment := false
	for line := range strings.Lines(page) {
		if inComment || strings.HasPrefix(line, "<!--") {
			inComment = !strings.HasSuffix(line, "-->\n")
		} else {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

// Summary returns the paragraph below a page's title.
func (b Book) Summary(topic string) string {
	text, _ := b.Page(topic)
	_, text, _ = strings.Cut(text, "\n\n")
	text, _, _ = strings.Cut(text, "\n\n")
	return strings.ReplaceAll(text, "\n", " ")
}
