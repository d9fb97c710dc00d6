package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// An Override is a value in a node's configuration that is not in force, because the cluster has another.
// Only Name is set for a password.
type Override struct {
	Name       string `json:"name"`
	Source     string `json:"source,omitempty"` // where the value is configured
	Configured string `json:"configured,omitempty"`
	InForce    string `json:"in_force,omitempty"`
}

// Command returns the command that puts the configured value into force.
func (o Override) Command() string {
	return "CONFIG SET " + o.Name + " " + cmp.Or(o.Configured, "PASSWORD")
}

// checkSettings reports each overridden value once, with all nodes that have it, and the ignored settings.
func (r *Report) checkSettings() {
	var overrides []Override
	var ignored, ignoring []string
	nodes := map[Override][]string{}
	for _, m := range r.reporting() {
		for _, o := range m.Node.Overrides {
			if nodes[o] = append(nodes[o], m.ID); len(nodes[o]) == 1 {
				overrides = append(overrides, o)
			}
		}
		if len(m.Node.Ignored) > 0 {
			ignored, ignoring = append(ignored, m.Node.Ignored...), append(ignoring, m.ID)
		}
	}
	for _, o := range overrides {
		cause := fmt.Sprintf("The configuration of %s sets %s to %s (%s), but the cluster's value, %s, takes precedence.",
			list(nodes[o]), o.Name, o.Configured, o.Source, o.InForce)
		if o.Configured == "" {
			cause = fmt.Sprintf("The configuration of %s sets %s, but the cluster's value takes precedence.", list(nodes[o]), o.Name)
		}
		r.add(Finding{
			Code: SettingOverridden, Severity: Notice, Nodes: nodes[o], Cause: cause,
			Next: "To apply the configured value, run: " + o.Command() + " (a restart does not apply it). Otherwise, update the configuration.",
		})
	}
	if slices.Sort(ignored); len(ignored) > 0 {
		r.add(Finding{
			Code: SettingIgnored, Severity: Notice, Nodes: ignoring,
			Cause: fmt.Sprintf("These Redis settings have no effect on %s: %s.", list(ignoring), strings.Join(slices.Compact(ignored), ", ")),
			Next:  "The node works without them. To clear this notice, remove them from the configuration or set their defaults.",
		})
	}
}
