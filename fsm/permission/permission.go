// Package permission decides whether a user may run a command line. Rights are the ready form of
// the rules of ACL SETUSER (server/acl): commands, and patterns of keys and channels. A log entry
// carries them for scripts, whose commands every node checks while it applies the entry. The
// package knows no rules and no passwords.
package permission

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Rights are what one user may do. They never change. The zero value may do nothing, and nil
// may do everything.
type Rights struct {
	User      string
	Selectors []Selector // one of them must allow all of a command line
}

// Selector is a set of commands, and the keys and channels that they may use.
type Selector struct {
	Commands    Commands
	AllKeys     bool
	AllChannels bool
	Keys        []KeyPattern // not used with AllKeys
	Channels    []string     // patterns; not used with AllChannels
}

// Access says what a user may do with a key.
type Access uint8

// The two kinds of Access.
const (
	Reading Access = 1 << iota
	Writing
)

// KeyPattern is a glob pattern of keys.
type KeyPattern struct {
	Text string
	May  Access
}

// Commands are a set of commands, which stand here by their ID.
type Commands struct {
	Except    bool       // the set is all commands but those of List
	List      []uint32   // ordered
	FirstArgs []FirstArg // commands outside of the set that may run with certain first arguments
}

// FirstArg allows a command with one first argument, in any case.
type FirstArg struct {
	Command uint32
	Arg     string
}

func (c *Commands) allow(decl *spec.Command, args [][]byte) bool {
	if _, listed := slices.BinarySearch(c.List, decl.ID); listed != c.Except {
		return true
	}
	for i := range c.FirstArgs {
		if f := &c.FirstArgs[i]; f.Command == decl.ID && len(args) > 1 && strings.EqualFold(f.Arg, string(args[1])) {
			return true
		}
	}
	return false
}

// Reason says why something was refused. The order is the same as in Redis.
type Reason uint8

// The reasons.
const (
	Allowed       Reason = iota // it was not refused
	DeniedCommand               // the command itself
	DeniedKey                   // a key of the command
	DeniedChannel               // a channel of the command
	DeniedAuth                  // a wrong password; only for ACL LOG
	DeniedPattern               // SORT's BY or GET, which need the right to read all keys
)

// String returns the reason as ACL LOG shows it.
func (r Reason) String() string {
	return [...]string{"", "command", "key", "channel", "auth", "pattern"}[r]
}

// Denial says why a command line is refused. The zero value means that it is allowed.
type Denial struct {
	Reason Reason
	Arg    int // the index of the key, channel or option that the user may not use, or behind such a prefix
}

// command returns the name of the command that is denied: the call's, or that of a prefix.
func (d Denial) command(decl *spec.Command) string {
	for skip := 0; decl.Inner != nil; decl = decl.Inner {
		if skip += decl.Prefix.Words; skip == d.Arg {
			return decl.Prefix.FullName()
		}
	}
	return decl.FullName()
}

// Object returns what a denial was about, for ACL LOG.
func (d Denial) Object(decl *spec.Command, args [][]byte) string {
	if d.Reason == DeniedCommand {
		return d.command(decl)
	}
	return string(args[d.Arg])
}

// Text returns Redis's words for a denial, without an error code.
func (r *Rights) Text(d Denial, decl *spec.Command) string {
	switch d.Reason {
	case DeniedKey:
		return "No permissions to access a key"
	case DeniedChannel:
		return "No permissions to access a channel"
	}
	return "User " + r.User + " has no permissions to run the '" + d.command(decl) + "' command"
}

// InScript returns the error that a script gets for a denial. Source: redis/src/script.c (7.2).
func (r *Rights) InScript(d Denial, decl *spec.Command, args [][]byte) resp.Error {
	if d.Reason == DeniedPattern { // the command itself says so
		return resp.SortDenied(strings.ToUpper(string(args[d.Arg])))
	}
	return resp.Error("ERR ACL failure in script: " + r.Text(d, decl))
}
