package users

import (
	"errors"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// The home group logs the users of its configuration, so that the other groups get them. It marks those records, so
// that they differ from those of a command. The mark is a first rule without effect.
const (
	storedPrefix = "as-given\n"
	markedPrefix = storedPrefix + "off\n"
)

func mark(rules string) string { return markedPrefix + strings.TrimPrefix(rules, storedPrefix) }

func isMarked(rules string) bool {
	return strings.HasPrefix(rules, markedPrefix+"on\n") || strings.HasPrefix(rules, markedPrefix+"off\n")
}

// Unmarked returns a record's rules without the mark of an adopted user.
func Unmarked(rules string) string {
	if isMarked(rules) {
		return storedPrefix + rules[len(markedPrefix):]
	}
	return rules
}

// SetMarking decides from the cluster version whether adopted users are marked. The version is 0 before the cluster exists.
func (u *Users) SetMarking(version uint64) {
	u.unmarked.Store(version != 0 && version < feature.SharedAccess)
}

// adoption returns the record that the home group logs for a configured user.
func (u *Users) adoption(record system.User) system.User {
	if record.Rules = u.loggable(record.Rules); !u.unmarked.Load() {
		record.Rules = mark(record.Rules)
	}
	return record
}

// Adoptable returns the records that the home group must log before another group copies its users.
func (t *Table) Adoptable() ([]system.User, error) {
	list := t.Unlogged()
	if a := t.Committed(Default); a.locked {
		return nil, errors.New("the home group's leader was started without the password that other members require")
	} else if a.inherited {
		list = slices.DeleteFunc(list, func(u system.User) bool { return u.Name == Default })
		list = slices.Insert(list, 0, a.record)
	}
	for i := range list {
		list[i] = t.owner.adoption(list[i])
	}
	return list, nil
}

// Adopted returns the names of the users that this node's group has adopted, and that nothing has changed since.
func (t *Table) Adopted() (names []string) {
	for _, record := range t.raw.List() {
		if t.group == "" && isMarked(record.Rules) {
			names = append(names, record.Name)
		}
	}
	return names
}
