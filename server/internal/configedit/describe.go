package configedit

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
)

// maxDescribedUsers limits the users in a description, which is part of every status.
const maxDescribedUsers = 100

// What a description shows in place of a user's rules and passwords.
const (
	asConfigured = "(as configured)"
	otherwise    = "(not as configured)"
	absent       = "(none)"
)

// Describe reports the value in force, and the reason for it, of each setting that is configured or stored, and of the
// default user. Of the other configured users, it reports those that need attention. It never waits for the state machine.
func (t *Tracker) Describe() (list []diagnosis.Setting) {
	v, r := t.view(), t.current()
	names := slices.AppendSeq(slices.Collect(maps.Keys(r.Items)), maps.Keys(r.Pending))
	for _, value := range v.state.Overrides() {
		if d := settings.Find(value.Name); d != nil && d.Scope == settings.Cluster {
			names = append(names, settingPrefix+value.Name)
		}
	}
	for _, item := range itemsOf(users.Default) {
		if d, _ := v.inForce(item); d != "" {
			names = append(names, item)
		}
	}
	slices.Sort(names)
	described := 0
	for _, item := range slices.Compact(names) {
		s := t.describe(v, item, r.Items[item])
		if _, s.Pending = r.Pending[item]; s.Pending {
			s.Overridden = false
		}
		if strings.HasPrefix(item, userPrefix) {
			if !s.Pending && !s.Overridden && len(s.DiffersOn) == 0 || described == maxDescribedUsers {
				continue
			}
			described++
		}
		list = append(list, s)
	}
	return list
}

// describe describes an item whose configured value has the digest own.
func (t *Tracker) describe(v *view, item, own string) diagnosis.Setting {
	inForce, stored := v.inForce(item)
	s := diagnosis.Setting{Name: t.own.label(item), Stored: stored, Overridden: stored && own != "" && !describes(own, inForce)}
	_, isUser := userOf(item)
	switch {
	case !isUser:
		value, _ := v.state.Value(s.Name)
		if c, ok := t.own.Settings[s.Name]; ok {
			if s.Configured, s.Source = t.cfg.Format(c.Value), c.Source; !stored && settings.Find(s.Name).HasNodeValue() {
				value = c.Value
			}
		}
		s.InForce = t.cfg.Format(value)
	case stored && inForce == "":
		s.InForce = absent
	case stored && !describes(own, inForce):
		s.InForce = otherwise
	default:
		s.InForce = asConfigured
	}
	if s.Name == "requirepass" { // during a rotation, the configured password is one of several
		s.Overridden = s.Overridden && t.cfg.Users.PasswordOverridden()
	}
	s.Reason = v.reason(item, own)
	// Without a stored value, a setting differs between the voters, which may lead, even if only one of them has it.
	lackingCounts := !isUser && !stored && settings.Find(s.Name) != nil && settings.Find(s.Name).HasNodeValue()
	for _, m := range v.members {
		theirs, _ := v.state.Configs().Of(m.ID)
		if d := theirs.Get(item).Digest; own != "" && m.ID != v.node && d != own && (d != "" || lackingCounts && v.hasRecords() && !m.Learner) {
			s.DiffersOn = append(s.DiffersOn, m.ID)
		}
	}
	return s
}

// reason says where the value in force comes from.
func (v *view) reason(item, own string) string {
	inForce, stored := v.inForce(item)
	switch {
	case !stored && own == "":
		return "the default"
	case !stored, own != "" && describes(own, inForce):
		return "this node's configuration"
	case v.cameFromEdit(item):
		return "an edit of the configuration of " + v.state.Configs().LastEdit(item).Node
	}
	for _, m := range v.members {
		if theirs, _ := v.state.Configs().Of(m.ID); inForce != "" && describes(theirs.Get(item).Digest, inForce) && m.ID != v.node {
			return "the configuration of " + m.ID
		}
	}
	command := "CONFIG SET"
	if _, isUser := userOf(item); isUser {
		command = "an ACL command"
	}
	if item == passwordItem {
		command += ", CONFIG SET"
	}
	return command + " or another configuration"
}

// label returns the name under which an operator knows an item.
func (c *Configuration) label(item string) string {
	switch name, isUser := userOf(item); {
	case item == passwordItem && c.usesRequirePass():
		return "requirepass"
	case name == users.Default:
		return userPrefix + name + " (" + item + ")"
	case isUser:
		return userPrefix + name
	}
	return strings.TrimPrefix(item, settingPrefix)
}

// Preview returns what Describe last returned on the node with this directory, and marks as pending the items that a start
// with c would take for edits. format is as in Config. The error wraps fs.ErrNotExist if the node has no record.
func Preview(dir Directory, c *Configuration, format func(system.Value) string) ([]diagnosis.Setting, error) {
	last, err := dir.read()
	if err != nil {
		return nil, err
	}
	list := last.InForce
	for i := range list { // ACL SAVE may have defined the default user since
		if list[i].Name == "requirepass" && !c.usesRequirePass() {
			list[i].Name = c.label(passwordItem)
		}
	}
	for _, item := range slices.Sorted(maps.Keys(dir.atStart(last, c).Pending)) {
		name := c.label(item)
		i := slices.IndexFunc(list, func(s diagnosis.Setting) bool { return s.Name == name })
		if i < 0 {
			s := diagnosis.Setting{Name: name, InForce: absent, Reason: "the default"}
			if _, isUser := userOf(item); !isUser {
				value, _ := new(system.State).Value(name)
				s.InForce = format(value)
			} else if last.Items[item] != "" {
				s.Reason = "this node's configuration"
			}
			i, list = len(list), append(list, s)
		}
		if s := &list[i]; s.InForce == asConfigured || s.InForce == absent && last.Items[item] != "" && !s.Stored {
			s.InForce = "(as before the edit)"
		}
		list[i].Pending, list[i].Overridden = true, false
	}
	slices.SortFunc(list, func(a, b diagnosis.Setting) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}
