package system

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/entry"
)

// A Stamp identifies one version of one user. A request carries the stamps of the users that it depends on, so
// that the leader can reject it if they have changed. Stamps are sent as JSON, and only the name and address
// are logged.
type Stamp struct {
	Name   []byte
	Digest []byte
	Logged bool // false for a user that does not exist, or exists only in a node's configuration
	// Anonymous marks a default user that is not logged, and needs no password on the sending node.
	Anonymous bool `json:",omitempty"`
	// Address is the client's address, in the stamp of a request's author.
	Address string `json:",omitempty"`
}

// Stamp returns the stamp of u.
func (u User) Stamp(logged bool) Stamp {
	sum := sha256.Sum256(append(binary.AppendUvarint(nil, u.Born), u.Rules...))
	return Stamp{Name: []byte(u.Name), Digest: sum[:], Logged: logged}
}

// Attribute returns c with the stamp's user and address as its origin. It returns c unchanged if s is nil.
func (s *Stamp) Attribute(c entry.Command) entry.Command {
	if s != nil {
		c.Caller = &entry.Caller{Origin: &entry.Origin{User: string(s.Name), Address: s.Address}}
	}
	return c
}

// Matches reports whether the stamped user is unchanged.
func (u *Users) Matches(s Stamp) bool {
	user, logged := u.Get(string(s.Name))
	if !logged {
		return !s.Logged
	}
	return bytes.Equal(user.Stamp(true).Digest, s.Digest)
}
