package help

import (
	"regexp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/docs"
	"github.com/raftkv/raftkv/cmd/docs/reference"
)

const usage = `Usage: raftkv help [PAGE | NAME | WORDS]

  raftkv help backup         a page of the manual
  raftkv help HSET           a Redis command, with an example
  raftkv help --data-dir     a flag or setting
  raftkv help MOVED          an error code, or likewise a metric
  raftkv help docker         a search of the manual
  raftkv help backup s3      a search of one page
  raftkv --help              how to start a node, and the other commands

Pages:
`

// contents lists the pages, each with its first sentence.
func (x *Index) contents() string {
	text := usage
	for _, topic := range x.book.Topics() {
		summary := x.book.Summary(topic)
		if first, _, ok := strings.Cut(summary, ". "); ok {
			summary = first + "."
		}
		text += row(topic, summary, 18)
	}
	return text
}

func (x *Index) page(name string) []answer {
	topic, ok := x.book.Resolve(name)
	if !ok {
		return nil
	}
	text, _ := x.book.Page(topic)
	title, _, _ := strings.Cut(strings.TrimPrefix(text, "# "), "\n")
	return []answer{{text, "raftkv help " + topic, "the page " + title}}
}

// keyword returns the page, section, command or flag that package reference names for a word.
func (x *Index) keyword(word string) []answer {
	for _, e := range reference.Keywords() {
		if !slices.ContainsFunc(e.Names, func(name string) bool { return docs.SameWords(name, word) }) {
			continue
		}
		if flag, ok := strings.CutPrefix(e.Text, "--"); ok {
			return x.setting(flag)
		}
		if x.commands[e.Text] != nil {
			return x.command(e.Text)
		}
		topic, words, _ := strings.Cut(e.Text, " ")
		if topic == word {
			return nil
		}
		if found := x.book.Search(topic, words); len(found) > 0 {
			return present(found, words)[:1]
		}
		return x.page(topic)
	}
	return nil
}

// glossaryItem matches a term of the glossary and its definition.
var glossaryItem = regexp.MustCompile(`(?m)^- \*\*(.*?):\*\*(.*(?:\n  .*)*)`)

// definition returns the glossary's definition of a term.
func (x *Index) definition(term string) []answer {
	page, _ := x.book.Page("glossary")
	for _, m := range glossaryItem.FindAllStringSubmatch(page, -1) {
		if docs.SameWords(m[1], term) {
			return []answer{{text: paragraph(m[1]+":"+m[2]) + "\nFrom: raftkv help glossary\n"}}
		}
	}
	return nil
}

// runbookEntry returns the entry for a finding of raftkv status. Alerts refer to it by its code alone, so it is shown
// even if the code is also a setting.
func (x *Index) runbookEntry(code string) []answer {
	for _, m := range x.book.Search("troubleshooting", code) {
		if docs.SameWords(m.Heading, code) && m.Heading == strings.ToLower(m.Heading) {
			return []answer{{text: present([]docs.Match{m}, code)[0].text}}
		}
	}
	return nil
}

// search returns the sections that match query. If its first word is a page, that page is searched for the others,
// unless a heading has them all.
func (x *Index) search(query string) []answer {
	found := x.book.Search("", query)
	first, rest, _ := strings.Cut(strings.ToLower(query), " ")
	if topic, ok := x.book.Resolve(first); ok && (len(found) == 0 || !found[0].InHeading) {
		if inPage := x.book.Search(topic, rest); len(inPage) > 0 {
			return present(inPage, rest)
		}
	}
	return present(found, query)
}

// maxPointers limits the further matches that a search lists.
const maxPointers = 4

// present returns the best match, followed by pointers to the next ones. If no heading is exactly the query, all matching
// headings of the best page are one answer, as with "Docker: the minimal image" and "Docker: in place of Redis".
func present(found []docs.Match, query string) []answer {
	if len(found) == 0 {
		return nil
	}
	best, shown, others := found[0], "", []answer(nil)
	merge := best.InHeading && !docs.SameWords(best.Heading, query)
	var parts []docs.Match
	for i, m := range found {
		switch {
		case strings.Contains(shown, m.Text): // a subsection
		case i == 0, merge && m.InHeading && m.Topic == best.Topic:
			parts, shown = append(parts, m), shown+m.Text
		case len(others) < maxPointers:
			others = append(others, sectionAnswer(m))
		}
	}
	slices.SortFunc(parts, func(a, b docs.Match) int { return a.Position - b.Position })
	first := sectionAnswer(parts[0])
	for _, m := range parts {
		if !strings.Contains(first.text, m.Text) {
			first.text += m.Text + "\n\n"
		}
	}
	first.text += "From: raftkv help " + best.Topic + "\n"
	return append([]answer{first}, others...)
}

// sectionAnswer returns an answer without a text that points to a section.
func sectionAnswer(m docs.Match) answer {
	return answer{command: "raftkv help " + m.Topic, what: "the section " + m.Heading}
}
