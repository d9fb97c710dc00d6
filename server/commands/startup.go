package commands

import (
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/settings"
)

// SetAtStartup validates a setting as CONFIG SET does. It applies a node's setting, and keeps a
// cluster-wide setting for InitialSettings. It must be called before any command runs.
func (srv *Server) SetAtStartup(sh *session.Shared, name, value string) error {
	p, ok := findParameter([]byte(name))
	if !ok {
		return settings.Error("unknown setting")
	}
	var c configChange
	if err := c.add(srv.noClient(sh), p, value); err != nil {
		return err
	}
	for _, apply := range c.local {
		apply()
	}
	srv.initial = append(srv.initial, c.shared...)
	return nil
}

// InitialSettings returns the cluster-wide settings passed to SetAtStartup.
func (srv *Server) InitialSettings() []system.Value { return srv.initial }

// report returns a setting's value for CONFIG GET.
func (p *parameter) report(s caller) string {
	if value, ok := s.srv.Reported[p.name]; ok {
		return value
	}
	return p.get(s)
}

// reports reports whether Reported has the given value for a setting.
func (s caller) reports(name, value string) bool {
	reported, ok := s.srv.Reported[name]
	return ok && reported == value
}

// ClusterValue returns the form in which the log stores a value. ok is false if the setting is not
// cluster-wide, or the value is invalid.
func ClusterValue(name, value string) (v system.Value, ok bool) {
	p, ok := findParameter([]byte(name))
	if !ok || p.parseShared == nil {
		return v, false
	}
	v, err := p.parseShared(value)
	return v, err == nil
}

// ClusterText is the inverse of ClusterValue.
func ClusterText(v system.Value) string {
	if v.Name == system.NotifyKeyspaceEvents {
		return fsm.Class(v.N).String()
	}
	return settings.Find(v.Name).Format(v)
}
