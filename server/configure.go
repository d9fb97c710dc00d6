package server

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/commands"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/users"
)

// Startup holds the parts of a redis.conf that only the server can interpret.
type Startup struct {
	// Renames are rename-command directives: Name is the command, and Args holds its new name,
	// which is empty to disable the command.
	Renames []Directive
	// Users are user directives: Name is the user, and Args are ACL SETUSER rules.
	Users []Directive
	// ACLFile is the path of the ACL file, if any. FileUsers are its users, and ReadACLFile reads them again.
	ACLFile     string
	FileUsers   []Directive
	ReadACLFile func() ([]Directive, error)
	// Settings are CONFIG SET parameters: Args holds the value. A cluster-wide setting is proposed
	// once the node has caught up, unless the cluster has a value.
	Settings []Directive
	// Fallbacks are the configured cluster-wide settings that Options.Settings holds already. They
	// apply until the cluster has a value.
	Fallbacks []Directive
	// Ignored names the directives without effect that Options.Settings does not hold, for the status.
	Ignored []string
	// Reported overrides what CONFIG GET returns for the listeners and for the location of Redis's files.
	Reported map[string]string
	// Directory holds the record with which the node recognizes edits. If it is zero, nothing counts as an edit.
	Directory Directory
}

// Directive is one line of a configuration.
type Directive = commands.Directive

// Configure applies st. It may be called once, before the server runs any command. It does not use
// the cluster, so it can also validate a configuration on a Server without a Replicator.
func (s *Server) Configure(st Startup) error {
	if err := s.renameCommands(st.Renames); err != nil {
		return err
	}
	for _, d := range st.Settings {
		if err := s.commands.SetAtStartup(s.shared, d.Name, strings.Join(d.Args, " ")); err != nil {
			return fmt.Errorf("%s: %s: %w", d.Source, d.Name, err)
		}
	}
	// The users follow the settings, because of acl-pubsub-default.
	if err := cmp.Or(s.defineUsers(st.Users, users.Directive), s.defineUsers(st.FileUsers, users.ACLFile)); err != nil {
		return err
	}
	if st.ACLFile != "" {
		s.commands.ACLFile = &commands.ACLFile{Path: st.ACLFile, Read: st.ReadACLFile, Synced: s.aclFileSynced}
	}
	s.commands.Backups.LocalLogin.Store(slices.ContainsFunc(s.shared.Users.Unlogged(), s.restrictsDefault))
	s.auditConfiguredUsers()
	s.shared.SettingsProposed.Store(&s.settingsProposed)
	s.commands.Reported = st.Reported
	s.trackEdits(st)
	return nil
}

// InitialSettings returns the cluster-wide settings that were passed to Configure.
func (s *Server) InitialSettings() []system.Value { return s.commands.InitialSettings() }

// defineUsers tolerates an unclosed selector before another selector, because a configuration that
// has started a node must still do so after an upgrade.
func (s *Server) defineUsers(list []Directive, from users.Source) error {
	for _, d := range list {
		if len(acl.DropUnclosed(d.Args)) < len(d.Args) {
			s.shared.Log.Warn("a selector without a closing parenthesis is ignored", "user", d.Name, "source", d.Source)
		}
		user, err := s.parseUser(d, s.shared.RuleOptions())
		if err == nil {
			err = s.shared.Users.Define(user, from)
		}
		if err != nil {
			return fmt.Errorf("%s: user %q: %w", d.Source, d.Name, err)
		}
	}
	return nil
}

func (s *Server) parseUser(d Directive, options acl.Options) (*acl.User, error) {
	return s.shared.Users.Commands.NewUserWith(d.Name, options).ModifyWith(acl.DropUnclosed(d.Args), options)
}

// restrictsDefault reports whether u is a default user that needs a password or lacks a permission.
func (s *Server) restrictsDefault(u system.User) bool {
	user, err := s.shared.Users.Commands.Load(u.Name, strings.Split(u.Rules, "\n"))
	return u.Name == "default" && (err != nil || !user.Open() || !user.All())
}

