package generic

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Names of commands that fsm.Machine executes itself.
const (
	NameFence   = "RAFT.FENCE"
	NameOnce    = "RAFT.ONCE"
	NameSession = "RAFT.SESSION"
)

// dedupCommands returns the commands for safe retries and fencing tokens.
func dedupCommands() []command.Command {
	return command.WithMinVersion(feature.Dedup, []command.Command{declFence, declOnce, declSession})
}

// innerKeys is the key spec of a command that wraps another command. It marks the keys as unknown,
// so that cluster clients look them up with COMMAND GETKEYS.
var innerKeys = []spec.KeySpec{{Flags: spec.RW | spec.Access | spec.Update, Unknown: true, Notes: "The keys are those of the command that follows"}}

var declFence = command.Command{
	Command: spec.Command{
		Name: NameFence, Syntax: "command [arg [arg ...]]", Words: 1,
		Group: spec.RaftGroup, Keys: innerKeys, Flags: spec.NoScript | spec.NoMandatoryKeys,
		Since: "7.2.0", Cost: "That of the command.",
		Summary: "Runs a command, and returns its reply with a strictly increasing fencing token.",
	},
	InMachine: true,
}

var declOnce = command.Command{
	Command: spec.Command{
		Name: NameOnce, Syntax: "session seq command [arg [arg ...]]", Words: 3,
		Group: spec.RaftGroup, Keys: innerKeys, Flags: spec.NoScript | spec.NoMandatoryKeys,
		Since: "7.2.0", Cost: "That of the command.",
		Summary: "Runs a command at most once per session and sequence number. A retry returns the original reply.",
	},
	InMachine: true,
}

var declSession = command.Command{
	Command: spec.Command{
		Name: NameSession, Syntax: "[EX seconds | PX milliseconds | CLOSE session]", Reach: spec.HomeGroup,
		Group: spec.RaftGroup, Flags: spec.NoScript | spec.NoMulti,
		Since: "7.2.0", Cost: "O(1)",
		Summary: "Opens a session for RAFT.ONCE and returns its id, or closes one.",
	},
	InMachine: true,
}

// Idempotent returns the internal command that wraps an HTTP request with an Idempotency-Key
// header. All does not include it: RESP clients cannot send it, and it needs no permission. Its
// reply is an array of two elements: 1 if the request is a duplicate or 0 if not, and the wrapped
// command's reply.
func Idempotent() command.Command {
	c := command.Command{
		Command: spec.Command{Name: resp.Idempotent, Syntax: "name command [arg [arg ...]]", Words: 2, Group: spec.RaftGroup, Flags: spec.NoScript | spec.NoAuth},
		From:    feature.Dedup, InMachine: true,
	}
	c.Complete()
	return c
}

// Session idle timeouts, in milliseconds.
const (
	defaultLifetime = 60 * 60 * 1000
	maxLifetime     = 7 * 24 * defaultLifetime
)

// SessionCall is a parsed RAFT.SESSION call.
type SessionCall struct {
	Lifetime int64  // idle timeout of the new session, in milliseconds
	Close    []byte // session to close; used if Lifetime is 0
}

// ParseSession parses the arguments of RAFT.SESSION.
func ParseSession(args command.Args) (SessionCall, error) {
	unit := int64(1)
	switch {
	case len(args) == 1:
		return SessionCall{Lifetime: defaultLifetime}, nil
	case len(args) != 3:
		return SessionCall{}, resp.ErrSyntax
	case command.Is(args[1], "CLOSE"):
		return SessionCall{Close: args[2]}, nil
	case command.Is(args[1], "EX"):
		unit = 1000
	case !command.Is(args[1], "PX"):
		return SessionCall{}, resp.ErrSyntax
	}
	n, err := command.ParseInt(args[2])
	if err == nil && (n <= 0 || n > maxLifetime/unit) {
		err = resp.Error("ERR invalid expire time in 'raft.session' command: a session lasts from 1 ms to 7 days")
	}
	return SessionCall{Lifetime: n * unit}, err
}

// sessionDigits is the length of a formatted session ID.
const sessionDigits = 16

// SessionName formats a session ID for clients. It is a string because some languages lack 64-bit
// integers.
func SessionName(id uint64) string {
	text := strconv.FormatUint(id, 16)
	return "0000000000000000"[len(text):] + text
}

// SessionID is the inverse of SessionName. ok is false if name is malformed.
func SessionID(name []byte) (id uint64, ok bool) {
	id, err := strconv.ParseUint(string(name), 16, 64)
	return id, err == nil && len(name) == sessionDigits
}

// Sequence parses a sequence number.
func Sequence(arg []byte) (uint64, error) {
	n, err := command.ParseInt(arg)
	if err == nil && n < 1 {
		err = resp.Error("ERR value is out of range, must be positive")
	}
	return uint64(n), err
}

// Prefixable returns an error if c cannot be wrapped by the command named prefix, such as
// RAFT.ONCE. Every node executes the wrapped command and may cache its reply, so the reply must be
// identical on all nodes.
func Prefixable(c *command.Command, prefix string, args command.Args, version uint64) error {
	switch {
	case c.Words > 0 && prefix == NameOnce && c.Name == NameFence:
	case c.Flags&spec.Admin != 0, c.InMachine, c.Plain != nil, c.Script != nil && !c.HasKeys():
		return NotPrefixable(prefix, c.FullName())
	case c.WouldBlock(args, version):
		return resp.Error("ERR " + prefix + " cannot run a command that waits: use its form that does not")
	}
	return nil
}

// NotPrefixable returns the error for an attempt to wrap the named command in prefix, such as
// RAFT.ONCE.
func NotPrefixable(prefix, name string) resp.Error {
	if name == "multi" || name == "exec" {
		return resp.Error("ERR " + prefix + " cannot run '" + name + "': put it before each command of the transaction")
	}
	return resp.Error("ERR " + prefix + " cannot run '" + name + "': it is for commands about keys, and for scripts")
}
