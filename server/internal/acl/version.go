package acl

import (
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp/spec"
)

// minVersions maps a command or subcommand to the lowest cluster version at which ACL rules may name it. A command's
// entry also covers its subcommands. An entry that starts with "-" covers only the rule that denies the subcommand.
// Older binaries accept the rule that allows it: they read that as a rule for a first argument, which has the same
// effect. A command that came with its module needs no entry; see moduleVersion.
var minVersions = map[string]uint64{
	"raft.fence": 6, "raft.level": 6, "raft.once": 6, "raft.read": 6, "raft.session": 6, "sentinel": 6,
	"hgetdel": 7, "hgetex": 7, "hsetex": 7, "raft.backup": 7, "raft.import": 7, "raft.waitexport": 7,
	"raft.doctor": 9, "raft.inspect": 9, "raft.node": 9, "raft.slowlog": 9,
	"delex": 9, "delifeq": 9, "digest": 9, "increx": 9, "msetex": 9, "script|show": 9,
	"xackdel": 9, "xcfgset": 9, "xdelex": 9, "xidmprecord": 9, "xnack": 9,
	"client|import-source": 9, "clusterscan": 9, "commandlog": 9, "hotkeys": 9, "trimslots": 9,
	"cluster|cancelslotmigrations": 9, "cluster|flushslot": 9, "cluster|getslotmigrations": 9, "cluster|migrateslots": 9,
	"cluster|migration": 9, "cluster|slot-stats": 9, "cluster|syncslots": 9,
	"raft.group": 12, "raft.group|cancel": 13, "raft.inspect|encryption": 13, "raft.upgrade": 13,
	"raft.deldocs": 13, "raft.demote": 13, "raft.promote": 13,
	"-hotkeys|get": 13, "-hotkeys|help": 13, "-hotkeys|reset": 13, "-hotkeys|start": 13, "-hotkeys|stop": 13,
	"raft.rotatesecret": 16,
	"backup":            15, "blmovem": 15, "himport": 15, "lmovem": 15, "sdiffcard": 15, "sunioncard": 15,
	"ft.aliaslist": 15, "ts.nrange": 15, "ts.nrevrange": 15, "ts.querylabels": 15, "ts.read": 15,
}

const needsVersionFormat = "A rule can name this command once all nodes run a version of raftkv that knows cluster version %d: " +
	"upgrade the nodes that know less in RAFT.STATUS" // not a Redis error

// CheckFor returns a *RuleError if the user has a rule that binaries at the given cluster version
// cannot parse.
func (u *User) CheckFor(version uint64) error {
	for _, s := range u.selectors {
		for _, rule := range s.rules {
			command, _, _ := strings.Cut(rule[1:], "|")
			needed := max(minVersions[command], minVersions[rule[1:]], minVersions[rule], u.commands.moduleVersion(command))
			if needsNames812(rule) {
				needed = max(needed, feature.RuleNames812)
			}
			switch {
			case needed <= version:
			case needed > feature.LastAutomatic:
				return &RuleError{rule, redisError(feature.Unavailable(needed, version))}
			default:
				return &RuleError{rule, redisError(fmt.Sprintf(needsVersionFormat, needed))}
			}
		}
	}
	return nil
}

// moduleVersion returns the cluster version that a rule needs to name a module's command or, after "@", its
// category. It returns 0 for any other name.
func (c *Commands) moduleVersion(name string) uint64 {
	category, isCategory := strings.CutPrefix(name, "@")
	if i, ok := c.byName[name]; ok && !isCategory {
		return c.list[i].module
	}
	named, _ := spec.CategoryByName(category)
	if !isCategory || named&spec.ModuleCategories == 0 {
		return 0
	}
	for i := range c.list {
		if c.list[i].categories&named != 0 {
			return c.list[i].module
		}
	}
	return feature.ModuleCategories
}

func moduleFrom(decl *spec.Command) uint64 {
	if decl.Group.Module() == "" {
		return 0
	}
	return max(feature.ModuleCategories, decl.ModuleFrom)
}
