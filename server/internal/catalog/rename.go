package catalog

import (
	"errors"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Redis's errors for rename-command.
var (
	errNoSuchCommand = errors.New("No such command in rename-command")  //lint:ignore ST1005 Redis's text
	errNameTaken     = errors.New("Target command name already exists") //lint:ignore ST1005 Redis's text
)

// Renames holds the effect of Redis's rename-command directive. It translates the names that
// clients send into declared names, so the log and all other nodes see only declared names.
type Renames struct {
	catalog *Commands
	// declared maps an upper-case name to the command it now stands for, or to nil if the name is
	// no longer a command.
	declared map[string][]byte
	maxLen   int // length of the longest key of declared
}

// NewRenames returns a Renames that changes no name.
func NewRenames(c *Commands) *Renames {
	return &Renames{catalog: c, declared: make(map[string][]byte)}
}

// Add renames a command, or disables it if to is empty. It must not be called after Resolve.
func (r *Renames) Add(from, to string) error {
	from, to = upperASCII(from), upperASCII(to)
	command := r.command(from)
	if command == nil {
		return errNoSuchCommand
	}
	r.declared[from] = nil
	if to != "" && r.command(to) != nil {
		return errNameTaken
	}
	if to != "" {
		r.declared[to] = command
	}
	r.maxLen = max(r.maxLen, len(from), len(to))
	return nil
}

// command returns the declared name of the command that is currently called name, or nil. Redis
// commands that RaftKV lacks count as well, because hardening guides disable them.
func (r *Renames) command(name string) []byte {
	if command, changed := r.declared[name]; changed {
		return command
	}
	if _, ok := r.catalog.byName.Get([]byte(name)); ok || !strings.Contains(name, "|") && slices.Contains(spec.Redis72(), strings.ToLower(name)) {
		return []byte(name)
	}
	return nil
}

// Hidden returns the lower-case names of the commands that no longer answer to their declared
// names.
func (r *Renames) Hidden() (names []string) {
	for i := range r.catalog.All {
		name := r.catalog.All[i].Name
		if r.Hides(name) {
			names = append(names, strings.ToLower(name))
		}
	}
	return names
}

// Hides reports whether a command no longer answers to its declared name, which is in upper case. r may be nil.
func (r *Renames) Hides(name string) bool {
	if r == nil {
		return false
	}
	command, changed := r.declared[name]
	return changed && string(command) != name
}

// Resolve returns args with the declared names of the command and of any command that it wraps, or
// Redis's error for an unknown command. It does not modify args.
func (r *Renames) Resolve(args [][]byte) ([][]byte, error) {
	for at, depth := 0, 0; at < len(args) && depth <= maxPrefixes; depth++ {
		if command, changed := r.find(args[at]); changed && command == nil {
			return nil, resp.UnknownCommand(args[at:])
		} else if changed {
			args = slices.Clone(args)
			args[at] = command
		}
		words := r.prefixWords(args[at])
		if words == 0 {
			break
		}
		at += words
	}
	return args, nil
}

// prefixWords returns the number of words that precede the command that name wraps, or 0 if name wraps none.
func (r *Renames) prefixWords(name []byte) int {
	if decl, ok := r.catalog.byName.Get(name); ok {
		return decl.Words
	}
	if string(name) == resp.Idempotent { // only the HTTP API may send it, so the catalog lacks it
		return 2
	}
	return 0
}

// find looks up a name in any letter case. It allocates only for names above 64 bytes.
func (r *Renames) find(name []byte) (command []byte, changed bool) {
	if len(name) > r.maxLen {
		return nil, false
	}
	var buf [64]byte
	command, changed = r.declared[string(appendUpper(buf[:0], name))]
	return command, changed
}

func upperASCII(name string) string { return string(appendUpper(nil, []byte(name))) }

func appendUpper(dst, name []byte) []byte {
	for _, c := range name {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}
