package auditlog

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
)

// A describer turns the actions of one entry into records. Their order must be the same on all nodes and after a restart,
// because Seq identifies a record.
type describer struct {
	time       time.Time
	action     *fsm.Action // being described
	records    []Record
	configured map[string]string // see Log.configured
	bootstraps bool              // the entry creates the cluster, so its version is not an upgrade
}

// add appends a record of the current action. fields alternates between names and values.
func (d *describer) add(event string, fields ...any) {
	a := d.action
	r := Record{Time: d.time, Event: event}
	if a.Origin != nil {
		r.User, r.Address = a.Origin.User, a.Origin.Address
	}
	if a.Err != nil {
		r.Outcome = Failed
	} else if a.RolledBack {
		r.Outcome = RolledBack
	}
	for ; len(fields) > 0; fields = fields[2:] {
		r.Fields = append(r.Fields, Field{fields[0].(string), fields[1]})
	}
	if a.Scripted {
		r.Fields = append(r.Fields, Field{"via", "script"})
	} else if a.Imported {
		r.Fields = append(r.Fields, Field{"via", "import"})
	}
	if a.Count > 1 {
		r.Fields = append(r.Fields, Field{"count", a.Count})
	}
	d.records = append(d.records, r)
}

func (d *describer) describe(a *fsm.Action) {
	switch d.action = a; a.Kind {
	case fsm.FlushAction:
		d.flush(a)
	case fsm.IndexAction:
		d.add("index", "command", strings.ToLower(a.Name), "name", string(a.Args[1]))
	case fsm.OmittedAction:
		d.add("flush", "command", "other")
	case fsm.ImportAction:
		d.importStep(a)
	case fsm.FunctionAction:
		if command := "function|" + strings.ToLower(a.Name); a.Err != nil { // the error may quote the source
			d.add("function", "command", command)
		} else {
			d.libraries(a.Libraries, "command", command)
		}
	case fsm.SystemAction:
		d.system(a)
	}
}

func (d *describer) flush(a *fsm.Action) {
	switch {
	case a.Name == "FLUSHDB":
		d.add("flush", "command", "flushdb", "db", a.DB)
	case a.Name == "SWAPDB":
		first, _ := strconv.Atoi(string(a.Args[1])) // the command has succeeded
		second, _ := strconv.Atoi(string(a.Args[2]))
		d.add("flush", "command", "swapdb", "db", first, "other_db", second)
	case len(a.Args) > 1: // names what it has dropped
		d.add("flush", "command", strings.ToLower(a.Name), "name", string(a.Args[1]))
	default:
		d.add("flush", "command", strings.ToLower(a.Name))
	}
}

// importStep leaves out an import's owner, which authorizes its steps.
func (d *describer) importStep(a *fsm.Action) {
	arg := func(i int) string { return string(a.Args[i][:min(len(a.Args[i]), maxText+1)]) }
	switch {
	case a.Err != nil:
		d.add("import", "action", strings.ToLower(a.Name))
	case a.Name == "OPEN":
		d.add("import", "action", "open", "name", arg(2), "mode", strings.ToLower(arg(4)))
	case a.Name == "CLEAR":
		d.add("import", "action", "clear", "name", arg(2), "slots", arg(7)+"-"+arg(8), "prefix", arg(9))
	default:
		d.add("import", "action", "close", "name", arg(2))
	}
}

func (d *describer) libraries(change [2]script.Libraries, fields ...any) {
	before := make(map[string][]byte)
	old, next := change[0].Unshared(change[1])
	for _, l := range old {
		before[l.Name] = l.Code
	}
	add := func(action, name string) {
		d.add("function", slices.Concat(fields, []any{"action", action, "library", name})...)
	}
	for _, l := range next {
		if code, existed := before[l.Name]; !existed {
			add("add", l.Name)
		} else if !bytes.Equal(code, l.Code) {
			add("update", l.Name)
		}
		delete(before, l.Name)
	}
	for _, l := range old {
		if _, gone := before[l.Name]; gone {
			add("remove", l.Name)
		}
	}
}

