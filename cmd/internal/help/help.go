// Package help answers raftkv help. It combines the manual, the texts of package reference, and the declarations of
// commands, flags, settings and metrics. It does not read the command line, and contacts no node.
package help

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/docs"
	"github.com/raftkv/raftkv/cmd/docs/reference"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/observe/metrics"
	"github.com/raftkv/raftkv/server/settings"
)

// An Index finds the answer to a query.
type Index struct {
	book        docs.Book
	subcommands []Subcommand
	flags       []config.Setting
	commands    map[string]*spec.Command // by upper-case name, such as "CONFIG SET"
}

// A Subcommand is a subcommand of the raftkv binary.
type Subcommand struct {
	Name  string
	Flags any           // a pointer to the struct that declares its flags
	Usage func() string // returns the text of its --help
}

func (s Subcommand) arguments() []config.Argument {
	all, _ := config.Arguments(s.Flags) // the declaration is valid, or the subcommand could not run
	return all
}

// An answer is one meaning of a query.
type answer struct {
	text string
	// command shows this answer whatever else the word means, and what says what it shows. If command is empty, the
	// text follows the likelier answer instead of being pointed to.
	command, what string
}

// New returns an Index of a manual and the binary's subcommands.
func New(book docs.Book, subcommands []Subcommand) (*Index, error) {
	flags, err := config.Settings()
	if err != nil {
		return nil, err
	}
	return &Index{book: book, subcommands: subcommands, flags: flags, commands: declaredCommands()}, nil
}

// Answer returns the text for a query, or the table of contents for an empty one. If a word has several meanings, the
// text is about the likeliest, and ends with pointers to the others. Errors match config.ErrUsage.
func (x *Index) Answer(query string) (string, error) {
	if query = strings.Join(strings.Fields(query), " "); query == "" || strings.EqualFold(query, "help") {
		return x.contents(), nil
	}
	answers, runbook := x.meanings(query), x.runbookEntry(strings.ToLower(query))
	if len(answers) > 0 {
		answers = append(answers, runbook...)
	} else if answers = x.variants(query); len(answers) == 0 || len(runbook) > 0 { // no-quorum is not NOQUORUM
		answers = x.search(query)
	}
	if len(answers) == 0 {
		return "", x.errNotFound(query)
	}
	text, pointers := answers[0].text, ""
	for _, a := range answers[1:] {
		if a.command == "" {
			text += "\n" + a.text
		} else {
			pointers += fmt.Sprintf("  %-38s  %s\n", a.command, a.what)
		}
	}
	if pointers != "" {
		text += "\nSee also:\n" + pointers
	}
	return text, nil
}

// meanings returns everything that query names, the likeliest first. Upper case asks for a Redis command or an error
// code, and leading dashes ask for a flag.
func (x *Index) meanings(query string) []answer {
	lower, upper := strings.ToLower(query), strings.ToUpper(query)
	if strings.HasPrefix(query, "--") {
		name, _, _ := strings.Cut(lower[2:], "=")
		return slices.Concat(x.setting(name), x.subcommandFlag(name))
	}
	manual := slices.Concat(x.page(lower), x.subcommand(lower), x.keyword(lower))
	redis := slices.Concat(x.command(upper), errorCode(upper))
	others := slices.Concat(x.setting(lower), metric(lower))
	if query == upper {
		return slices.Concat(redis, manual, others)
	}
	if len(manual) == 0 {
		others = append(others, x.definition(lower)...)
	}
	return slices.Concat(manual, redis, others)
}

// variants returns the error code that starts a pasted reply, or what query names if it is spelled differently, as in
// "max memory", "log level" and "-join".
func (x *Index) variants(query string) []answer {
	first, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(query, "(error) "), "-"), " ")
	if code := errorCode(first); code != nil && first != "ERR" { // ERR says nothing, but its text may be in the manual
		return code
	}
	words := strings.FieldsFunc(strings.ToLower(query), func(r rune) bool { return strings.ContainsRune(" -_", r) })
	joined := strings.Join(words, "")
	setting := x.setting(strings.Join(words, "-"))
	if setting == nil {
		setting = x.setting(joined)
	}
	return slices.Concat(errorCode(strings.ToUpper(joined)), setting)
}

// subcommand returns the usage of a subcommand, which may be followed by one of its actions, as in "members add".
func (x *Index) subcommand(query string) []answer {
	name, action, _ := strings.Cut(query, " ")
	i := slices.IndexFunc(x.subcommands, func(s Subcommand) bool { return s.Name == name })
	if i < 0 || action != "" && !slices.ContainsFunc(x.subcommands[i].arguments(), func(a config.Argument) bool {
		return a.Positional && slices.Contains(a.Choices, action)
	}) {
		return nil
	}
	return []answer{{x.subcommands[i].Usage(), "raftkv " + name + " --help", config.Summary(name)}}
}

func errorCode(code string) []answer {
	texts := reference.Errors().About(code)
	if len(texts) == 0 {
		return nil
	}
	return []answer{{text: "The error " + code + "\n\n" + paragraph(texts[0])}}
}

func metric(name string) []answer {
	for _, d := range metrics.Declared() {
		suffix, ok := strings.CutPrefix(name, d.Name)
		if !ok || suffix != "" && (d.Kind != metrics.Histogram || !slices.Contains([]string{"_bucket", "_sum", "_count"}, suffix)) {
			continue
		}
		title := d.Name
		if len(d.Labels) > 0 {
			title += "{" + strings.Join(d.Labels, ",") + "}"
		}
		return []answer{{text: title + "\n\n" + paragraph(d.Help) + "\n" +
			paragraph("This is a Prometheus "+string(d.Kind)+". See `raftkv help metrics`.")}}
	}
	return nil
}

// errNotFound returns the error for a query without an answer, which suggests a similar name if there is one.
func (x *Index) errNotFound(query string) error {
	names := x.names()
	lower := make([]string, len(names))
	for i, name := range names {
		lower[i] = strings.ToLower(name)
	}
	if near := config.Nearest(strings.ToLower(query), lower); near != "" {
		return config.Usagef("no help for %q: did you mean raftkv help %s?", query, names[slices.Index(lower, near)])
	}
	return config.Usagef("no help for %q: raftkv help lists the pages of the manual", query)
}

// names returns every name that has an answer, the likeliest first.
func (x *Index) names() []string {
	names := x.book.Topics()
	for _, s := range x.subcommands {
		names = append(names, s.Name)
	}
	names = slices.Concat(names, x.commandNames(""), reference.Keywords().Names(), reference.Errors().Names())
	for _, f := range x.flags {
		names = append(names, f.Name, "--"+f.Name)
	}
	for _, d := range settings.All() {
		names = append(names, d.Name)
	}
	for _, d := range metrics.Declared() {
		names = append(names, d.Name)
	}
	return names
}

// lineWidth is the width of the text that this package wraps.
const lineWidth = 80

// paragraph wraps Markdown text for a terminal, and ends it with a newline.
func paragraph(text string) string { return docs.Wrap(docs.RenderLinks(text), lineWidth, "") + "\n" }

// row formats a term and its description, which starts at the given column.
func row(term, text string, column int) string {
	return fmt.Sprintf("  %-*s %s\n", column-3, term, docs.Wrap(text, lineWidth-column, strings.Repeat(" ", column)))
}
