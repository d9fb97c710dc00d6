package command

import "github.com/raftkv/raftkv/resp"

// ChangedIn returns the HELP subcommand help, whose text changed in the given cluster version. Below
// that version it replies with the lines of the former text, and is priced for the former number of
// subcommands.
func ChangedIn(version uint64, help Command, subcommands int, former ...string) Command {
	help.Changed = version
	help.Fallback = &Command{Steps: 200 * subcommands, Plain: func(_ Args, w *resp.Writer) error {
		w.Array(len(former))
		for _, line := range former {
			w.Simple(line)
		}
		return nil
	}}
	return help
}
