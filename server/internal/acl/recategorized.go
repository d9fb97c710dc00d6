package acl

import (
	"slices"

	"github.com/raftkv/raftkv/resp/spec"
)

func (info *commandInfo) categoriesAt(version uint64) spec.Categories {
	if version < info.since {
		return info.former
	}
	return info.categories
}

// SetVersion makes rules follow the categories of a cluster version, instead of the newest. It reports whether that
// changes the categories of any command, in which case the existing Users need Regrant.
func (c *Commands) SetVersion(version uint64) (changed bool) {
	old := c.version.Swap(version)
	return old != version && slices.ContainsFunc(c.list, func(info commandInfo) bool { return info.categoriesAt(old) != info.categoriesAt(version) })
}

// Regrant returns u with its rules evaluated again.
func (u *User) Regrant() *User {
	next := u.clone()
	for _, s := range next.selectors {
		s.granted = u.commands.grant(s.fromAll, s.rules)
	}
	next.compile()
	return next
}

// Changes returns the sorted names of the commands that some selector of u loses, and those that one gains, when the
// cluster version rises.
func (u *User) Changes(from, to uint64) (lost, gained []string) {
	c := u.commands
	for _, s := range u.selectors {
		before, after := c.grantAt(from, s.fromAll, s.rules), c.grantAt(to, s.fromAll, s.rules)
		for i := range c.list {
			if c.moduleVersion(c.list[i].name) > from { // nobody could run it
				continue
			}
			if before.has(i) && !after.has(i) {
				lost = append(lost, c.list[i].name)
			} else if after.has(i) && !before.has(i) {
				gained = append(gained, c.list[i].name)
			}
		}
	}
	slices.Sort(lost)
	slices.Sort(gained)
	return slices.Compact(lost), slices.Compact(gained)
}
