package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/raftkv/raftkv/cmd/internal/redisconf"
)

// Patterns of kong's errors.
var (
	unknownFlagPattern     = regexp.MustCompile(`^unknown flag (-[^ ,]+)`)
	strayArgumentPattern   = regexp.MustCompile(`^unexpected argument ([^ ,]+)`)
	missingArgumentPattern = regexp.MustCompile(`^expected "<([a-z]+)>`)
	argumentNamePattern    = regexp.MustCompile(`^\[?<([a-z]+)>\]? must`)
)

const nodeFlagHint = "name the node with --node HOST:PORT"

// redisCLIFlags holds the advice for the flags of redis-cli that a subcommand with --node lacks.
var redisCLIFlags = map[string]string{
	"-p": nodeFlagHint, "-u": nodeFlagHint, "--port": nodeFlagHint, "--host": nodeFlagHint,
	"-s":     "name the socket with --node unix:///PATH",
	"-a":     "set the password in REDISCLI_AUTH",
	"--pass": "set the password in REDISCLI_AUTH",
	"--user": "write --node redis://USER:@HOST:PORT, and set the password in REDISCLI_AUTH",
	"--tls":  "pass --cacert FILE, or write --node rediss://HOST:PORT",
}

// explainSubcommand rewrites kong's error for a subcommand with the given flags.
func explainSubcommand(text string, flags []*kong.Flag) string {
	if m := unknownFlagPattern.FindStringSubmatch(text); m != nil {
		if advice := redisCLIFlags[m[1]]; advice != "" && hasFlag(flags, "node") {
			return m[0] + ": " + advice
		}
		if !strings.HasPrefix(m[1], "--") { // kong suggests every other letter
			return m[0]
		}
	}
	if m := strayArgumentPattern.FindStringSubmatch(text); m != nil {
		switch {
		case hasFlag(flags, "node") && strings.Contains(m[1], ":"):
			return m[0] + ": " + nodeFlagHint
		case hasFlag(flags, "data-dir") && isDataDir(m[1]):
			return m[0] + ": write --data-dir " + m[1]
		}
	}
	if m := missingArgumentPattern.FindStringSubmatch(text); m != nil {
		return "the " + m[1] + " is missing"
	}
	return argumentNamePattern.ReplaceAllString(explainValue(text), "the $1 must")
}

// explainNodeFlag rewrites kong's error for an unknown flag of a node, since kong does not know Redis's
// directives. It returns any other text unchanged.
func explainNodeFlag(text string) string {
	m := unknownFlagPattern.FindStringSubmatch(text)
	if m == nil {
		return text
	}
	name, isLong := strings.CutPrefix(m[1], "--")
	if m[1] == "-p" {
		name = "port"
	} else if !isLong {
		return m[0]
	}
	// kong suggests the flags that start with the name, which are worse guesses than a close directive.
	near := Nearest(name, redisconf.Names())
	if near == "" || text != m[0] && distance(name, near) > 1 {
		return text
	}
	return fmt.Sprintf(`%s, did you mean "--%s"?`, m[0], near)
}

// rejectHostFlag rejects redis-cli's -h HOST, for which printing the help would report success.
func rejectHostFlag(args []string, flags []*kong.Flag) error {
	if i := slices.Index(args, "-h"); i >= 0 && i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") && hasFlag(flags, "node") {
		return Usagef("-h is short for --help, and takes no value: %s", nodeFlagHint)
	}
	return nil
}

func hasFlag(flags []*kong.Flag, name string) bool {
	return slices.ContainsFunc(flags, func(f *kong.Flag) bool { return f.Name == name })
}
