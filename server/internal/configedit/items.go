package configedit

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/users"
)

// An item is the unit of an edit: a setting, a user, or one of the default user's three parts. The parts are separate
// so that a new password undoes no restriction. The names and digests of items are stored, so they must not change.
const (
	passwordItem    = "password"
	disabledItem    = "disabled"
	permissionsItem = "permissions"
	settingPrefix   = "setting "
	userPrefix      = "user "
	// closedPrefix and the name of a part of the default user form the name of a marker; see view.closedMarker.
	closedPrefix = "closed "
)

// Configuration is what a node's flags and files say about the cluster's settings and users.
type Configuration struct {
	Settings map[string]Setting
	// Users always has the default user. Definitions has the users that an ACL file or a directive defines.
	Users       map[string]*acl.User
	Definitions map[string]Definition
	// Undefined is the default user as requirepass alone configures it.
	Undefined  *acl.User
	HasACLFile bool
}

// Definition is what the rules of a user mean under each value of acl-pubsub-default. It does not depend on the value in
// force, so a change of that setting edits no user.
type Definition struct{ ResetChannels, AllChannels *acl.User }

// digest returns the digest of an item. If the meanings differ, it is the concatenation of both digests.
func (d Definition) digest(item string) string {
	reset, all := userDigest(item, d.ResetChannels), userDigest(item, d.AllChannels)
	if reset == all {
		return reset
	}
	return cmp.Or(reset, digest("")) + cmp.Or(all, digest(""))
}

// describes reports whether the digest of a configured item stands for the value with the digest inForce.
func describes(configured, inForce string) bool {
	half := cmp.Or(inForce, digest(""))
	return configured == inForce || strings.HasPrefix(configured, half) || strings.HasSuffix(configured, half)
}

func (c *Configuration) definesDefault() bool {
	_, ok := c.Definitions[users.Default]
	return ok
}

// usesRequirePass reports whether requirepass, rather than a definition, decides the password of the default user.
func (c *Configuration) usesRequirePass() bool {
	d, defined := c.Definitions[users.Default]
	return !defined || d.ResetChannels.NoPass() && userDigest(passwordItem, c.Undefined) != ""
}

// Setting is a configured value, and where it was given.
type Setting struct {
	system.Value
	Source string
}

// items maps the name of an item to the digest of its value. An item without a value is absent.
type items map[string]string

func (c *Configuration) items() items {
	all := userItems(c.Users)
	for name, definition := range c.Definitions {
		for _, item := range itemsOf(name) {
			if d := definition.digest(item); d != "" { // otherwise requirepass may apply
				all[item] = d
			}
		}
	}
	for name, s := range c.Settings {
		all[settingPrefix+name] = digest(s.Word())
	}
	return all
}

func userItems(list map[string]*acl.User) items {
	all := make(items)
	for name, u := range list {
		for _, item := range itemsOf(name) {
			if d := userDigest(item, u); d != "" {
				all[item] = d
			}
		}
	}
	return all
}

// itemsOf returns the items that make up a user.
func itemsOf(user string) []string {
	if user == users.Default {
		return []string{passwordItem, disabledItem, permissionsItem}
	}
	return []string{userPrefix + strconv.QuoteToASCII(user)}
}

// userOf is the inverse of itemsOf. ok is false for a setting.
func userOf(item string) (name string, ok bool) {
	if slices.Contains(itemsOf(users.Default), item) {
		return users.Default, true
	}
	name, err := strconv.Unquote(strings.TrimPrefix(item, userPrefix))
	return name, err == nil
}

// userDigest returns the digest of one item of u, or "" if u is nil or that part of the default user restricts nothing.
func userDigest(item string, u *acl.User) string {
	switch {
	case u == nil, item == passwordItem && u.NoPass(), item == disabledItem && u.On(), item == permissionsItem && u.All():
		return ""
	case item == disabledItem:
		return digest("off")
	case item == passwordItem:
		u = users.WithEnabled(u, true)
	}
	var words []string
	if item != permissionsItem {
		words = users.LoginRules(u)
		slices.Sort(words) // the order of passwords means nothing
	}
	if item != passwordItem {
		bare, _ := u.Modify([]string{"resetpass", "off"}) // these rules are always valid
		words = append(words, bare.Rules()...)
	}
	return digest(strings.Join(words, "\n"))
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// changed returns the sorted names of the items that differ between a and b.
func changed(a, b items) (names []string) {
	for item, d := range a {
		if b[item] != d {
			names = append(names, item)
		}
	}
	for item := range b {
		if a[item] == "" {
			names = append(names, item)
		}
	}
	slices.Sort(names)
	return names
}
