package completion

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

// bashScript needs neither the package bash-completion nor a bash newer than 3.2. The generated
// _raftkv_declare describes each value as a list of words, which may be empty, or as / for a path.
const bashScript = `# bash completion for raftkv

# _raftkv_declare COMMAND FLAG sets flags and operand, and sets value if FLAG takes one.
_raftkv_declare() {
  case $1 in
%s  esac
}

_raftkv() {
  local current=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD-1]} command= flags operand value=- words
  # bash splits --flag=value into three words.
  if [[ $current == = ]]; then
    current=
  elif [[ $previous == = ]]; then
    previous=${COMP_WORDS[COMP_CWORD-2]}
  fi
  ((COMP_CWORD > 1)) && command=${COMP_WORDS[1]}
  _raftkv_declare "$command" "$previous"
  if [[ $value != - ]]; then
    words=$value
  elif [[ $current == -* ]]; then
    words=$flags
  elif ((COMP_CWORD == 1)); then
    words=%s
  else
    words=${operand:-$flags}
    local word
    for word in "${COMP_WORDS[@]:2:COMP_CWORD-2}"; do
      [[ $operand != / && " $operand " == *" $word "* ]] && words=
    done
  fi
  COMPREPLY=()
  if [[ $words == / ]]; then
    compopt -o filenames 2>/dev/null
    while IFS= read -r words; do COMPREPLY+=("$words"); done < <(compgen -f -- "$current")
  else
    COMPREPLY=($(compgen -W "$words" -- "$current"))
  fi
}

complete -F _raftkv raftkv
`

func bash(node Command, subcommands []Command) string {
	var cases strings.Builder
	var names []string
	for _, c := range subcommands {
		names = append(names, c.Name)
		writeBashCase(&cases, c.Name, c)
	}
	writeBashCase(&cases, "*", node)
	return fmt.Sprintf(bashScript, &cases, quote(strings.Join(names, " ")))
}

func writeBashCase(b *strings.Builder, pattern string, c Command) {
	var names []string
	var values strings.Builder
	for _, f := range c.flags() {
		if names = append(names, "--"+f.Name); f.TakesValue {
			fmt.Fprintf(&values, "    --%s) value=%s ;;\n", f.Name, bashValue(f))
		}
	}
	fmt.Fprintf(b, "  %s)\n    flags=%s operand=%s\n    case $2 in\n%s    esac ;;\n", pattern, quote(strings.Join(names, " ")), bashValue(c.operand()), &values)
}

func bashValue(a config.Argument) string {
	if a.IsPath {
		return "/"
	}
	return quote(strings.Join(a.Choices, " "))
}
