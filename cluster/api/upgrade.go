package api

import (
	"fmt"
	"strings"
)

// Upgrade is the outcome of finalizing an upgrade, or of a dry run.
type Upgrade struct {
	// From is the lowest cluster version that any group had, and To the version that all get. They are
	// equal if there was nothing to do.
	From, To uint64
	// Unfinished is why a group has not reached To yet. Finalizing then continues in the background.
	Unfinished string
}

// VersionSupport is the version of one group, and what its members' binaries support.
type VersionSupport struct {
	Version uint64
	Members []MemberSupport // including learners and joining nodes
}

// MemberSupport is the newest cluster version that a member supports.
type MemberSupport struct {
	ID     string
	Knows  uint64 // 0 if unknown
	Silent bool   // the member did not respond
}

// Range returns the newest version that all members support, and the newest that any does.
func (s VersionSupport) Range() (all, some uint64) {
	for i, m := range s.Members {
		if i == 0 || m.Knows < all {
			all = m.Knows
		}
		some = max(some, m.Knows)
	}
	return all, some
}

// Blockers describes the members that keep the group from reaching a version, or returns "".
func (s VersionSupport) Blockers(version uint64) string {
	if s.Version >= version {
		return ""
	}
	var names []string
	for _, m := range s.Members {
		switch {
		case m.Silent:
			names = append(names, m.ID+" (no response)")
		case m.Knows == 0:
			names = append(names, m.ID+" (version not reported)")
		case m.Knows < version:
			names = append(names, fmt.Sprintf("%s (supports up to %d)", m.ID, m.Knows))
		}
	}
	return strings.Join(names, ", ")
}
