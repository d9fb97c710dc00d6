package offline

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

// A Risk is a consequence of a recovery that the operator must accept by name.
type Risk struct{ Name, Text string }

// WeakerAccess names the Risk that the new cluster admits clients or nodes that the old one rejected.
const WeakerAccess = "weaker-access"

// Users returns the users that the new cluster will have. own is false if it will copy the home group's instead.
func (r *Recovery) Users() (users *system.Users, own bool) {
	return r.machine.Users(), r.machine.Shards().IsHome() || r.IsBesideCluster()
}

// checkAccess adds a Risk if the plan loses a change that may have restricted access.
func (r *Recovery) checkAccess() error {
	kept, own := r.Users()
	if !r.plan.Edits() || !own {
		return nil
	}
	_, keepsTokens := r.machine.Tokens()
	var lost []uint64
	err := r.eachEntry(func(l *raft.Log) error {
		if l.Type != raft.LogCommand || l.Index < r.plan.firstEdit(r.Report.Last().Index) {
			return nil
		}
		b, err := entry.Decode(l.Data)
		for i := 0; err == nil && i < len(b.Proposals); i++ { // an entry that cannot be decoded had no effect
			for _, c := range b.Proposals[i].Commands {
				if b.Proposals[i].System && (losesUsers(kept, c.Args) || system.IsTokenAdd(c.Args) && !keepsTokens && (!r.plan.keeps(l.Index) || r.plan.skipsIn(l.Index))) {
					lost = append(lost, l.Index)
				}
			}
		}
		return nil
	})
	if len(lost) > 0 {
		r.Risks = append(r.Risks, Risk{WeakerAccess, fmt.Sprintf("Changes to users, passwords or join tokens are lost, so what they revoked works again. "+
			"Repeat them after the recovery. Affected entries: %s.", listIndexes(lost))})
	}
	return err
}

// losesUsers reports whether a command changes a user that the recovered state has in an earlier form. After one
// change is omitted, all later ones fail on their revision.
func losesUsers(kept *system.Users, args [][]byte) bool {
	var revision uint64
	if !system.IsUsersSet(args) {
		return false
	}
	if _, err := fmt.Sscan(string(args[1]), &revision); err != nil || revision < kept.Rev() {
		return false
	}
	for i := 2; i < len(args); i += 2 {
		// A user that the state lacks may still be defined in the node's configuration.
		if user, _ := kept.Get(string(args[i])); user.Rules != string(args[i+1]) {
			return true
		}
	}
	return false
}
