package system

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
)

// A Stamp identifies one version of one user. A request carries the stamps of the users that it depends on, so
// that the leader can reject it if they have changed. Stamps are sent as JSON, and are never logged.
type Stamp struct {
	Name   []byte
	Digest []byte
	Logged bool // false for a user that does not exist, or exists only in a node's configuration
	// Anonymous marks a default user that is not logged, and needs no password on the sending node.
	Anonymous bool `json:",omitempty"`
}

// Stamp returns the stamp of u.
func (u User) Stamp(logged bool) Stamp {
	sum := sha256.Sum256(append(binary.AppendUvarint(nil, u.Born), u.Rules...))
	return Stamp{Name: []byte(u.Name), Digest: sum[:], Logged: logged}
}

// Matches reports whether the stamped user is unchanged.
func (u *Users) Matches(s Stamp) bool {
	user, logged := u.Get(string(s.Name))
	if !logged {
		return !s.Logged
	}
	return bytes.Equal(user.Stamp(true).Digest, s.Digest)
}
