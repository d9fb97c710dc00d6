package configedit

import (
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/users"
)

// view is the cluster as a node sees it at one moment. Its methods decide what edits change, and do no I/O.
type view struct {
	node    string
	own     *Configuration
	state   *system.State // for its version, settings and records
	users   *users.Table
	members []system.Member
	sharded bool
}

// plan is the changes that a node's edits make to the cluster.
type plan struct {
	settings []system.Value
	users    []system.UserChange
	kept     []string // items that were removed from the configuration, but stay in force
	lifted   []string // parts of the default user that no longer restrict it
	opens    bool     // the default user no longer needs a password
}

// hasRecords reports whether the cluster records its members' configurations. Until it does, an edit changes only what
// the cluster stores already, so that everything else still follows the configuration after a rollback.
func (v *view) hasRecords() bool { return v.state.Version() >= feature.ConfigEdits }

// isRecorded reports whether the cluster has already seen the node with this value of an item.
func (v *view) isRecorded(item, digest string) bool {
	recorded, ok := v.state.Configs().Of(v.node)
	return ok && recorded.Get(item).Digest == digest
}

// heldElsewhere reports whether another member's configuration may have an item.
func (v *view) heldElsewhere(item string) bool {
	return v.users.Group() != "" || slices.ContainsFunc(v.members, func(m system.Member) bool {
		recorded, _ := v.state.Configs().Of(m.ID)
		return m.ID != v.node && (recorded.Get(item).Digest != "" || !v.hasRecords())
	})
}

// inForce returns the digest of the value that the cluster stores for an item. stored is false if it stores none.
func (v *view) inForce(item string) (_ string, stored bool) {
	if name, isUser := userOf(item); isUser {
		if !v.users.Logged(name) {
			return "", false
		}
		d := userDigest(item, v.user(name))
		// A user that was stored before the upgrade lacks the newer rules, which have no effect.
		if own := v.own.Users[name]; own != nil && d == userDigest(item, own.At(feature.RuleNames812-1)) {
			d = userDigest(item, own)
		}
		return d, true
	}
	value, stored := v.state.Value(strings.TrimPrefix(item, settingPrefix))
	return digest(value.Word()), stored
}

func (v *view) user(name string) *acl.User {
	if a := v.users.Committed(name); a != nil {
		return a.User
	}
	return nil
}

// cameFromEdit reports whether an edit, rather than a command, has given an item its value.
func (v *view) cameFromEdit(item string) bool {
	d, stored := v.inForce(item)
	return stored && d != "" && describes(v.state.Configs().LastEdit(item).Digest, d)
}

// closedByEdit reports whether configurations alone have restricted a part of the default user since it was last open.
func (v *view) closedByEdit(item string) bool {
	d, stored := v.inForce(item)
	return stored && d != "" && describes(v.state.Configs().LastEdit(closedPrefix+item).Digest, d)
}

// closedMarker returns the change that tells closedByEdit about an edit that gives a part of the default user the digest
// d. It must be called before the edit is committed. An edit that replaces a command's restriction has not closed
// anything, so its marker matches no value.
func (v *view) closedMarker(item, d string) system.ConfigChange {
	if current, _ := v.inForce(item); d == "" || current != "" && !v.closedByEdit(item) {
		d = "none"
	}
	return system.ConfigChange{Item: closedPrefix + item, Digest: d, Edited: true}
}

// assumedEdits returns the items that count as edited if the node does not know its earlier configuration. Those are
// the items with which the configuration protects data that the cluster's values do not, and the users that the home
// group has adopted from another version of the configuration.
func (v *view) assumedEdits() (list []string) {
	own := userItems(v.own.Users)
	for _, item := range itemsOf(users.Default) {
		if v.users.Logged(users.Default) && isOpen(item, v.user(users.Default)) && own[item] != "" {
			list = append(list, item)
		}
	}
	for _, name := range v.users.Adopted() {
		for _, item := range itemsOf(name) {
			if d, _ := v.inForce(item); d != own[item] && (own[item] != "" || name != users.Default && v.own.HasACLFile) {
				list = append(list, item)
			}
		}
	}
	if s, ok := v.own.Settings[system.MaxMemoryPolicy]; ok {
		if n, stored := v.state.Override(s.Name); stored && evictionScope(s.N) < evictionScope(n) {
			list = append(list, settingPrefix+s.Name)
		}
	}
	return list
}

