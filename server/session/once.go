package session

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// namesUser says whether the log must know who has sent a command: sessions and idempotency keys
// belong to a user.
func namesUser(decl *spec.Command) bool { return decl.Prefix != nil || decl.Group == spec.RaftGroup }

// vouch returns what a follower tells the leader of a command's caller: the rights, and before them
// the user if the command names one.
func vouch(c *api.Script) []byte {
	if c.User == nil {
		return c.Rights
	}
	return append(append(binary.AppendUvarint(nil, uint64(len(c.User))), c.User...), c.Rights...)
}

// vouched is the reverse, for a command that names its user.
func vouched(told []byte) (user, rights []byte) {
	n, used := binary.Uvarint(told)
	if used <= 0 || n > uint64(len(told)-used) {
		return nil, told
	}
	return told[used : used+int(n)], told[used+int(n):]
}

// onlyForHTTP says whether a Redis client has sent HTTP's prefix.
func (s *Session) onlyForHTTP(decl *spec.Command) bool {
	return decl.Prefix != nil && decl.Prefix.Name == resp.Idempotent && s.conn != nil
}

// repeats says whether a command was done already and only gets its reply again. If it was refused
// for lack of memory, its client would think that it was not done. told is what another node that has
// forwarded it says of its client.
func (s *Session) repeats(db int, args [][]byte, told []byte) bool {
	user := s.access.account.Name
	if s.remote {
		name, _ := vouched(told)
		user = string(name)
	}
	return s.Machine.Repeats(user, db, args)
}

// repeatsAll says the same of all commands of a transaction that may take memory.
func (s *Session) repeatsAll(t *transaction) bool {
	return !slices.ContainsFunc(t.queue, func(q queued) bool {
		return q.cmd == nil && q.decl.Flags&spec.DenyOOM != 0 && !s.repeats(q.db, q.args, q.rights)
	})
}

// counted returns the command that a call counts as: the one behind its prefixes.
func counted(decl *spec.Command) *spec.Command {
	bare, _ := decl.Bare()
	return bare
}
