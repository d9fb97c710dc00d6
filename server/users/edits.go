package users

import (
	"context"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
)

// pendingEdits are the edits of the node's configuration that the cluster has yet to commit. It is immutable.
type pendingEdits struct {
	names map[string]bool // the edited users
	done  chan struct{}   // closed by EndEdits
}

// BeginEdits keeps the node from serving data until EndEdits. Meanwhile, the named users log in as the node's
// configuration defines them, so that not even the harmless commands accept a revoked password.
func (u *Users) BeginEdits(names map[string]bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	next := &pendingEdits{names: names, done: make(chan struct{})}
	if u.edits != nil {
		next.done = u.edits.done
	}
	u.edits = next
	u.publishLocked(u.Table().raw)
}

// EndEdits undoes BeginEdits, if it was called.
func (u *Users) EndEdits() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if edits := u.edits; edits != nil {
		u.edits = nil
		u.publishLocked(u.Table().raw)
		close(edits.done)
	}
}

// AwaitEdits waits while the table in effect IsEditing, or until ctx is done.
func (u *Users) AwaitEdits(ctx context.Context) {
	if t := u.Table(); t.editing {
		select {
		case <-t.edits.done:
		case <-ctx.Done():
		}
	}
}

// IsEditing reports whether uncommitted edits are the only reason for the standing Unknown.
func (t *Table) IsEditing() bool { return t.editing }

// Committed is like Get, but ignores the uncommitted edits.
func (t *Table) Committed(name string) *Account { return t.load(name) }

// loadEdited is like load, but applies the uncommitted edits. It never opens or enables the default user.
func (t *Table) loadEdited(name string) *Account {
	switch {
	case t.edits == nil || !t.edits.names[name] || t.raw == denyAll:
		return t.load(name)
	case name != Default:
		t.owner.cacheMu.Lock()
		defer t.owner.cacheMu.Unlock()
		return t.configuredLocked(name)
	}
	a := t.load(name)
	if own := t.owner.OwnDefault(); !own.Open() {
		return a.With(WithEnabled(WithLogin(a.User, own.User), a.On() && own.On()))
	}
	return a
}

// Put returns the changes that store a user with the given rules. It deletes a tombstone first, so that the user does
// not inherit the logins of its predecessor.
func (t *Table) Put(name string, stored []string) (changes []system.UserChange) {
	if t.Record(name).Rules == Tombstone {
		changes = append(changes, system.UserChange{Name: name})
	}
	return append(changes, system.UserChange{Name: name, Rules: t.owner.loggable(strings.Join(stored, "\n"))})
}
