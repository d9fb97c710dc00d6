package system

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/raftkv/raftkv/fsm/entry"
)

// User is an ACL user as stored in the log. This package treats the rules as opaque text.
type User struct {
	Name string
	// Rules holds the ACL SETUSER rules, one per line. Passwords appear only as SHA-256 hashes.
	Rules string
	// Born is the revision that created the user. It distinguishes a recreated user from the
	// deleted one.
	Born uint64
}

// Login holds a client's credentials.
type Login struct{ User, Password string }

// These limits bound memory use and snapshot size.
const (
	maxUsers     = 1 << 16
	maxUserName  = 1 << 10
	maxUserRules = 1 << 18
)

// ErrUsersChanged rejects a change based on a stale revision; reload the users and retry. Its text
// is sent as the command's reply.
var ErrUsersChanged = errors.New("the users were changed meanwhile")

// Users returns the users, or nil if no user was ever changed.
func (s *State) Users() *Users {
	if s == nil {
		return nil
	}
	return s.users
}

// WithUsers validates the users of a snapshot and returns a copy of s with them.
func (s *State) WithUsers(u *Users) (*State, error) {
	if u == nil || s == nil {
		return s, nil
	}
	list := u.List()
	for i := range list {
		if err := checkUser(list[i].Name, list[i].Rules); err != nil {
			return nil, err
		}
		if list[i].Rules == "" || list[i].Born > u.Revision || i > 0 && list[i].Name == list[i-1].Name {
			return nil, fmt.Errorf("user %q has no rules, is listed twice, or has a future revision", list[i].Name)
		}
	}
	if len(list) > maxUsers {
		return nil, fmt.Errorf("too many users: %d (limit %d)", len(list), maxUsers)
	}
	next := *s
	next.users = u
	return &next, nil
}

// WithChangedUsers is like WithUsers for the result of Users.With, and validates only the changes.
func (s *State) WithChangedUsers(revision uint64, changes []User) (*State, error) {
	for _, u := range changes {
		if err := checkUser(u.Name, u.Rules); err != nil {
			return nil, err
		}
		if u.Born > revision {
			return nil, fmt.Errorf("user %q has a future revision", u.Name)
		}
	}
	next := s.Users().With(revision, changes...)
	if revision < s.Users().Rev() || next.Len() > maxUsers {
		return s.WithUsers(next)
	}
	state := s.clone()
	state.users = next
	return state, nil
}

const cmdUsersSet = "USERS-SET"

// UserChange sets a user's rules. Empty Rules delete the user.
type UserChange struct{ Name, Rules string }

// UsersSet returns a command that changes users atomically. It fails with ErrUsersChanged unless
// revision is current.
func UsersSet(revision uint64, changes ...UserChange) entry.Command {
	words := []string{cmdUsersSet, strconv.FormatUint(revision, 10)}
	for _, c := range changes {
		words = append(words, c.Name, c.Rules)
	}
	return command(words...)
}

// IsUsersSet reports whether args is a UsersSet command.
func IsUsersSet(args [][]byte) bool {
	return len(args) >= 4 && len(args)%2 == 0 && string(args[0]) == cmdUsersSet
}

// setUsers applies a UsersSet. words are its arguments after the name.
func (s *State) setUsers(words []string) (*State, error) {
	have := s.Users()
	if words[0] != strconv.FormatUint(have.Rev(), 10) {
		return s, ErrUsersChanged
	}
	next := have.With(have.Rev() + 1)
	for i := 1; i < len(words); i += 2 {
		if err := next.change(words[i], words[i+1]); err != nil {
			return s, err
		}
	}
	state := s.clone()
	state.users = next
	return state, nil
}

// change sets a user's rules in place. u must not be shared yet.
func (u *Users) change(name, rules string) error {
	if err := checkUser(name, rules); err != nil {
		return err
	}
	old, known := u.Get(name)
	switch {
	case rules == "" && name == "default":
		return errors.New("the default user cannot be deleted")
	case rules == "" || known:
		u.put(User{Name: name, Rules: rules, Born: old.Born})
	case u.Len() >= maxUsers:
		return fmt.Errorf("there can be %d users at most", maxUsers)
	default:
		u.put(User{Name: name, Rules: rules, Born: u.Revision})
	}
	return nil
}

func checkUser(name, rules string) error {
	if len(name) > maxUserName {
		return fmt.Errorf("a user's name has at most %d bytes, not %d", maxUserName, len(name))
	}
	if len(rules) > maxUserRules {
		return fmt.Errorf("a user's rules have at most %d bytes, not %d", maxUserRules, len(rules))
	}
	return nil
}

// Tag returns a nonzero hash of a user's name that is the same on all nodes.
func Tag(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return max(1, binary.LittleEndian.Uint64(sum[:]))
}
