package config

import (
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/raftkv/raftkv/cmd/internal/redisconf"
	"github.com/raftkv/raftkv/server/settings"
)

// Mask stands for a secret in a command line.
const Mask = "***"

// secretDirectives lists the directives that can hold a secret but have no declaration. A user's rules include passwords,
// and the new name of a command is meant to be unguessable.
var secretDirectives = []string{"user", "rename-command"}

// SecretFlags returns the names of the flags that can hold a secret: the settings that are declared so, and the fields of
// type Secret in a struct of flags. subcommand points to that struct, or is nil for a node.
func SecretFlags(subcommand any) ([]string, error) {
	names := slices.Clone(secretDirectives)
	for _, d := range settings.All() {
		if d.Secret {
			names = append(append(names, d.Names()...), d.FlagName())
		}
	}
	if subcommand == nil {
		subcommand = new(Config)
	}
	parser, err := kong.New(subcommand, parserOptions("raftkv", "", io.Discard)...)
	if err != nil {
		return nil, err
	}
	for _, f := range parser.Model.Flags {
		if isSecret(f) {
			names = append(names, f.Name)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" }), nil
}

// RedactArgs returns a copy of args without the values of secretFlags and the credentials of URLs. It accepts any syntax
// that a node or subcommand does, and does not need the arguments to be valid.
func RedactArgs(args, secretFlags []string) []string {
	shown := make([]string, len(args))
	inSecret := false // as in redis-server, a value extends to the next flag
	for i, arg := range args {
		name, isFlag := redisconf.FlagName(arg)
		flag := ""
		if isFlag {
			inSecret = slices.Contains(secretFlags, strings.ToLower(name))
			flag = arg[:min(len(arg), len("--"+name+"="))]
		}
		if value := arg[len(flag):]; inSecret && value != "" {
			shown[i] = flag + Mask
		} else {
			shown[i] = flag + redactURL(value)
		}
	}
	return shown
}

var schemePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)

// redactURL masks the credentials and the query of a URL. As for --node, the scheme is optional.
func redactURL(text string) string {
	scheme := schemePattern.FindString(text)
	rest := text[len(scheme):]
	// A password in a URL has no bare slash, so without a scheme, a slash before the @ means a path.
	if before, _, found := strings.Cut(rest, "@"); found && (scheme != "" || !strings.Contains(before, "/")) {
		rest = Mask + rest[strings.LastIndexByte(rest, '@'):]
	}
	if location, _, found := strings.Cut(rest, "?"); found && scheme != "" {
		rest = location + "?" + Mask
	}
	return scheme + rest
}
