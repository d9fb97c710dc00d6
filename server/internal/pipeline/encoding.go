package pipeline

import (
	"encoding/binary"
	"fmt"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/wire"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/users"
)

// This file defines the node-to-node encoding of forwarded commands.

const (
	// forwardedExec is the first argument of a forwarded transaction. Each further argument encodes
	// one command: a uvarint for the database, a byte for the reply's RESP version (0 means the
	// caller's), and the command as a RESP array.
	forwardedExec = "EXEC"
	// forwardedAs marks a command that needs its caller's name or permissions. The encoding is
	// forwardedAs, the credentials, and then the command.
	forwardedAs = "AS"
	// forwardedFrom precedes a command or transaction, with its client's address and name.
	forwardedFrom = "FROM"
	// forwardedBy follows forwardedFrom, from feature.Origins on, if a command needs an origin. Its argument holds the
	// length-prefixed user of each data command.
	forwardedBy = "BY"
)

func encodeOrigin(addr, name string, forwarded [][]byte) [][]byte {
	return append([][]byte{[]byte(forwardedFrom), []byte(addr), []byte(name)}, forwarded...)
}

// DecodeOrigin splits the client's address and name off forwarded arguments. Both are empty if the
// follower did not send them.
func DecodeOrigin(forwarded [][]byte) (addr, name string, rest [][]byte) {
	if len(forwarded) > 3 && string(forwarded[0]) == forwardedFrom {
		return string(forwarded[1]), string(forwarded[2]), forwarded[3:]
	}
	return "", "", forwarded
}

func encodeUsers(names []string, forwarded [][]byte) [][]byte {
	var list []byte
	for _, name := range names {
		list = append(binary.AppendUvarint(list, uint64(len(name))), name...)
	}
	return append([][]byte{[]byte(forwardedBy), list}, forwarded...)
}

// DecodeUsers splits the users of the data commands off forwarded arguments, if the follower sent them.
func DecodeUsers(forwarded [][]byte) (names []string, rest [][]byte) {
	if len(forwarded) < 3 || string(forwarded[0]) != forwardedBy {
		return nil, forwarded
	}
	for r := wire.NewCursor(forwarded[1]); r.Len() > 0 && r.Err() == nil; {
		names = append(names, string(r.Bytes()))
	}
	return names, forwarded[2:]
}

func encodeCommand(args [][]byte, caller *api.Script) [][]byte {
	if caller == nil || len(caller.Permissions) == 0 && caller.User == nil {
		return args
	}
	return append([][]byte{[]byte(forwardedAs), encodeCredentials(caller)}, args...)
}

// DecodeCommand splits a forwarded command into its arguments and its caller's credentials.
func DecodeCommand(forwarded [][]byte) (args [][]byte, credentials []byte) {
	if len(forwarded) > 2 && string(forwarded[0]) == forwardedAs {
		return forwarded[2:], forwarded[1]
	}
	return forwarded, nil
}

// encodeCredentials returns the caller's permissions, preceded by the length-prefixed user name if
// the command needs it.
func encodeCredentials(c *api.Script) []byte {
	if c.User == nil {
		return c.Permissions
	}
	return append(append(binary.AppendUvarint(nil, uint64(len(c.User))), c.User...), c.Permissions...)
}

// decodeCredentials decodes the credentials of a command that needs the user name.
func decodeCredentials(b []byte) (user, permissions []byte) {
	n, used := binary.Uvarint(b)
	if used <= 0 || n > uint64(len(b)-used) {
		return nil, b
	}
	return b[used : used+int(n)], b[used+int(n):]
}

// encodeTransaction encodes the data commands of t for forwarding. commands holds the same commands
// in their proposed form, and supplies the credentials.
func encodeTransaction(t *Transaction, commands []api.Command) [][]byte {
	forwarded := [][]byte{[]byte(forwardedExec)}
	for k, q := range t.dataCommands {
		args := encodeCommand(q.Args, commands[k].Caller)
		b := fmt.Appendf(append(binary.AppendUvarint(nil, uint64(q.DB)), byte(q.proto)), "*%d\r\n", len(args))
		for _, a := range args {
			b = append(append(fmt.Appendf(b, "$%d\r\n", len(a)), a...), "\r\n"...)
		}
		forwarded = append(forwarded, b)
	}
	return forwarded
}

// IsTransaction reports whether forwarded arguments encode a transaction.
func IsTransaction(forwarded [][]byte) bool {
	return len(forwarded) > 1 && string(forwarded[0]) == forwardedExec
}

// DecodeTransaction decodes a forwarded transaction that starts in database db.
func DecodeTransaction(m *fsm.Machine, db int, forwarded [][]byte) (*Transaction, error) {
	malformed := &api.RefusedError{Reason: "a forwarded transaction that is broken"}
	t := NewTransaction(db)
	for _, f := range forwarded[1:] {
		db, n := binary.Uvarint(f)
		if n <= 0 || n == len(f) || db >= fsm.MaxDatabases || f[n] > 3 {
			return nil, malformed
		}
		args, ok := request.Split(f[n+1:])
		if !ok {
			return nil, malformed
		}
		args, credentials := DecodeCommand(args)
		decl, err := m.Lookup(args)
		if err != nil {
			return nil, &api.RefusedError{Reason: "a forwarded transaction: " + errorText(err)}
		}
		t.NextDB, t.NextProto = int(db), int(f[n])
		t.Append(Queued{Args: args, Decl: decl, credentials: credentials})
	}
	return t, nil
}

// CallerPrefix returns the arguments that precede a user's forwarded command, which must not run a script.
func CallerPrefix(decl *spec.Command, a *users.Account) [][]byte {
	var caller api.Script
	if needsUserName(decl) {
		caller.User = []byte(a.Name)
	}
	if decl.ChecksPrefixes {
		caller.Permissions = a.Permissions().Encode()
	}
	return encodeCommand(nil, &caller)
}
