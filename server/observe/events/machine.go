package events

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/server/users"
)

// notice records an entry's destructive commands, and its changes to members, groups and users. Entries
// that are replayed after a restart appear in the timeline but are not logged again.
func (t *Timeline) notice(n *fsm.Notice) {
	record := func(kind Kind, subject, text string) {
		e := Event{Kind: kind, Text: text, Index: n.Index, subject: subject}
		if n.Time > 0 {
			e.Time = time.UnixMilli(n.Time)
		}
		if n.Replayed {
			t.Add(e)
		} else {
			t.record(e)
		}
	}
	for _, f := range n.Flushes {
		record(Destructive, Command(f.Args), f.Text)
		t.lastFlush.Store(n.Index)
	}
	diffSettings(n.Before, n.After, func(name, text string) { record(Setting, name, text) })
	diffMembers(n.Before, n.After, func(id, text string) { record(Membership, id, text) })
	diffGroups(n.Before.Shards(), n.After.Shards(), func(text string) { record(Sharding, "", text) })
	diffUsers(n.Before.Users(), n.After.Users(), func(name, text string) { record(ACL, name, text) })
}

// Command returns the Claim.Subject of a command that is destructive, or whose script is. It is a
// hash of the size and the start of the first arguments, so its cost is bounded.
func Command(args [][]byte) string {
	const maxArgs, maxBytes = 64, 1024
	h := sha256.New()
	for _, arg := range args[:min(len(args), maxArgs)] {
		fmt.Fprintf(h, "%d:%s", len(arg), arg[:min(len(arg), maxBytes)])
	}
	return string(h.Sum(nil))
}

// diffSettings reports the replicated settings, none of which is secret.
func diffSettings(before, after *system.State, report func(name, text string)) {
	for _, v := range after.Overrides() {
		if old, set := before.Value(v.Name); set && old == v {
			continue
		}
		value := fmt.Sprint(v.N)
		if v.Name == system.NotifyKeyspaceEvents {
			value = fmt.Sprintf("%q", fsm.Class(v.N))
		} else if d := settings.Find(v.Name); d != nil {
			value = d.Format(v)
		}
		report(v.Name, v.Name+" set to "+value)
	}
}

func diffMembers(before, after *system.State, report func(id, text string)) {
	for _, m := range after.Members() {
		role := ""
		if m.Learner {
			role = " as a learner"
		}
		switch old, existed := before.Member(m.ID); {
		case !existed:
			report(m.ID, fmt.Sprintf("%s added at %s%s", m.ID, m.Raft, role))
		case old.Raft != m.Raft && strings.HasSuffix(m.Raft, ":0"):
			report(m.ID, m.ID+" runs without a Raft port")
		case old.Raft != m.Raft || old.Learner != m.Learner:
			report(m.ID, fmt.Sprintf("%s is now at %s%s", m.ID, m.Raft, role))
		}
	}
	for _, m := range before.Members() {
		if _, exists := after.Member(m.ID); !exists {
			report(m.ID, m.ID+" removed")
		}
	}
}

func diffUsers(before, after *system.Users, report func(name, text string)) {
	for u := range before.Diff(after) {
		if users.IsMarker(u.Name) {
			continue
		}
		if u.Rules == "" || u.Rules == users.Tombstone {
			report(u.Name, "user "+u.Name+" deleted")
		} else {
			report(u.Name, "user "+u.Name+" set to "+redact(u.Rules))
		}
	}
}

// redact returns stored ACL rules on one line, without passwords or their hashes.
func redact(rules string) string {
	list := strings.Split(strings.TrimPrefix(users.Unmarked(rules), "as-given\n"), "\n") // the storage format's marker is not a rule
	for i, rule := range list {
		if rule != "" && strings.IndexByte("#!><", rule[0]) >= 0 {
			list[i] = rule[:1] + "(redacted)"
		}
	}
	return strings.Join(list, " ")
}
