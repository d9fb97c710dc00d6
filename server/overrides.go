package server

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/commands"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// configuredValues compares the cluster-wide settings in the node's configuration with the cluster's
// values, which take precedence. It is safe for concurrent use, and never waits for the state machine.
type configuredValues struct {
	values  atomic.Pointer[[]configuredValue]
	ignored atomic.Pointer[[]string]     // see Startup.Ignored
	cluster atomic.Pointer[system.State] // as of the last change of a setting
}

type configuredValue struct {
	system.Value
	source string
}

// set records the cluster-wide settings in list.
func (c *configuredValues) set(list []Directive) {
	var values []configuredValue
	for _, d := range list {
		if v, ok := commands.ClusterValue(d.Name, strings.Join(d.Args, " ")); ok {
			values = append(values, configuredValue{v, d.Source})
		}
	}
	slices.SortFunc(values, func(a, b configuredValue) int { return strings.Compare(a.Name, b.Name) })
	c.values.Store(&values)
}

// overrides returns the configured values that are not in force, sorted by name.
func (c *configuredValues) overrides() (list []diagnosis.Override) {
	values := c.values.Load()
	if values == nil {
		return nil
	}
	text := func(v system.Value) string { return cmp.Or(commands.ClusterText(v), `""`) }
	for _, v := range *values {
		if inForce, isSet := c.cluster.Load().Value(v.Name); isSet && inForce != v.Value {
			list = append(list, diagnosis.Override{
				Name: v.Name, Source: v.source, Configured: text(v.Value), InForce: text(inForce),
			})
		}
	}
	return list
}

// logOverrides warns of each configured value that is not in force. Package users does so for passwords.
func (s *Server) logOverrides() {
	if !s.shared.Home.AwaitCopy(s.shared.Stopping) {
		return
	}
	for _, o := range s.configured.overrides() {
		s.shared.Log.Warn("configured value is ignored because the cluster already has one; change it with CONFIG SET",
			"setting", o.Name, "configured", o.Configured, "cluster", o.InForce, "source", o.Source, "apply", o.Command())
	}
}

// describeSettings reports the parts of the node's configuration that have no effect.
func (s *Server) describeSettings(n *diagnosis.Node) {
	n.Overrides, n.Ignored = s.configured.overrides(), s.shared.Settings.Ignored()
	if more := s.configured.ignored.Load(); more != nil {
		n.Ignored = append(n.Ignored, *more...)
	}
	if s.shared.Users.PasswordOverridden() {
		n.Overrides = append(n.Overrides, diagnosis.Override{Name: "requirepass"})
	}
}
