// Package docs is the manual: a page for each topic, in Markdown that also reads well on a
// terminal. It knows nothing of the program that shows it.
package docs

import (
	"embed"
	"regexp"
	"strings"
)

//go:embed *.md
var files embed.FS

// Topics are the names of the pages, in the order in which a new user needs them.
var Topics = []string{
	"install", "moving", "clients", "faces", "failover", "commands", "scripts", "reads", "retries", "configuration", "http", "operating", "poison", "backup", "changes", "guarantees", "performance", "contributing",
}

// Page returns a page as a terminal shows it: with its tables laid out, links as the command that
// shows the other page, and without its HTML comments, which are for tests and for make docs. ok is
// false if there is no such topic.
func Page(topic string) (text string, ok bool) {
	data, err := files.ReadFile(topic + ".md")
	if err != nil {
		return "", false
	}
	text = strings.ReplaceAll(comment.ReplaceAllString(string(data), ""), "\n\n\n", "\n\n")
	return tables(link.ReplaceAllString(text, "`raftkv help $1`")), true
}

var (
	// comment matches whole lines only: in a line of text it would be an example.
	comment = regexp.MustCompile(`(?m)^<!--(?s:.*?)-->\n`)
	link    = regexp.MustCompile(`\[[a-z]+\]\(([a-z]+)\.md\)`)
)

// Summary says in one sentence what a page is about: the line below its title.
func Summary(topic string) string {
	text, _ := Page(topic)
	_, text, _ = strings.Cut(text, "\n\n")
	text, _, _ = strings.Cut(text, "\n\n")
	return strings.ReplaceAll(text, "\n", " ")
}
