// Package completion generates the shell scripts of raftkv completion from the commands' flag
// declarations. It knows no command itself.
package completion

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

// Flags is the command line of raftkv completion.
type Flags struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
	Help  bool   `group:"other" short:"h" help:"Print this help."`
}

// Describe implements config.Declaration.
func (*Flags) Describe() (name, description string) {
	return "completion", "Prints a script that completes commands, flags and their values. The Debian package installs it. " +
		"Otherwise, add a line to the shell's startup file:\n\n" +
		"    ~/.bashrc                   eval \"$(raftkv completion bash)\"\n" +
		"    ~/.zshrc, after compinit    eval \"$(raftkv completion zsh)\"\n" +
		"    ~/.config/fish/config.fish  raftkv completion fish | source"
}

// Check implements config.Declaration.
func (*Flags) Check() error { return nil }

// A Command is a subcommand or, if Name is empty, the node.
type Command struct {
	Name, Summary string
	Arguments     []config.Argument
}

// Script returns the script for the selected shell. The first command must be the node.
func (f *Flags) Script(commands []Command) string {
	return map[string]func(Command, []Command) string{"bash": bash, "zsh": zsh, "fish": fish}[f.Shell](commands[0], commands[1:])
}

func (c Command) flags() []config.Argument {
	return slices.DeleteFunc(slices.Clone(c.Arguments), func(a config.Argument) bool { return a.Positional })
}

// operand returns the first positional argument, which is the only one that is completed. It is zero
// if there is none.
func (c Command) operand() config.Argument {
	if i := slices.IndexFunc(c.Arguments, func(a config.Argument) bool { return a.Positional }); i >= 0 {
		return c.Arguments[i]
	}
	return config.Argument{}
}

// brief returns the first clause of a help text.
func brief(help string) string {
	for _, end := range []string{". ", " (default", "; "} {
		help, _, _ = strings.Cut(help, end)
	}
	return strings.TrimSuffix(help, ".")
}

// quote quotes text as one word. All three shells accept the result.
func quote(text string) string {
	return "'" + strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`).Replace(text) + "'"
}