func (s *Server) renameCommands(list []Directive) error {
	if len(list) == 0 {
		return nil
	}
	renames := catalog.NewRenames(s.shared.Catalog)
	for _, d := range list {
		if err := renames.Add(d.Name, d.Args[0]); err != nil {
			return fmt.Errorf("%s: %w: %q", d.Source, err, d.Name)
		}
	}
	s.shared.Catalog.Renames = renames
	// Every replica runs a script, whatever its own configuration. The restriction therefore
	// travels in the log entry, as part of the caller's permissions.
	s.shared.Users.Commands.DenyInScripts(renames.Hidden())
	return nil
}

// proposeInitialSettings commits the edits of the configuration. It then proposes the configured cluster-wide settings
// for which the cluster has no value, and logs those for which it has another. The caller must have passed a read barrier.
func (s *Server) proposeInitialSettings() {
	const maxClientDelay = 5 * time.Second // the cluster may have lost its leader meanwhile
	admitClients := sync.OnceFunc(func() { close(s.settingsProposed) })
	defer admitClients()
	defer time.AfterFunc(maxClientDelay, admitClients).Stop()

	if edits := s.edits.Load(); edits != nil {
		if !edits.Apply(s.shared.Stopping) {
			return
		}
		s.background(func() { edits.Run(s.shared.Stopping) })
		s.background(func() { s.logOverrides(edits) })
	}
	configured := slices.ContainsFunc(s.commands.InitialSettings(), func(v system.Value) bool { return v.Name == system.AuditScripts })
	if s.shared.AuditLog != nil && !configured {
		s.background(s.enableScriptOrigins)
	}
	if n := s.shared.ConfiguredDatabases(); n > s.shared.Machine.Databases() {
		s.background(func() { s.proposeInitialSetting(system.Value{Name: system.Databases, N: int64(n)}) })
	}
	s.background(s.manageColdValues)
	for _, v := range s.commands.InitialSettings() {
		if s.shared.Machine.CheckSupported(system.SettingsSet(v).Args) != nil { // must not hold up the others
			s.background(func() { s.proposeInitialSetting(v) })
		} else {
			s.proposeInitialSetting(v)
		}
	}
}

// proposeInitialSetting retries through elections, and until an upgrade has enabled the setting.
func (s *Server) proposeInitialSetting(v system.Value) {
	const minBackoff, maxBackoff = 200 * time.Millisecond, 30 * time.Second
	for backoff := minBackoff; s.shared.Home.AwaitCopy(s.shared.Stopping); backoff = min(2*backoff, maxBackoff) {
		var err error
		if s.clusterLacks(v) {
			if err = s.proposeSetting(v); err != nil && backoff == minBackoff {
				s.shared.Log.Warn("cannot apply a configured setting; retrying", "setting", v.Name, "error", err)
			}
		}
		if err == nil || !s.awaitRetry(v, backoff) {
			return
		}
	}
}

// awaitRetry waits for the upgrade that v needs, or else for the backoff. It returns false if the server stops first.
func (s *Server) awaitRetry(v system.Value, backoff time.Duration) bool {
	args := system.SettingsSet(v).Args
	if s.shared.Machine.CheckSupported(args) == nil {
		return sleep.For(s.shared.Stopping, backoff)
	}
	return s.awaitSettings(func(state *system.State) bool { return state.CheckSupported(args) == nil })
}

// awaitSettings waits until the cluster's settings and version satisfy cond. It returns false if the server stops first.
// The Machine keeps calling cond afterward.
func (s *Server) awaitSettings(cond func(*system.State) bool) bool {
	satisfied := make(chan struct{})
	notify := sync.OnceFunc(func() { close(satisfied) })
	s.shared.Machine.OnSettings(func(state *system.State) {
		if cond(state) {
			notify()
		}
	})
	select {
	case <-satisfied:
		return true
	case <-s.shared.Stopping.Done():
		return false
	}
}

func (s *Server) proposeSetting(v system.Value) error {
	reply, err := s.shared.CommitCommon(s.shared.Stopping, system.SettingsSet(v))
	if err != nil {
		return err
	}
	value, err := resp.Parse(reply)
	return errors.Join(err, value.Err())
}

// clusterLacks reports whether the cluster should adopt a configured value.
func (s *Server) clusterLacks(v system.Value) bool {
	current := s.shared.Machine.SettingValue(v.Name)
	if v.Name == system.Databases {
		return current.N < v.N
	}
	_, isSet := s.settingsState.Load().Override(v.Name)
	return !isSet && current != v
}
