package redisconf

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/raftkv/raftkv/resp/request"
)

// CommandLine is a command line in redis-server's syntax: [FILE] [--name [ARG ...] ...] [-].
type CommandLine struct {
	File  string
	Stdin bool // directives also come from standard input
	Flags []Directive
}

// IsServerName reports whether path names the server binary of Redis or Valkey.
func IsServerName(path string) bool {
	return filepath.Base(path) == "redis-server" || IsValkeyName(path)
}

// IsValkeyName reports whether path names the server binary of Valkey.
func IsValkeyName(path string) bool { return filepath.Base(path) == "valkey-server" }

// ParseArgs splits a command line. As in Redis, a flag's arguments extend to the next word that
// starts with two dashes, and a flag may share a word with its arguments ("--port 7000").
// --name=value is accepted as well.
func ParseArgs(args []string) (c CommandLine, err error) {
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		c.File, args = args[0], args[1:]
		if c.File == "" {
			return c, fmt.Errorf("the name of the configuration file is empty")
		}
	}
	for i, arg := range args {
		last := len(c.Flags) - 1
		switch {
		case arg == "-" && (last < 0 || i == len(args)-1 && len(c.Flags[last].Args) > 0):
			c.Stdin = true
		case strings.HasPrefix(arg, "--"):
			d, err := parseFlag(arg)
			if err != nil {
				return c, err
			}
			c.Flags = append(c.Flags, d)
		case last < 0:
			return c, fmt.Errorf("unexpected argument %q: flags begin with two dashes, and only one file may precede them", arg)
		default:
			c.Flags[last].Args = append(c.Flags[last].Args, arg)
		}
	}
	return c, nil
}

// FlagName returns the name in an argument that starts with two dashes, as written.
func FlagName(arg string) (name string, ok bool) {
	name, ok = strings.CutPrefix(arg, "--")
	if end := strings.IndexAny(name, "= \t"); end >= 0 {
		name = name[:end]
	}
	return name, ok
}

func parseFlag(arg string) (Directive, error) {
	name, _ := FlagName(arg)
	d, rest := Directive{Name: strings.ToLower(name)}, arg[len("--")+len(name):]
	if value, joined := strings.CutPrefix(rest, "="); joined {
		d.Args = []string{value}
		return d, nil
	}
	words, ok := request.SplitArgs([]byte(rest))
	if !ok {
		return d, d.errorf("unbalanced quotes")
	}
	for _, word := range words {
		d.Args = append(d.Args, string(word))
	}
	return d, nil
}
