package completion

import (
	"fmt"
	"strings"
)

const fishHeader = `# fish completion for raftkv

# __raftkv_runs NAME tests the subcommand. The name of the node is empty.
function __raftkv_runs
    set -l words (commandline -opc) ''
    contains -- $words[2] %s; or set words[2] ''
    test "$words[2]" = "$argv[1]"
end

complete -c raftkv -f
`

func fish(node Command, subcommands []Command) string {
	var b strings.Builder
	var names []string
	for _, c := range subcommands {
		names = append(names, c.Name)
		fmt.Fprintf(&b, "complete -c raftkv -n 'test (count (commandline -opc)) = 1' -a %s -d %s\n", c.Name, quote(c.Summary))
	}
	for _, c := range append(subcommands[:len(subcommands):len(subcommands)], node) {
		condition := strings.TrimSpace("__raftkv_runs " + c.Name)
		for _, f := range c.flags() {
			fmt.Fprintf(&b, "complete -c raftkv -n %s -l %s -d %s", quote(condition), f.Name, quote(brief(f.Help)))
			switch {
			case f.IsPath:
				b.WriteString(" -r -F")
			case f.TakesValue:
				b.WriteString(" -x -a " + quote(strings.Join(f.Choices, " ")))
			}
			b.WriteString("\n")
		}
		if a := c.operand(); a.IsPath {
			fmt.Fprintf(&b, "complete -c raftkv -n %s -F\n", quote(condition))
		} else if choices := strings.Join(a.Choices, " "); choices != "" {
			fmt.Fprintf(&b, "complete -c raftkv -n %s -a %s\n", quote(condition+"; and not __fish_seen_subcommand_from "+choices), quote(choices))
		}
	}
	return fmt.Sprintf(fishHeader, strings.Join(names, " ")) + b.String()
}
