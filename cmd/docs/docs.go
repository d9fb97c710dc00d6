// Package docs embeds the manual, one Markdown page per topic, and renders and searches it for a
// terminal. It knows nothing about the command line.
package docs

import (
	"embed"
	"regexp"
	"strings"
)

//go:embed *.md
var files embed.FS

// Topics lists the page names in reading order.
var Topics = []string{
	"install", "moving", "clients", "faces", "failover", "commands", "scripts", "reads", "retries", "configuration", "http", "operating", "poison", "backup", "changes", "guarantees", "performance", "contributing",
}

// Page returns a page rendered for a terminal: tables are aligned, links become raftkv help
// commands, and HTML comments (directives for tests and make docs) are removed. ok is false if
// there is no such page.
func Page(topic string) (text string, ok bool) {
	data, err := files.ReadFile(topic + ".md")
	if err != nil {
		return "", false
	}
	text = strings.ReplaceAll(comment.ReplaceAllString(string(data), ""), "\n\n\n", "\n\n")
	return renderTables(link.ReplaceAllString(text, "`raftkv help $1`")), true
}

var (
	// comment matches only at the start of a line; elsewhere a comment is part of an example.
	comment = regexp.MustCompile(`(?m)^<!--(?s:.*?)-->\n`)
	link    = regexp.MustCompile(`\[[a-z]+\]\(([a-z]+)\.md\)`)
)

// Summary returns the one-sentence description below a page's title.
func Summary(topic string) string {
	text, _ := Page(topic)
	_, text, _ = strings.Cut(text, "\n\n")
	text, _, _ = strings.Cut(text, "\n\n")
	return strings.ReplaceAll(text, "\n", " ")
}
