// Package describe formats the commands in a log entry for operators. The output is safe for
// terminals and logs: user data is quoted, and values and secrets appear only on request. The
// package neither reads the log nor applies entries.
package describe

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
)

// Detail selects which arguments of a command are shown.
type Detail int

const (
	// Keys shows only keys, plus the SHA or function name of a script call.
	Keys Detail = iota
	// Values shows all arguments except those that may hold credentials.
	Values
	// Secrets shows all arguments, including password hashes and the hashes of join tokens.
	Secrets
)

const (
	maxKeys     = 16  // keys shown per command at detail level Keys
	maxKeyBytes = 128 // bytes shown per key at detail level Keys
	maxGroups   = 8   // distinct command names in a summary
)

// publicSystemCommands take no credentials. All other system commands are treated as secret, so new
// commands are redacted by default.
var publicSystemCommands = []string{
	"AUDIT", "CLUSTER-INIT", "CLUSTER-VERSION", "MEMBER-DEL", "MEMBER-LEFT", "MEMBER-SET", "SETTINGS-SET", system.CmdEvict,
}

// catalog returns a state machine that is used only to look up command declarations. It belongs to
// no cluster, so it knows the commands of every cluster version.
var catalog = sync.OnceValue(fsm.New)

// Command formats command i of p as one line: its name, the arguments that detail permits, and the
// count and size of the omitted arguments.
func Command(p *entry.Proposal, i int, detail Detail) string {
	args := p.Commands[i].Args
	name, decl := lookup(p, args)
	if len(args) == 0 {
		return name
	}
	if p.System && name == shard.CommandName {
		return shardStep(args)
	}
	if detail == Secrets || detail == Values && (!p.System || slices.Contains(publicSystemCommands, name)) {
		return allArguments(args)
	}
	words, omitted, size := []string{name}, 0, 0
	shown, first := shownPositions(decl, args)
	for pos := first; pos < len(args); pos++ {
		if slices.Contains(shown, pos) {
			words = append(words, quoteKey(args[pos]))
		} else {
			omitted, size = omitted+1, size+len(args[pos])
		}
	}
	if omitted > 0 {
		words = append(words, fmt.Sprintf("(+%s, %s)", Count(omitted, "argument"), Count(size, "byte")))
	}
	return strings.Join(words, " ")
}

// Summary returns a short description of a batch: each distinct command name, with its first key
// and number of occurrences. For each name, clients holds the ID of the connection that sent the
// first such command, if that connection is to this node.
//
// Summary reads only fields that Machine.Apply does not modify, so it may run concurrently with
// Apply.
func Summary(b *entry.Batch) (text string, clients []int64) {
	type group struct {
		name, key string
		count     int
	}
	var groups []group
	others := 0
	for i := range b.Proposals {
		p := &b.Proposals[i]
		client := p.Client
		if p.Whole != nil {
			p = p.Whole
		}
		for j := range p.Commands {
			args := p.Commands[j].Args
			name, decl := lookup(p, args)
			switch at := slices.IndexFunc(groups, func(g group) bool { return g.name == name }); {
			case at >= 0:
				groups[at].count++
			case len(groups) == maxGroups:
				others++
			default:
				groups = append(groups, group{name, firstKey(decl, args), 1})
				if client != 0 && !slices.Contains(clients, client) {
					clients = append(clients, client)
				}
			}
		}
	}
	var parts []string
	for _, g := range groups {
		part := g.name + g.key
		if g.count > 1 {
			part += fmt.Sprintf(" and %d more", g.count-1)
		}
		parts = append(parts, part)
	}
	if others > 0 {
		parts = append(parts, Count(others, "other command"))
	}
	if len(parts) == 0 {
		return "no commands", nil
	}
	return strings.Join(parts, ", "), clients
}

// Key returns key as a quoted string. If detail is Keys, a long key is truncated.
func Key(key []byte, detail Detail) string {
	if detail == Keys {
		return quoteKey(key)
	}
	return strconv.QuoteToASCII(string(key))
}

// Count formats n and noun, adding "s" for the plural.
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}

// lookup returns the printable name of a command, and its declaration if it is a valid data command.
func lookup(p *entry.Proposal, args [][]byte) (name string, decl *spec.Command) {
	if len(args) == 0 {
		return "(empty)", nil
	}
	if _, is := chunk.Of(p); is {
		return "(chunk of a large command)", nil
	}
	if !p.System {
		if decl, err := catalog().Lookup(args); err == nil {
			return declaredName(decl), decl
		}
	}
	return printableName(args[0]), nil
}

// declaredName returns a command's full name, including the parent of a subcommand and any prefix
// commands that wrap it.
func declaredName(decl *spec.Command) string {
	if decl.Inner != nil {
		return decl.Prefix.Name + " " + declaredName(decl.Inner)
	}
	return strings.ToUpper(strings.ReplaceAll(decl.FullName(), "|", " "))
}

// shownPositions returns the argument positions shown at detail level Keys, and the position of the
// first argument after the command name.
func shownPositions(decl *spec.Command, args [][]byte) (shown []int, first int) {
	if decl == nil {
		return nil, 1
	}
	bare, skip := decl.Bare()
	switch bare.Name {
	case "EVALSHA", "EVALSHA_RO", "FCALL", "FCALL_RO":
		shown = append(shown, skip+1)
	}
	keys, _ := spec.Keys(nil, decl, args) // a call with an invalid key count has no keys
	for _, k := range keys[:min(len(keys), maxKeys)] {
		shown = append(shown, k.Pos)
	}
	if first = skip + 1; bare.Container != "" {
		first++
	}
	return shown, first
}

// firstKey returns a space and the command's first key, or "" if it has none.
func firstKey(decl *spec.Command, args [][]byte) string {
	if decl != nil {
		if key, ok := spec.FirstKey(decl, args); ok {
			return " " + quoteKey(key)
		}
	}
	return ""
}

func allArguments(args [][]byte) string {
	line := []byte(printableName(args[0]))
	for _, arg := range args[1:] {
		line = strconv.AppendQuoteToASCII(append(line, ' '), string(arg))
	}
	return string(line)
}

// printableName returns a command name in upper case, or quoted if it is empty, too long or
// contains unusual characters.
func printableName(name []byte) string {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"
	if len(name) == 0 || len(name) > maxKeyBytes || strings.Trim(string(name), letters) != "" {
		return quoteKey(name)
	}
	return strings.ToUpper(string(name))
}

func quoteKey(key []byte) string {
	if len(key) > maxKeyBytes {
		return strconv.QuoteToASCII(string(key[:maxKeyBytes])) + "..."
	}
	return strconv.QuoteToASCII(string(key))
}
