package acl

import (
	"fmt"
	"strings"
)

// newer are the commands that a rule cannot name in older programs, with the first cluster version
// at which all programs have them. A container stands for its subcommands, too.
var newer = map[string]uint64{
	"raft.fence": 6, "raft.level": 6, "raft.once": 6, "raft.read": 6, "raft.session": 6, "sentinel": 6,
	"hgetdel": 7, "hgetex": 7, "hsetex": 7, "raft.backup": 7, "raft.import": 7, "raft.waitexport": 7,
}

const errNewer = "A rule can name this command once all nodes run a version of raftkv that knows cluster version %d: " +
	"upgrade the nodes that know less in RAFT.STATUS" // ours

// CheckFor returns a *RuleError if the user has a rule that programs of this cluster version
// cannot read.
func (u *User) CheckFor(version uint64) error {
	for _, s := range u.selectors {
		for _, rule := range s.rules {
			if name, _, _ := strings.Cut(rule[1:], "|"); newer[name] > version {
				return &RuleError{rule, fault(fmt.Sprintf(errNewer, newer[name]))}
			}
		}
	}
	return nil
}
