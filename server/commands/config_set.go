package commands

import (
	"errors"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/clusterwide"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/settings"
)

// cmdConfigSet validates all values, on every node that they concern, before applying any.
// Replicated changes go first, so that node settings are untouched if replication fails.
func cmdConfigSet(s caller, args [][]byte, w *resp.Writer) error {
	c, err := parseConfigSet(s, args[2:])
	if err != nil {
		return err
	}
	if v := s.shared.Machine.Version(); !s.SeesCluster() || len(c.everywhere) == 0 || v != 0 && v < feature.ClusterMemory {
		if err := c.replicate(s, args); err != nil {
			return err
		}
		for _, apply := range c.local {
			apply()
		}
		w.OK()
		return nil
	}
	return replyOKOnSuccess(w, s.change(args, func(v clusterwide.View) error {
		apply, err := v.PrepareConfig(c.everywhere, s.Account().Name, s.ClientAddress())
		if rejected, ok := errors.AsType[*clusterwide.RejectedError](err); ok {
			return configSetFailed(rejected.Name, rejected)
		}
		if err == nil {
			err = c.replicate(s, args)
		}
		if err != nil {
			return err
		}
		for _, applyHere := range c.perNode {
			applyHere()
		}
		return apply()
	}))
}

// parseConfigSet validates pairs of names and values on this node.
func parseConfigSet(s caller, pairs [][]byte) (c configChange, err error) {
	if len(pairs)%2 != 0 {
		return c, resp.ErrSyntax
	}
	var seen []*parameter
	for i := 0; i < len(pairs); i += 2 {
		p, ok := findParameter(pairs[i])
		if !ok {
			return c, resp.Error("ERR Unknown option or number of arguments for CONFIG SET - '" + string(pairs[i]) + "'")
		}
		seen = append(seen, p)
	}
	for i, p := range seen {
		switch {
		case slices.Contains(seen[:i], p):
			err = settings.Error("duplicate parameter")
		case s.NodeOnly() && (p.replicate != nil || p.isShared(s)):
			err = settings.Error("it belongs to the cluster, so RAFT.NODE cannot set it")
		default:
			err = c.add(s, p, string(pairs[2*i+1]))
		}
		if err != nil {
			return c, configSetFailed(p.name, err)
		}
	}
	return c, nil
}

func configSetFailed(name string, err error) error {
	return resp.Error("ERR CONFIG SET failed (possibly related to argument '" + name + "') - " + err.Error())
}

// PrepareSetting returns the function that validates and applies the node settings of a CONFIG SET
// that covers all nodes.
func (srv *Server) PrepareSetting(sh *session.Shared) clusterwide.PrepareFunc {
	return func(setting clusterwide.Setting) (func(), error) {
		p, ok := findParameter([]byte(setting.Name))
		if !ok || !p.spreads() && !p.fixed { // earlier releases spread the defaults of some settings that are now fixed
			return nil, settings.Error("not a node setting in this release")
		}
		return p.check(srv.noClient(sh), setting.Value)
	}
}

// spreads reports whether p is a node setting that a standalone port changes on all nodes.
func (p *parameter) spreads() bool {
	return p.check != nil && p.parseShared == nil && !p.fixed && !p.perNode
}

// configChange collects the validated changes of a CONFIG SET.
type configChange struct {
	local      []func()              // settings of this node
	everywhere []clusterwide.Setting // those of local that other nodes can have too
	perNode    []func()              // those of local that no other node gets
	shared     []system.Value        // cluster-wide settings
	replicated []func(caller) error  // other replicated changes, such as requirepass
}

func (c *configChange) add(s caller, p *parameter, value string) error {
	switch {
	case p.replicate != nil:
		c.replicated = append(c.replicated, func(s caller) error { return p.replicate(s, value) })
	case p.isShared(s):
		v, err := p.parseShared(value) // if a setting and its alias are both given, the last value wins, as in Redis
		c.shared = append(c.shared, v)
		return err
	case p.check != nil:
		change, err := p.check(s, value)
		change = s.audited(p.name, value, change)
		c.local = append(c.local, change)
		if p.spreads() {
			c.everywhere = append(c.everywhere, clusterwide.Setting{Name: p.name, Value: value})
		} else if p.perNode {
			c.perNode = append(c.perNode, change)
		}
		return err
	default:
		return settings.Error("can't set immutable config")
	}
	return nil
}

// audited returns apply, followed by a record in the audit log if a client asks for the change.
func (s caller) audited(name, value string, apply func()) func() {
	if s.shared.AuditLog == nil || s.Account() == nil {
		return apply
	}
	return func() {
		apply()
		s.shared.AuditLog.NodeSetting(s.Account().Name, s.ClientAddress(), name, value)
	}
}

// replicate commits the changes that affect all nodes.
func (c *configChange) replicate(s caller, args [][]byte) error {
	if len(c.replicated)+len(c.shared) == 0 {
		return nil
	}
	if err := s.AuthorizeLatest(args); err != nil {
		return err
	}
	if len(c.shared) > 0 {
		claim := s.claim("")
		claim.Kind, claim.After = events.Setting, s.shared.Machine.Applied().Index
		if err := s.changeSettings(c.shared); err != nil {
			return err
		}
		for _, v := range c.shared {
			claim.Subject = v.Name
			s.shared.Events.Attribute(claim)
		}
	}
	for _, change := range c.replicated {
		if err := change(s); err != nil {
			return err
		}
	}
	return nil
}
