package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
)

// Before cluster version 4, rules unknown to older binaries are rejected, because those binaries
// would deny the user all commands. From version 4 on, all Redis 7.2 rules are accepted and stored
// verbatim.
func TestRulesOfAnOldCluster(t *testing.T) {
	s := newTestServer(t)
	rules := func() (stored string) {
		s.shared.Machine.OnUsers(func(all *system.Users) {
			u, _ := all.Get("app")
			stored = strings.ReplaceAll(u.Rules, "\n", " ")
		})
		return stored
	}
	s.logSystem(t, system.ClusterInit("old"))
	s.logSystem(t, system.ClusterVersion(feature.VerbatimRules-1))
	c := s.dial()
	c.roundTrip("ACL SETUSER app on +@all -eval\r\n", "-ERR Error in ACL SETUSER modifier '-eval': A rule can name a command that is not here yet "+
		"once all nodes run a version of raftkv that knows cluster version 4: upgrade the nodes that know less in RAFT.STATUS\r\n")
	c.roundTrip("ACL SETUSER app on ~* +@read -@admin\r\n", ok)
	if got := rules(); got != "on sanitize-payload ~* resetchannels -@all +@read" {
		t.Errorf("stored as %s", got)
	}
	s.logSystem(t, system.ClusterVersion(feature.VerbatimRules))
	c.roundTrip("ACL SETUSER app -@admin -eval\r\n", ok)
	if got := rules(); got != "as-given on sanitize-payload ~* resetchannels -@all +@read -@admin -eval" {
		t.Errorf("stored as %s", got)
	}
}

// A binary cannot parse a rule that names a command added after its release, so every such command
// needs an entry in package acl's minVersions.
func TestRulesCannotNameNewerCommands(t *testing.T) {
	// These are the commands beyond Redis 7.2 that need no entry.
	known := slices.Concat(spec.Redis72(), strings.Fields(`
		client|capa hexpire hexpireat hexpiretime hpersist hpexpire hpexpireat hpexpiretime hpttl httl
		raft.audit raft.help raft.join raft.leave raft.rebuild raft.snapshot raft.status raft.transfer
		raft.token raft.token|create raft.token|help raft.token|list raft.token|off`))
	s := newTestServer(t)
	for _, c := range s.shared.Catalog.All {
		for _, decl := range slices.Concat(c.Subcommands, []spec.Command{c}) {
			name := strings.ToLower(decl.FullName())
			user, err := s.shared.Users.Commands.NewUser("app").Modify([]string{"-" + name})
			if err != nil {
				t.Fatal(err)
			}
			if !slices.Contains(known, name) && user.CheckFor(feature.VerbatimRules) == nil {
				t.Errorf("a rule can name %s at cluster version %d", name, feature.VerbatimRules)
			}
			if strings.HasPrefix(decl.Since, "8.10.") && user.CheckFor(feature.Redis810-1) == nil {
				t.Errorf("a rule can name %s at cluster version %d", name, feature.Redis810-1)
			}
			if err := user.CheckFor(feature.Newest); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
