package users

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
)

// The cluster remembers each ACL file that ACL LOAD or ACL SAVE has made equal to its users. The marker is a tombstone,
// so it reaches all groups together with the users, and its Born orders it among their changes. No user can have its
// name, which contains spaces.
const (
	syncedPrefix   = "synced ACL file "
	maxSyncedFiles = 16
)

// IsMarker reports whether a record with this name stands for an ACL file, and not for a user.
func IsMarker(name string) bool { return strings.HasPrefix(name, syncedPrefix) }

// SyncedAt returns the revision at which the file with the given fingerprint was last marked, or 0.
func (t *Table) SyncedAt(fingerprint string) uint64 { return t.Record(syncedPrefix + fingerprint).Born }

// MarkSynced returns the changes that mark a file at the next revision, and delete the oldest markers. It returns none
// if the latest change has marked the file.
func (t *Table) MarkSynced(fingerprint string) (changes []system.UserChange) {
	if at := t.SyncedAt(fingerprint); at != 0 && at == t.Revision() {
		return nil
	}
	name := syncedPrefix + fingerprint
	others := slices.DeleteFunc(slices.Clone(t.raw.List()), func(u system.User) bool { return !IsMarker(u.Name) || u.Name == name })
	slices.SortFunc(others, func(a, b system.User) int { return cmp.Compare(b.Born, a.Born) })
	for _, u := range others[min(len(others), maxSyncedFiles-1):] {
		changes = append(changes, system.UserChange{Name: u.Name})
	}
	return append(changes, system.UserChange{Name: name}, system.UserChange{Name: name, Rules: Tombstone}) // the deletion resets Born
}
