package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/docs"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// runHelp implements raftkv help. Without arguments it lists the node flags and the manual's topics.
func runHelp(args []string, env environment) error {
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		words := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return arg == "--help" || arg == "-h" })
		return showTopic(docs.Manual, strings.Join(words, " "), env)
	}
	if err := runNode([]string{"--help"}, env); err != nil {
		return err
	}
	list := "\nManual (raftkv help TOPIC, or raftkv help WORD to search):\n"
	for _, topic := range docs.Manual.Topics() {
		list += fmt.Sprintf("  %-15s %s\n", topic, docs.Manual.Summary(topic))
	}
	_, err := io.WriteString(env.stdout, list)
	return err
}

// showTopic prints the page, subcommand usage or section that matches query, in that order of
// preference.
func showTopic(book docs.Book, query string, env environment) error {
	name, commands := strings.ToLower(query), subcommandNames()
	if topic, ok := book.Resolve(name); ok {
		page, _ := book.Page(topic)
		if slices.Contains(commands, topic) {
			page += "\nFor the flags, run raftkv " + topic + " --help.\n"
		}
		_, err := io.WriteString(env.stdout, page)
		return err
	}
	if slices.Contains(commands, name) {
		return dispatch([]string{name, "--help"}, env)
	}
	if topic, text, ok := book.Search(query); ok {
		_, err := fmt.Fprintf(env.stdout, "%s\n\nFrom: raftkv help %s\n", text, topic)
		return err
	}
	known := book.Topics()
	for _, command := range commands {
		if !slices.Contains(known, command) {
			known = append(known, command)
		}
	}
	if near := config.Nearest(name, known); near != "" {
		return config.Usagef("no help for %q: did you mean raftkv help %s?", query, near)
	}
	return config.Usagef("no help for %q: the topics are %s", query, strings.Join(known, ", "))
}
