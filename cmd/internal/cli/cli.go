// Package cli is the raftkv program: it reads the command line, makes a node of its
// parts, and holds the other subcommands. It is one package because two commands run
// it, cmd/raftkv and cmd/server.
package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// The exit codes. exitUsage is for mistakes on the command line or in a settings file,
// exitPoison for a log entry that would crash the process again, exitFinal for a finalError, and
// exitError for everything else.
const (
	exitOK     = 0
	exitError  = 1
	exitUsage  = 2
	exitPoison = 3
	exitFinal  = 4
)

// environment is what a subcommand gets besides its arguments.
type environment struct {
	variables      []string // as os.Environ gives them
	stdout, stderr io.Writer
}

// Main runs the program with this process's arguments, and ends the process.
func Main() {
	os.Exit(run(os.Args[1:], environment{os.Environ(), os.Stdout, os.Stderr}))
}

// run picks the subcommand and returns the exit code.
func run(args []string, env environment) int {
	err := dispatch(args, env)
	if err == nil {
		return exitOK
	}
	fmt.Fprintln(env.stderr, "raftkv: "+client.Printable(err.Error()))
	if errors.Is(err, config.ErrUsage) {
		return exitUsage
	}
	if _, ok := errors.AsType[*poison.Error](err); ok {
		return exitPoison
	}
	if errors.As(err, new(finalError)) {
		return exitFinal
	}
	return exitError
}

// subcommand is a word after raftkv that has flags and a help of its own.
type subcommand struct {
	name string
	run  func(args []string, env environment) error
}

func subcommands() []subcommand {
	return []subcommand{
		{"run-local", runLocal},
		{"import", runImport},
		{"backup", runBackup},
		{"restore", runRestore},
		{"check", runCheck},
		{"log", runLog},
		{"recover", runRecover},
		{"migrate", runMigrate},
		{"certs", runCerts},
		{"health", runHealth},
	}
}

func subcommandNames() (names []string) {
	for _, s := range subcommands() {
		names = append(names, s.name)
	}
	return names
}

func dispatch(args []string, env environment) error {
	if len(args) == 0 || strings.HasPrefix(args[0], "-") {
		return runNode(args, env)
	}
	for _, s := range subcommands() {
		if s.name == args[0] {
			return s.run(args[1:], env)
		}
	}
	switch args[0] {
	case "help":
		return runHelp(args[1:], env)
	case "commands": // from before there was a manual
		return runHelp([]string{"commands"}, env)
	case "version":
		return runNode([]string{"--version"}, env)
	}
	if ext := filepath.Ext(args[0]); ext == ".yml" || ext == ".yaml" || ext == ".conf" {
		return config.Usagef("unknown command %q: to use a settings file, write --config %s", args[0], args[0])
	}
	return config.Usagef("unknown command %q: the commands are %s and help (see raftkv --help)", args[0], strings.Join(subcommandNames(), ", "))
}
