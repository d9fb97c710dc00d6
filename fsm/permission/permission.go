// Package permission decides whether a user may run a command. Permissions is the compiled form of
// the ACL SETUSER rules (see server/internal/acl). Log entries carry it for scripts, so that every replica
// can check the script's commands. The package knows nothing of rule syntax or passwords.
package permission

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Permissions is the immutable set of things that one user may do. The zero value allows nothing,
// and nil allows everything.
type Permissions struct {
	User      string
	Selectors []Selector // a single selector must allow the whole call
}

// Selector is a set of commands, and the keys and channels that they may use.
type Selector struct {
	Commands    Commands
	AllKeys     bool
	AllChannels bool
	Keys        []KeyPattern // not used with AllKeys
	Channels    []string     // patterns; not used with AllChannels
}

// Access is a set of operations on a key.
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

// Commands is a set of commands, identified by spec.Command.ID.
type Commands struct {
	Except    bool       // if set, List holds the denied commands rather than the allowed ones
	List      []uint32   // sorted
	FirstArgs []FirstArg // exceptions: denied commands that are allowed with a specific first argument
}

// FirstArg allows a command only with a specific first argument, compared case-insensitively.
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

// Reason is the cause of a denial. The order matches Redis's.
type Reason uint8

// Possible results of a permission check.
const (
	Allowed Reason = iota
	DeniedCommand
	DeniedKey
	DeniedChannel
	DeniedAuth    // a wrong password; only for ACL LOG
	DeniedPattern // SORT's BY or GET, which requires read access to all keys
)

// String returns the reason as ACL LOG shows it.
func (r Reason) String() string {
	return [...]string{"", "command", "key", "channel", "auth", "pattern"}[r]
}

// Denial describes why a call is denied. The zero value means that it is allowed.
type Denial struct {
	Reason Reason
	Arg    int // index of the denied key, channel or option; for a denied prefix, the index after it
	// Implied, if set, is the denied command, which the call would have carried out.
	Implied *spec.Command
}

// command returns the name of the denied command or prefix.
func (d Denial) command(decl *spec.Command) string {
	if d.Implied != nil {
		return d.Implied.FullName()
	}
	for skip := 0; decl.Inner != nil; decl = decl.Inner {
		if skip += decl.Prefix.Words; skip == d.Arg {
			return decl.Prefix.FullName()
		}
	}
	return decl.FullName()
}

// Object returns the denied command, key or channel, for ACL LOG.
func (d Denial) Object(decl *spec.Command, args [][]byte) string {
	if d.Reason == DeniedCommand {
		return d.command(decl)
	}
	return string(args[d.Arg])
}

// Text returns Redis's message for a denial, without an error code.
func (r *Permissions) Text(d Denial, decl *spec.Command) string {
	switch d.Reason {
	case DeniedKey:
		return "No permissions to access a key"
	case DeniedChannel:
		return "No permissions to access a channel"
	}
	return "User " + r.User + " has no permissions to run the '" + d.command(decl) + "' command"
}

// InScript returns the error that a script gets for a denial. Source: redis/src/script.c (7.2).
func (r *Permissions) InScript(d Denial, decl *spec.Command, args [][]byte) resp.Error {
	if d.Reason == DeniedPattern { // in Redis, SORT itself returns this error
		return resp.SortDenied(strings.ToUpper(string(args[d.Arg])))
	}
	return resp.Error("ERR ACL failure in script: " + r.Text(d, decl))
}
