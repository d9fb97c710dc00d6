package system

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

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

// Users is an immutable list of the ACL users that were created or changed.
type Users struct {
	Revision uint64 // incremented by each change
	List     []User // ordered by name
}

// These limits bound memory use and snapshot size.
const (
	maxUsers     = 1 << 16
	maxUserName  = 1 << 10
	maxUserRules = 1 << 18
)

// ErrUsersChanged rejects a change based on a stale revision; reload the users and retry. Its text
// is sent as the command's reply.
var ErrUsersChanged = errors.New("the users were changed meanwhile")

// Get returns the user with this name. A nil *Users has none.
func (u *Users) Get(name string) (User, bool) {
	if u == nil {
		return User{}, false
	}
	if i, ok := findUser(u.List, name); ok {
		return u.List[i], true
	}
	return User{}, false
}

// Rev returns the revision, or 0 if u is nil.
func (u *Users) Rev() uint64 {
	if u == nil {
		return 0
	}
	return u.Revision
}

// Equal reports whether u and o have the same users and revision.
func (u *Users) Equal(o *Users) bool {
	if u == nil || o == nil {
		return u.Rev() == o.Rev()
	}
	return u.Revision == o.Revision && slices.Equal(u.List, o.List)
}

// Users returns the users, or nil if no user was ever changed.
func (s *State) Users() *Users {
	if s == nil {
		return nil
	}
	return s.users
}

// WithUsers validates the users of a snapshot, in any order, and returns a copy of s with them.
func (s *State) WithUsers(u *Users) (*State, error) {
	if u == nil || s == nil {
		return s, nil
	}
	list := slices.Clone(u.List)
	slices.SortFunc(list, func(a, b User) int { return strings.Compare(a.Name, b.Name) })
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
	next.users = &Users{Revision: u.Revision, List: list}
	return &next, nil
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
	next := &Users{Revision: have.Rev() + 1}
	if have != nil {
		next.List = slices.Clone(have.List)
	}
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
	i, known := findUser(u.List, name)
	switch {
	case rules == "" && name == "default":
		return errors.New("the default user cannot be deleted")
	case rules == "" && known:
		u.List = slices.Delete(u.List, i, i+1)
	case rules == "":
	case known:
		u.List[i].Rules = rules
	case len(u.List) >= maxUsers:
		return fmt.Errorf("there can be %d users at most", maxUsers)
	default:
		u.List = slices.Insert(u.List, i, User{Name: name, Rules: rules, Born: u.Revision})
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

// findUser returns the index at which name is or would be inserted.
func findUser(users []User, name string) (int, bool) {
	return slices.BinarySearchFunc(users, name, func(u User, name string) int { return strings.Compare(u.Name, name) })
}