func (d *describer) system(a *fsm.Action) {
	before, after := a.Before, a.After
	if a.Err != nil {
		if a.Origin != nil && len(a.Args) > 0 {
			d.add("refused", "change", strings.ToLower(string(a.Args[0])))
		}
		return
	}
	if before.ClusterID() != after.ClusterID() {
		d.add("bootstrap")
		d.bootstraps = true
	}
	if before.Version() != after.Version() && !d.bootstraps {
		d.add("upgrade", "from", before.Version(), "to", after.Version())
	}
	d.users(before.Users(), after.Users())
	d.settings(before, after)
	d.members(before, after)
	d.oldMembers(before.Pending(), after.Pending())
	d.tokens(before, after)
	d.groups(before.Shards(), after.Shards())
	if !a.Libraries[0].Same(a.Libraries[1]) {
		d.libraries(a.Libraries)
	}
}

func (d *describer) users(before, after *system.Users) {
	for u := range before.Diff(after) {
		if users.IsMarker(u.Name) {
			continue
		}
		name := userName(u)
		if u.Rules == "" || u.Rules == users.Tombstone {
			d.add("user", "action", "remove", "name", name)
			continue
		}
		old, logged := before.Get(u.Name)
		if !logged {
			old.Rules = d.configured[u.Name]
		}
		_, oldPasswords := splitRules(old.Rules)
		rules, passwords := splitRules(u.Rules)
		action := "update"
		if old.Rules == "" && u.Name != users.Default || old.Rules == users.Tombstone {
			action = "add"
		}
		d.add("user", "action", action, "name", name, "rules", rules,
			"passwords", len(passwords), "passwords_changed", !slices.Equal(oldPasswords, passwords))
	}
}

// userName hides the password that becomes the name if ACL SETUSER lacks one.
func userName(u system.User) string {
	if isPasswordRule(u.Name) {
		return "(redacted)"
	}
	return u.Name
}

func isPasswordRule(rule string) bool { return rule != "" && strings.IndexByte("#!><", rule[0]) >= 0 }

// splitRules separates the password hashes from a user's other stored rules.
func splitRules(stored string) (text wholeText, passwords []string) {
	var rules []string
	for rule := range strings.SplitSeq(strings.TrimPrefix(users.Unmarked(stored), "as-given\n"), "\n") { // the format's marker is not a rule
		if isPasswordRule(rule) {
			passwords = append(passwords, rule)
		} else {
			rules = append(rules, rule)
		}
	}
	return wholeText(strings.Join(rules, " ")), passwords
}

// settings describes the replicated settings, none of which is secret.
func (d *describer) settings(before, after *system.State) {
	add := func(name string) {
		v, _ := after.Value(name)
		value := v.Word()
		if name == system.NotifyKeyspaceEvents {
			value = fsm.Class(v.N).String()
		} else if s := settings.Find(name); s != nil {
			value = s.Format(v)
		}
		d.add("setting", "scope", "cluster", "name", name, "value", value)
	}
	for _, v := range after.Overrides() {
		if old, set := before.Value(v.Name); !set || old != v {
			add(v.Name)
		}
	}
	for _, v := range before.Overrides() {
		if _, set := after.Override(v.Name); !set {
			add(v.Name)
		}
	}
}

func (d *describer) members(before, after *system.State) {
	for _, m := range after.Members() {
		old, existed := before.Member(m.ID)
		action := "add"
		if existed {
			action = "update"
		}
		if old != m {
			d.add("member", "action", action, "name", m.ID, "raft", m.Raft, "resp", m.RESP, "learner", m.Learner)
		}
	}
	for _, m := range before.Members() {
		if _, exists := after.Member(m.ID); !exists {
			d.add("member", "action", "remove", "name", m.ID)
		}
	}
}

// oldMembers describes the members of a replaced cluster that have acknowledged the promotion, or were forgotten.
func (d *describer) oldMembers(before, after []system.OldMember) {
	for _, m := range before {
		if !slices.Contains(after, m) {
			d.add("notice", "name", m.ID, "former_cluster", m.Cluster, "retires", m.NewDir == "")
		}
	}
}

// tokens names join tokens by their IDs in RAFT.TOKEN LIST.
func (d *describer) tokens(before, after *system.State) {
	old, wasRequired := before.Tokens()
	next, required := after.Tokens()
	if wasRequired && !required {
		d.add("token", "action", "off")
		return
	}
	if slices.Equal(old, next) {
		return
	}
	old, next = system.Unspent(old), system.Unspent(next)
	for _, t := range next {
		if !slices.Contains(old, t) {
			d.add("token", "action", "add", "name", t.ID())
		}
	}
	for _, t := range old {
		if !slices.Contains(next, t) { // used or expired
			d.add("token", "action", "remove", "name", t.ID())
		}
	}
}
