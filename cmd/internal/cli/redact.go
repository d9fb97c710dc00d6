package cli

import (
	"slices"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

// redactArgs returns the arguments of a node or subcommand without their secrets.
func redactArgs(args []string) []string {
	var flags any
	for _, s := range subcommands() {
		if len(args) > 0 && s.name == args[0] {
			flags = s.flags
		}
	}
	secretFlags, err := config.SecretFlags(flags)
	if err != nil { // the parser reports it
		return redactAll(args)
	}
	return config.RedactArgs(args, secretFlags)
}

// redactAll masks all arguments. It is for those that have no declaration, such as a Redis command or a shell script.
func redactAll(args []string) []string { return slices.Repeat([]string{config.Mask}, len(args)) }
