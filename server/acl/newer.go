package acl

import (
	"slices"
	"strings"
)

// NewerVersion is the first cluster version at which all programs have the newer commands.
const NewerVersion = 6

// newer are the commands that a rule cannot name in older programs. A container stands for its
// subcommands, too.
var newer = []string{"raft.fence", "raft.level", "raft.once", "raft.read", "raft.session", "sentinel"}

const errNewer fault = "A rule can name this command once all nodes run a version of raftkv that knows cluster version 6: " +
	"upgrade the nodes that know less in RAFT.STATUS" // ours

// CheckForOlder returns a *RuleError if the user has a rule that programs below NewerVersion
// cannot read.
func (u *User) CheckForOlder() error {
	for _, s := range u.selectors {
		for _, rule := range s.rules {
			if name, _, _ := strings.Cut(rule[1:], "|"); slices.Contains(newer, name) {
				return &RuleError{rule, errNewer}
			}
		}
	}
	return nil
}
