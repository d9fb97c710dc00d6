package cli

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

// errUnknownCommand returns the error for a first argument that is neither a subcommand nor a file.
func errUnknownCommand(word string) error {
	if slices.Contains([]string{"start", "serve", "server", "run"}, word) {
		return config.Usagef("unknown command %q: raftkv --node-id ID runs a node, and raftkv run-local runs three", word)
	}
	names := subcommandNames()
	if near := config.Nearest(word, append(names, "help", "version")); near != "" && near[0] == word[0] {
		return config.Usagef("unknown command %q: did you mean raftkv %s? (see raftkv --help)", word, near)
	}
	return config.Usagef("unknown command %q: the commands are %s and help; send Redis commands with redis-cli", word, strings.Join(names, ", "))
}

// adviseOnOrder replaces a node's usage error if the arguments are those of a subcommand, with its name last.
func adviseOnOrder(err error, args []string) error {
	if !errors.Is(err, config.ErrUsage) || len(args) < 2 || !slices.Contains(subcommandNames(), args[len(args)-1]) {
		return err
	}
	if before := args[len(args)-2]; strings.HasPrefix(before, "-") && !strings.Contains(before, "=") { // as in --node-id backup
		return err
	}
	return config.Usagef("the command must come before its flags: raftkv %s [flags]", args[len(args)-1])
}

// nameUser returns a suffix for a permission error that names the process's user, and "" for any other
// error. It matches the text, because usage errors do not wrap their cause.
func nameUser(err error) string {
	if text := err.Error(); !strings.Contains(text, syscall.EACCES.Error()) || strings.Contains(text, "runs as user") {
		return ""
	}
	return fmt.Sprintf(" (this process runs as user %s)", userName(os.Geteuid()))
}

// userName returns the name of a user, or its number if it has none.
func userName(uid int) string {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}
