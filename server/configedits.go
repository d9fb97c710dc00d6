package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/commands"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/configedit"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/users"
)

// Directory describes the node's data directory at the start.
type Directory = configedit.Directory

// topicACLFileSynced carries the fingerprint of an ACL file that ACL LOAD or ACL SAVE has made equal to the cluster's users.
var topicACLFileSynced = api.NewTopic[string, api.Empty]("acl-file-synced", api.JSON{})

// topicEvictionPolicy returns the name of the eviction policy in a node's configuration.
var topicEvictionPolicy = api.NewTopic[api.Empty, string]("eviction-policy", api.JSON{})

// trackEdits starts to compare the node's configuration with its record in st.Directory.
func (s *Server) trackEdits(st Startup) {
	sh := s.shared
	s.startup, s.configuration = st, s.configurationOf(st)
	s.edits.Store(configedit.New(configedit.Config{
		NodeID: sh.NodeID, Machine: sh.Machine, Users: sh.Users, Log: sh.Log, Format: formatValue,
		AwaitCopy: sh.Home.AwaitCopy, HoldEviction: sh.Evictor.Hold, Policies: s.configuredPolicies,
		Barrier: func(ctx context.Context) error {
			_, err := sh.Replicator.FollowerBarrier(ctx)
			return err
		},
		CommitCommon: func(ctx context.Context, c api.Command) ([]byte, error) { return sh.CommitCommon(ctx, c) },
		CommitLocal: func(ctx context.Context, c api.Command) ([]byte, error) {
			return sh.Replicator.Forward(ctx, api.Caller{Proto: 2}, c.Args)
		},
	}, st.Directory, s.configuration))
	sh.ConfiguresUser = s.edits.Load().ConfiguresUser
	api.Handle(sh.Queries, topicEvictionPolicy, func(context.Context, api.Empty) (string, error) { return s.configuredPolicy(), nil })
	api.Handle(sh.Queries, topicACLFileSynced, func(ctx context.Context, fingerprint string) (api.Empty, error) {
		if c, err := s.rereadConfiguration(); err == nil && c.Fingerprint() == fingerprint {
			s.edits.Load().AcceptUsers(ctx, c)
		}
		return api.Empty{}, nil
	})
}

func (s *Server) configuredPolicy() string {
	if c, ok := s.configuration.Settings[system.MaxMemoryPolicy]; ok {
		return system.Policies[c.N]
	}
	return system.NoEviction
}

// configuredPolicies implements configedit.Config.Policies.
func (s *Server) configuredPolicies(ctx context.Context) (own int64, others []int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	replies, err := api.AskLive(ctx, s.shared.Queries, topicEvictionPolicy, api.Empty{})
	for _, r := range replies {
		if i := slices.Index(system.Policies, r.Value); r.Err == nil && r.Node != s.shared.NodeID && i >= 0 {
			others = append(others, int64(i))
		}
	}
	if len(others) == 0 {
		return 0, nil, cmp.Or(err, errors.New("no member has reported its eviction policy"))
	}
	return int64(slices.Index(system.Policies, s.configuredPolicy())), others, nil
}

// configurationOf returns the cluster-wide part of st, whose users must have been defined.
func (s *Server) configurationOf(st Startup) *configedit.Configuration {
	u := s.shared.Users
	c := &configedit.Configuration{
		Settings: make(map[string]configedit.Setting), Users: u.Configured(), Undefined: u.UndefinedDefault(),
		Definitions: s.definitionsOf(slices.Concat(st.Users, st.FileUsers)), HasACLFile: st.ACLFile != "",
	}
	for _, d := range slices.Concat(st.Settings, st.Fallbacks) {
		if v, ok := commands.ClusterValue(d.Name, strings.Join(d.Args, " ")); ok {
			c.Settings[v.Name] = configedit.Setting{Value: v, Source: d.Source}
		}
	}
	return c
}

// definitionsOf parses user directives. Rules may be valid under only one value of acl-pubsub-default.
func (s *Server) definitionsOf(lines []Directive) map[string]configedit.Definition {
	all := make(map[string]configedit.Definition, len(lines))
	for _, d := range lines {
		reset, _ := s.parseUser(d, acl.Options{})
		open, _ := s.parseUser(d, acl.Options{AllChannels: true})
		all[d.Name] = configedit.Definition{ResetChannels: cmp.Or(reset, open), AllChannels: cmp.Or(open, reset)}
	}
	return all
}

func formatValue(v system.Value) string { return cmp.Or(commands.ClusterText(v), `""`) }

// PreviewEdits returns the values that were in force when the node in dir last ran, and marks the ones that its next
// start changes. It must follow Configure.
func (s *Server) PreviewEdits(dir Directory) ([]diagnosis.Setting, error) {
	return configedit.Preview(dir, s.configuration, formatValue)
}

// aclFileSynced runs after ACL LOAD or ACL SAVE, so that no later start with the same file undoes the commands until then.
// The cluster remembers the file as a whole. The members that have it also record each user, in case it is edited again.
func (s *Server) aclFileSynced(ctx context.Context) {
	const timeout = 2 * time.Second
	c, err := s.rereadConfiguration()
	if err != nil {
		return
	}
	markCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := s.edits.Load().MarkSynced(markCtx, c); err != nil {
		s.shared.Log.Warn("the cluster may not have recorded the ACL file, so another node may take it for an edit; run the command again", "error", err)
	}
	s.edits.Load().AcceptUsers(ctx, c)
	ctx, cancel = context.WithTimeout(ctx, timeout)
	defer cancel()
	_, _ = api.AskResponsive(ctx, s.shared.Queries, topicACLFileSynced, c.Fingerprint()) // the others find the cluster's marker
}

// rereadConfiguration returns the configuration that the node would have if it restarted with its ACL file as it is now.
func (s *Server) rereadConfiguration() (*configedit.Configuration, error) {
	u, c := s.shared.Users, *s.configuration
	if s.startup.ACLFile == "" {
		return &c, nil
	}
	lines, err := s.startup.ReadACLFile()
	if err != nil {
		return nil, err
	}
	lines = slices.Concat(s.startup.Users, lines)
	c.Users, c.Definitions = map[string]*acl.User{users.Default: u.UndefinedDefault()}, s.definitionsOf(lines)
	for _, d := range lines {
		user, err := s.parseUser(d, s.shared.RuleOptions())
		if err != nil {
			return nil, err
		}
		c.Users[d.Name] = u.WithRequirePass(user)
	}
	return &c, nil
}

// logOverrides warns of each configured value that is not in force.
func (s *Server) logOverrides(edits *configedit.Tracker) {
	if !s.shared.Home.AwaitCopy(s.shared.Stopping) {
		return
	}
	for _, o := range diagnosis.OverridesOf(edits.Describe()) {
		s.shared.Log.Warn("configured value is not in force, because the cluster's value is later",
			"setting", o.Name, "configured", cmp.Or(o.Configured, "(hidden)"), "cluster", cmp.Or(o.InForce, "(hidden)"),
			"source", o.Source, "apply", o.Command(), "from", o.Reason)
	}
}

// describeSettings reports the values in force, and the parts of the node's configuration that have no effect.
func (s *Server) describeSettings(n *diagnosis.Node) {
	n.Ignored = s.shared.Settings.Ignored()
	if edits := s.edits.Load(); edits != nil {
		n.Settings, n.Ignored = edits.Describe(), append(n.Ignored, s.startup.Ignored...)
		n.Overrides = diagnosis.OverridesOf(n.Settings)
	}
}