// evictionScope orders the eviction policies by the keys that they may evict.
func evictionScope(policy int64) int {
	switch name := system.Policies[policy]; {
	case name == system.NoEviction:
		return 0
	case strings.HasPrefix(name, "volatile-"):
		return 1
	}
	return 2
}

func (v *view) plan(edits map[string]edit) (p plan) {
	for _, item := range slices.Sorted(maps.Keys(edits)) {
		if name, isUser := userOf(item); !isUser {
			v.planSetting(&p, item)
		} else if name != users.Default {
			v.planUser(&p, item, name, edits[item])
		}
	}
	v.planDefaultUser(&p, edits)
	return p
}

// planSetting stores an edited value. A removed value returns to its default, once no other member has one.
func (v *view) planSetting(p *plan, item string) {
	name := strings.TrimPrefix(item, settingPrefix)
	current, stored := v.state.Value(name)
	s, configured := v.own.Settings[name]
	if !configured {
		s.Value, _ = new(system.State).Value(name)
	}
	switch {
	case stored && current == s.Value, !stored && !(configured && v.hasRecords()):
	case !configured && v.heldElsewhere(item):
		p.kept = append(p.kept, item)
	default:
		p.settings = append(p.settings, s.Value)
	}
}

// planUser stores an edited user, or deletes a removed one. A missing ACL file may have been forgotten, so it takes
// back only what its edits have added, and only once no other member has the user.
func (v *view) planUser(p *plan, item, name string, e edit) {
	current, stored := v.inForce(item)
	switch own := v.own.Users[name]; {
	case stored && current == userDigest(item, own), !stored && !v.hasRecords():
	case own != nil:
		p.users = append(p.users, v.users.Put(name, own.Stored())...)
	case !stored && (e.FileDropped || v.users.Group() != ""):
	case e.FileDropped && (v.heldElsewhere(item) || !v.cameFromEdit(item)):
		p.kept = append(p.kept, item)
	default:
		p.users = append(p.users, system.UserChange{Name: name, Rules: users.Tombstone})
	}
}

// planDefaultUser replaces the edited parts of the default user.
func (v *view) planDefaultUser(p *plan, edits map[string]edit) {
	current, own, stored := v.users.Committed(users.Default), v.own.Users[users.Default], v.users.Logged(users.Default)
	next, edited := current.User, false
	for _, item := range itemsOf(users.Default) {
		e, pending := edits[item]
		switch d := userDigest(item, own); {
		case !pending, stored && d == userDigest(item, current.User), !stored && (d == "" || !v.hasRecords()):
		case d == "" && !v.mayLift(item, e, next):
			p.kept = append(p.kept, item)
		case item == passwordItem:
			next, edited = users.WithPasswords(next, own), true
		case item == disabledItem:
			next, edited = users.WithEnabled(next, own.On()), true
		default:
			next, edited = users.WithLogin(own, next), true
		}
	}
	// The first record replaces every member's own default user, so it must not lack a restriction that one of them has.
	lifts := func(item string) bool { return isOpen(item, next) && v.heldElsewhere(item) && !v.sharded }
	if edited && (stored || !current.Locked() && !slices.ContainsFunc(itemsOf(users.Default), lifts)) {
		p.users = append(p.users, v.users.Put(users.Default, next.Stored())...)
		p.opens = next.Open() && !current.Open()
		p.lifted = slices.DeleteFunc(itemsOf(users.Default), func(item string) bool {
			return userDigest(item, next) != "" || userDigest(item, current.User) == ""
		})
	}
}

// isOpen reports whether the default user u lacks the protection that one of its parts can give. A password and the rule
// off can stand in for each other.
func isOpen(item string, u *acl.User) bool {
	if item == permissionsItem {
		return u.All()
	}
	return u.Open()
}

// mayLift reports whether a part of the default user that the configuration no longer restricts becomes open. A flag
// that was forgotten on one node must not open the cluster, and neither must the cleanup of a password in a cluster
// that a command has closed. u is the default user so far.
func (v *view) mayLift(item string, e edit, u *acl.User) bool {
	switch {
	case v.own.definesDefault() && (item == permissionsItem || item == disabledItem && !u.NoPass()):
		return true
	case v.sharded || v.heldElsewhere(item):
		return false
	}
	return v.own.definesDefault() && !e.RequirePass || v.closedByEdit(item)
}
