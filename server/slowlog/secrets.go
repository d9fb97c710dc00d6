package slowlog

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// secretSettings are the settings that Redis redacts. Most have no effect here, but Redis tools may
// still set them.
var secretSettings = []string{"REQUIREPASS", "MASTERAUTH", "MASTERUSER", "TLS-KEY-FILE-PASS", "TLS-CLIENT-KEY-FILE-PASS"}

// HideSecrets returns args with passwords redacted, even if the command is malformed.
func HideSecrets(args [][]byte) [][]byte {
	shown, copied := args, false
	hide := func(from, to int) {
		if !copied {
			shown, copied = slices.Clone(args), true
		}
		for i := from; i < min(to, len(args)); i++ {
			shown[i] = []byte("(redacted)")
		}
	}
	switch name := spec.Upper(args[0]); {
	case name == "AUTH":
		hide(1, len(args))
	case name == "HELLO":
		for i := 1; i < len(args); i++ {
			if spec.Upper(args[i]) == "AUTH" {
				hide(i+1, i+3)
				i += 2
			}
		}
	case name == "ACL" && len(args) > 2:
		switch spec.Upper(args[1]) {
		case "SETUSER":
			hide(2, len(args)) // Redis hides the user name too
		case "DRYRUN":
			return hideNested(args, 3)
		}
	case name == "COMMAND" && len(args) > 2 && strings.HasPrefix(spec.Upper(args[1]), "GETKEYS"): // and GETKEYSANDFLAGS
		return hideNested(args, 2)
	case name == "MIGRATE":
		for i := 6; i < len(args) && spec.Upper(args[i]) != "KEYS"; i++ {
			if word := spec.Upper(args[i]); word == "AUTH" || word == "AUTH2" {
				hide(i+1, i+1+len(word)-3)
				break
			}
		}
	case name == "CONFIG":
		for i := 2; i < len(args); i++ {
			if slices.Contains(secretSettings, spec.Upper(args[i])) {
				hide(i+1, i+2)
			}
		}
	}
	return shown
}

// hideNested redacts a command embedded in args at index from.
func hideNested(args [][]byte, from int) [][]byte {
	if len(args) <= from {
		return args
	}
	return append(slices.Clone(args[:from]), HideSecrets(args[from:])...)
}
