package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/docs"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// x
func runHelp(args []string, env environment) error {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		if err := runNode([]string{"--help"}, env); err != nil {
			return err
		}
		return listTopics(env.stdout)
	}
	topic := strings.ToLower(args[0])
	if page, ok := docs.Page(topic); ok {
		_, err := io.WriteString(env.stdout, page)
		return err
	}
	if slices.Contains(subcommandNames(), topic) {
		return dispatch([]string{topic, "--help"}, env)
	}
	known := slices.Concat(docs.Topics, subcommandNames())
	if near := config.Nearest(topic, known); near != "" {
		return config.Usagef("there is no topic %q: did you mean raftkv help %s?", args[0], near)
	}
	return config.Usagef("there is no topic %q: there are %s", args[0], strings.Join(known, ", "))
}

func listTopics(out io.Writer) error {
	_, err := fmt.Fprint(out, "\nThe manual, by raftkv help TOPIC:\n")
	for _, topic := range docs.Topics {
		if err == nil {
			_, err = fmt.Fprintf(out, "  %-15s %s\n", topic, docs.Summary(topic))
		}
	}
	return err
}
