package diagnosis

import (
	"fmt"
	"slices"
)

// Access describes who may log in to a node.
type Access struct {
	Revision uint64 `json:"users_revision"`
	Open     bool   `json:"open"` // the default user needs no password
	// Inherits is set if the node's default user is more open than the cluster's, and so follows the other members'.
	Inherits bool `json:"inherits,omitempty"`
	// OwnUsers counts the users that only the node's configuration defines, and Digest identifies them. It covers
	// password hashes, so Diagnose removes it.
	OwnUsers int    `json:"own_users"`
	Digest   string `json:"digest,omitempty"`
	// Copy is set if the users come from the home group. StaleFor is how long the node, as its group's leader, has
	// been unable to update them.
	Copy     bool    `json:"copy,omitempty"`
	StaleFor float64 `json:"stale_seconds,omitempty"`
}

// checkAccess reports members that differ in who may log in, and users that may be stale.
func (r *Report) checkAccess() {
	members := slices.DeleteFunc(r.reporting(), func(m *Member) bool { return m.Node.Access == nil })
	var differing, open, own, inheriting []string
	for _, m := range members {
		a := m.Node.Access
		differs := slices.ContainsFunc(members, func(other *Member) bool {
			return other.Node.Access.Revision == a.Revision && other.Node.Access.Digest != a.Digest
		})
		switch {
		case a.Inherits:
			inheriting = append(inheriting, m.ID)
		case differs && a.Open:
			differing, open = append(differing, m.ID), append(open, m.ID)
		case differs:
			differing = append(differing, m.ID)
		case a.Copy && a.OwnUsers > 0:
			own = append(own, m.ID)
		}
		if a.StaleFor > 0 {
			r.add(Finding{
				Code: UsersStale, Severity: Warning, Nodes: []string{m.ID},
				Cause: fmt.Sprintf("%s has not been able to copy the users from the home group for at least %.0f s. Its group still accepts users and passwords that were revoked meanwhile.", m.ID, a.StaleFor),
				Next:  "Start the home group, or repair the network between the groups' Raft ports. The users then update within seconds.",
			})
		}
	}
	add := func(nodes []string, format string) {
		r.add(Finding{
			Code: UsersDiffer, Severity: Warning, Nodes: nodes, Cause: fmt.Sprintf(format, list(nodes)),
			Next: "Compare ACL LIST on the nodes. Set the users for all of them with ACL SETUSER, or restart them with the same --requirepass and --aclfile.",
		})
	}
	switch {
	case len(open) > 0 && len(open) < len(differing):
		add(open, "Clients need no password on %s, although other members require one.")
	case len(inheriting) > 0:
		add(inheriting, "The configuration of %s lacks the cluster's password or permissions for the default user, so those of the other members apply.")
	case len(differing) > 0:
		add(differing, "The users or passwords in the configurations of %s are not all the same.")
	case len(own) > 0:
		add(own, "The configuration of %s restricts the default user, but in the home group it needs no password.")
	}
	for _, m := range members {
		node, access := *m.Node, *m.Node.Access
		access.Digest, node.Access, m.Node = "", &access, &node
	}
}
