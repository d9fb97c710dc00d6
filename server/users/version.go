package users

import (
	"fmt"
	"strings"
)

// SetVersion makes the users' rules follow the ACL categories of a cluster version.
func (u *Users) SetVersion(version uint64) {
	if u.version.Swap(version) == version || !u.regrant(version) {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	t := u.Table()
	u.table.Store(&Table{
		owner: u, raw: t.raw, standing: t.standing, group: t.group, retired: t.retired, diverged: t.diverged,
		restrictions: t.restrictions, edits: t.edits, editing: t.editing,
	})
	u.changedAll = true
	u.notify()
}

// regrant replaces the accounts if the categories differ at a version, and reports whether they do.
func (u *Users) regrant(version uint64) bool {
	u.cacheMu.Lock()
	defer u.cacheMu.Unlock()
	if !u.Commands.SetVersion(version) {
		return false
	}
	clear(u.cache)
	for name, a := range u.defined {
		u.defined[name] = a.With(a.Regrant())
	}
	return true
}

// Changes describes how a rise of the cluster version changes what each user may run. Each text completes the sentence
// "Finalizing ...".
func (t *Table) Changes(from, to uint64) (texts []string) {
	for _, name := range t.Names() {
		a := t.Get(name)
		if a == nil {
			continue
		}
		lost, gained := a.Changes(from, to)
		if len(lost) > 0 {
			texts = append(texts, fmt.Sprintf("takes commands from the user %q; to keep them, add the rules +%s", name, strings.Join(lost, " +")))
		}
		if len(gained) > 0 {
			texts = append(texts, fmt.Sprintf("gives commands to the user %q; to prevent that, add the rules -%s", name, strings.Join(gained, " -")))
		}
	}
	return texts
}
