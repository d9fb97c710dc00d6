package acl

import (
	"fmt"
	"strings"
)

// minVersions maps a command to the lowest cluster version at which ACL rules may name it. An entry
// also covers the command's subcommands.
var minVersions = map[string]uint64{
	"raft.fence": 6, "raft.level": 6, "raft.once": 6, "raft.read": 6, "raft.session": 6, "sentinel": 6,
	"hgetdel": 7, "hgetex": 7, "hsetex": 7, "raft.backup": 7, "raft.import": 7, "raft.waitexport": 7,
	"raft.doctor": 9, "raft.inspect": 9, "raft.slowlog": 9,
}

const needsVersionFormat = "A rule can name this command once all nodes run a version of raftkv that knows cluster version %d: " +
	"upgrade the nodes that know less in RAFT.STATUS" // not a Redis error

// CheckFor returns a *RuleError if the user has a rule that binaries at the given cluster version
// cannot parse.
func (u *User) CheckFor(version uint64) error {
	for _, s := range u.selectors {
		for _, rule := range s.rules {
			if name, _, _ := strings.Cut(rule[1:], "|"); minVersions[name] > version {
				return &RuleError{rule, redisError(fmt.Sprintf(needsVersionFormat, minVersions[name]))}
			}
		}
	}
	return nil
}
