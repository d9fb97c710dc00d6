package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A Setting describes a cluster-wide setting or a user on one node. It never holds rules or passwords.
type Setting struct {
	Name    string `json:"name"` // of the setting, or "user " and that of the user
	InForce string `json:"in_force"`
	Reason  string `json:"reason"`           // where the value in force comes from
	Stored  bool   `json:"stored,omitempty"` // the cluster has one value for all nodes
	// Configured is the value in the node's configuration, and Source is where it is given. Both are empty for a user.
	Configured string `json:"configured,omitempty"`
	Source     string `json:"source,omitempty"`
	// Overridden is set if the cluster's value is later than the configured one, and Pending if it is the other way
	// around but the edit is not committed yet.
	Overridden bool `json:"overridden,omitempty"`
	Pending    bool `json:"pending,omitempty"`
	// DiffersOn lists the members of the group whose configurations disagree with this node's.
	DiffersOn []string `json:"differs_on,omitempty"`
}

// An Override is a value in a node's configuration that is not in force, because the cluster has a later one.
// Only Name and Reason are set for a password or a user.
type Override struct {
	Name       string `json:"name"`
	Source     string `json:"source,omitempty"` // where the value is configured
	Configured string `json:"configured,omitempty"`
	InForce    string `json:"in_force,omitempty"`
	Reason     string `json:"reason,omitempty"` // as in Setting
}

// OverridesOf returns the overridden values in list.
func OverridesOf(list []Setting) (overrides []Override) {
	for _, s := range list {
		if s.Configured == "" {
			s.InForce = ""
		}
		if s.Overridden {
			overrides = append(overrides, Override{s.Name, s.Source, s.Configured, s.InForce, s.Reason})
		}
	}
	return overrides
}

// Command returns the command that puts the configured value into force.
func (o Override) Command() string {
	if strings.HasPrefix(o.Name, "user ") {
		return "ACL LOAD or ACL SETUSER"
	}
	return "CONFIG SET " + o.Name + " " + cmp.Or(o.Configured, "PASSWORD")
}

// checkSettings reports each overridden value once, with all nodes that have it, and the ignored settings.
func (r *Report) checkSettings() {
	r.checkEdits()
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
		cause := fmt.Sprintf("The configuration of %s sets %s to %s (%s), but the cluster's value, %s, is in force.",
			list(nodes[o]), o.Name, o.Configured, o.Source, o.InForce)
		if o.Configured == "" {
			cause = fmt.Sprintf("The configuration of %s sets %s, but the cluster's value is in force.", list(nodes[o]), o.Name)
		}
		if o.Reason != "" {
			cause += " It comes from " + o.Reason + "."
		}
		r.add(Finding{
			Code: SettingOverridden, Severity: Notice, Nodes: nodes[o], Cause: cause,
			Next: "To apply the configured value, run: " + o.Command() + " (a restart applies only edits). Otherwise, update the configuration.",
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

// checkEdits reports the edits that are not committed yet, and the configurations that disagree. A disagreement is only a
// notice while one value is in force, because every rolling restart with an edit passes through it.
func (r *Report) checkEdits() {
	var names, unstored, nodes []string
	severity := Notice
	for _, m := range r.reporting() {
		var pending []string
		for _, s := range m.Node.Settings {
			if s.Pending {
				pending = append(pending, s.Name)
			}
			if len(s.DiffersOn) == 0 || !s.Stored && s.Configured == "" { // checkAccess reports such a user
				continue
			}
			names, nodes = append(names, s.Name), append(append(nodes, m.ID), s.DiffersOn...)
			if !s.Stored && r.isVoter(m.ID) && slices.ContainsFunc(s.DiffersOn, r.isVoter) {
				severity, unstored = Warning, append(unstored, s.Name)
			}
		}
		if len(pending) > 0 {
			r.add(Finding{
				Code: SettingPending, Severity: Warning, Nodes: []string{m.ID},
				Cause: fmt.Sprintf("%s serves no data until the cluster has committed the edits of its configuration: %s.", m.ID, strings.Join(pending, ", ")),
				Next:  "That needs a quorum, and with several groups the home group. The node's log names any other cause.",
			})
		}
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	cause := fmt.Sprintf("The configurations of %s disagree on %s.", list(nodes), strings.Join(slices.Compact(names), ", "))
	if severity == Warning {
		slices.Sort(unstored)
		cause += fmt.Sprintf(" The cluster has stored no value for %s, so the one in force changes with the leader.", strings.Join(slices.Compact(unstored), ", "))
	}
	r.add(Finding{
		Code: SettingsDiffer, Severity: severity, Nodes: nodes, Cause: cause,
		Next: "Give all nodes the same values, and restart those that you have edited. raftkv config shows which value is in force.",
	})
}

func (r *Report) isVoter(id string) bool {
	return slices.ContainsFunc(r.Members, func(m Member) bool { return m.ID == id && m.Voter })
}
