package users

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// The home group logs the users of its configuration, so that the other groups get them. It marks those records, and
// they follow the configuration until a command replaces them. The mark is a first rule without effect.
const (
	storedPrefix = "as-given\n"
	markedPrefix = storedPrefix + "off\n"
)

// Records adopted below feature.SharedAccess have no mark. Those that still equal the configuration get it in this
// period after the upgrade. The delay lets the upgrade command finish under the stamp of its author.
const (
	markDelay  = 5 * time.Second
	markPeriod = time.Minute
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
	old := version != 0 && version < feature.SharedAccess
	if u.unmarked.Swap(old) && !old && u.CaughtUp() {
		now := time.Now()
		u.upgraded.Store(&now)
	}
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
	if a := t.Default(); a.locked {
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

// Edits returns the changes that make the adopted users equal to this node's configuration.
func (t *Table) Edits() []system.UserChange {
	t.findEdits.Do(func() {
		for record, own := range t.adopted {
			switch {
			case !t.follows(record, own):
			case own == nil:
				t.edits = append(t.edits, system.UserChange{Name: record.Name})
			case t.owner.loggable(own.record.Rules) != Unmarked(record.Rules):
				t.edits = append(t.edits, system.UserChange{Name: record.Name, Rules: mark(t.owner.loggable(own.record.Rules))})
			}
		}
	})
	edits := slices.Clone(t.edits)
	if at := t.owner.upgraded.Load(); at != nil && time.Since(*at) > markDelay && time.Since(*at) < markPeriod {
		for record, own := range t.adopted {
			if own != nil && t.owner.loggable(own.record.Rules) == record.Rules {
				edits = append(edits, system.UserChange{Name: record.Name, Rules: mark(record.Rules)})
			}
		}
	}
	return edits
}

// Omitted returns the adopted users that this node's configuration has dropped, but other nodes may still accept.
func (t *Table) Omitted() (names []string) {
	for _, e := range t.Edits() {
		if e.Rules == "" {
			names = append(names, e.Name)
		}
	}
	return names
}

// Omits reports whether Omitted has a name. It visits all users only if that one is adopted.
func (t *Table) Omits(name string) bool {
	return isMarked(t.Record(name).Rules) && slices.Contains(t.Omitted(), name)
}

// LogRemovals warns of the adopted users that this node's configuration does not define.
func (u *Users) LogRemovals() {
	t := u.Table()
	for record, own := range t.adopted {
		log := u.logger.With("user", record.Name)
		switch {
		case record.Name == Default:
			if own.Open() && !t.Default().Open() && !t.IsCopy() {
				log.Warn(`the cluster keeps the password that this node's configuration lacks; to remove it, run CONFIG SET requirepass ""`)
			}
		case own != nil, t.IsCopy() && !u.hasDefinitions.Load():
		case isMarked(record.Rules) && u.hasDefinitions.Load():
			log.Warn("user is missing from this node's configuration; it is deleted once no voter of the home group defines it")
		default:
			log.Warn("user is missing from this node's configuration, but the cluster keeps it; to delete it, run ACL DELUSER")
		}
	}
}

// adopted yields the records that began as configured users, each with the node's own definition or nil.
func (t *Table) adopted(yield func(record system.User, own *Account) bool) {
	for _, record := range t.raw.List() {
		if record.Born == 0 && record.Rules != Tombstone && t.raw != denyAll && !yield(record, t.owner.Own(record.Name)) {
			return
		}
	}
}

// follows reports whether own, the node's definition of a user or nil, takes precedence over the user's record. A
// forgotten flag must neither open the cluster nor delete all its users.
func (t *Table) follows(record system.User, own *Account) bool {
	switch {
	case !isMarked(record.Rules) || t.group != "":
		return false
	case own == nil:
		return t.owner.hasDefinitions.Load()
	case record.Name != Default:
		return true
	}
	logged, _ := t.owner.Commands.Load(Default, strings.Split(record.Rules, "\n"))
	return (!own.Open() || logged.Open()) && (!own.All() || logged.All() || own.defined)
}
