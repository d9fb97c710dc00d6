package slowlog

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp/spec"
)

// secretWords are the parts of a setting's name that mark its value as secret. They cover the settings that Redis
// redacts, the flags that CONFIG SET rejects, and most misspellings.
var secretWords = []string{"PASS", "AUTH", "USER", "TOKEN", "SECRET", "ACCESS-KEY"}

func isSecretSetting(name []byte) bool {
	const maxName = 64
	upper := strings.ToUpper(string(name[:min(len(name), maxName)]))
	return slices.ContainsFunc(secretWords, func(word string) bool { return strings.Contains(upper, word) })
}

// wrappers are the commands that carry another command.
var wrappers = []string{"RAFT.FENCE", "RAFT.NODE", "RAFT.ONCE", "RAFT.READ"}

// maxNesting is the depth from which a nested command is redacted as a whole.
const maxNesting = 4

// HideSecrets returns args with passwords redacted, even if the command is malformed.
func HideSecrets(args [][]byte) [][]byte { return hideSecrets(args, 0) }

func hideSecrets(args [][]byte, depth int) [][]byte {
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
	case name == "AUTH", depth == maxNesting:
		hide(1, len(args))
	case slices.Contains(wrappers, name):
		return hideNested(args, wrappedAt(name, args), depth)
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
			return hideNested(args, 3, depth)
		}
	case name == "COMMAND" && len(args) > 2 && strings.HasPrefix(spec.Upper(args[1]), "GETKEYS"): // and GETKEYSANDFLAGS
		return hideNested(args, 2, depth)
	case name == "MIGRATE":
		for i := 6; i < len(args) && spec.Upper(args[i]) != "KEYS"; i++ {
			if word := spec.Upper(args[i]); word == "AUTH" || word == "AUTH2" {
				hide(i+1, i+1+len(word)-3)
			}
		}
	case name == "CONFIG", name == "SENTINEL":
		for i := 2; i < len(args); i++ {
			if isSecretSetting(args[i]) {
				hide(i+1, i+2)
			}
		}
	}
	return shown
}

// hideNested redacts a command embedded in args at index from.
func hideNested(args [][]byte, from, depth int) [][]byte {
	if len(args) <= from {
		return args
	}
	return append(slices.Clone(args[:from]), hideSecrets(args[from:], depth+1)...)
}

// wrappedAt returns the index of the command that a wrapper carries.
func wrappedAt(wrapper string, args [][]byte) int {
	switch {
	case wrapper == "RAFT.ONCE", wrapper == "RAFT.READ" && len(args) > 1 && spec.Upper(args[1]) == "BOUNDED":
		return 3
	case wrapper == "RAFT.READ":
		return 2
	}
	return 1
}
