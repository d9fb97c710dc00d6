package completion

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

// zshScript works both as a file named _raftkv in fpath and when it is sourced.
const zshScript = `#compdef raftkv

_raftkv() {
  if ((CURRENT == 2)) && [[ $PREFIX != -* ]]; then
    local -a subcommands=(%s
    )
    _describe command subcommands
    return
  fi
  local name=$words[2]
  if [[ $name != -* ]]; then
    shift words
    ((CURRENT--))
  fi
  case $name in
%s  esac
}

if [[ $funcstack[1] == _raftkv ]]; then
  _raftkv "$@"
else
  compdef _raftkv raftkv
fi
`

func zsh(node Command, subcommands []Command) string {
	var names, cases strings.Builder
	for _, c := range subcommands {
		names.WriteString("\n      " + quote(c.Name+":"+c.Summary))
		writeZshCase(&cases, c.Name, c)
	}
	writeZshCase(&cases, "*", node)
	return fmt.Sprintf(zshScript, &names, &cases)
}

func writeZshCase(b *strings.Builder, pattern string, c Command) {
	escape := strings.NewReplacer(`\`, `\\`, "[", `\[`, "]", `\]`, ":", `\:`)
	fmt.Fprintf(b, "  %s)\n    _arguments", pattern)
	for _, f := range c.flags() {
		spec := fmt.Sprintf("--%s[%s]", f.Name, escape.Replace(brief(f.Help)))
		if f.TakesValue {
			spec = strings.Replace(spec, "[", "=[", 1) + zshValue(f)
		}
		b.WriteString(" \\\n      " + quote(spec))
	}
	if a := c.operand(); a.Positional {
		b.WriteString(" \\\n      " + quote("1"+zshValue(a)) + " '*: : '")
	}
	b.WriteString(" ;;\n")
}

func zshValue(a config.Argument) string {
	action := " "
	if a.IsPath {
		action = "_files"
	} else if len(a.Choices) > 0 {
		action = "(" + strings.Join(a.Choices, " ") + ")"
	}
	return ":" + a.Name + ":" + action
}
