package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// notified records m's notifications and returns a function that checks them.
func notified(t *testing.T, m *Machine) (want func(what, want string)) {
	var got []string
	m.OnNotifications(0, func(classes Class, told []Notification) {
		for _, n := range told {
			got = append(got, fmt.Sprintf("%s %s@%d by %d", n.Event, n.Key, n.DB, n.Client))
		}
	})
	return func(what, want string) {
		t.Helper()
		if g := strings.Join(got, ", "); g != want {
			t.Errorf("%s: got %q, want %q", what, g, want)
		}
		got = nil
	}
}

func notifyAbout(letters string) entry.Command {
	classes, _ := ParseClasses(letters)
	return system.SettingsSet(system.Value{Name: system.NotifyKeyspaceEvents, N: int64(classes)})
}

// The setting takes effect at its log position and survives a snapshot.
func TestNotificationsFollowTheSetting(t *testing.T) {
	r := newRig(t)
	want := notified(t, r.m)
	r.do("SET a 1")
	want("by default", "")
	r.apply(entry.Proposal{Commands: writes("SET a 1")}, entry.Proposal{System: true, Commands: []entry.Command{notifyAbout("KE$")}},
		entry.Proposal{DB: 3, Client: 7, Commands: writes("SET b 1 EX 100", "DEL b")})
	want("set within an entry", "set b@3 by 7")
	r.m = r.copy()
	want = notified(t, r.m)
	r.do("SET a 1", "RPUSH l 1")
	want("after a snapshot", "set a@0 by 0")
	r.system(notifyAbout("$"))
	r.do("SET a 1")
	want("no channels", "")
	r.system(notifyAbout("Ex"))
	r.do("SET a 1 PX 10", "SET b 1")
	want("only expiries", "")
	r.now += 10
	r.apply()
	want("a time that has come", "expired a@0 by 0")
}

// The node's own flag applies until the cluster has a setting.
func TestNotificationsFallBackToNodeSetting(t *testing.T) {
	r := newRig(t)
	told := 0
	r.m.OnNotifications(ByEvent|keyspace.Strings, func(classes Class, _ []Notification) { told++ })
	r.do("SET a 1")
	if got := r.m.NotifyClasses().String(); told != 1 || got != "$E" {
		t.Errorf("%d calls, with the classes %s", told, got)
	}
	r.system(notifyAbout(""))
	r.do("SET a 1")
	if got := r.m.NotifyClasses(); told != 1 || got != 0 {
		t.Errorf("after the cluster's setting: %d calls, with the classes %s", told, got)
	}
}

// A read reports each missing key once.
func TestMissesNotify(t *testing.T) {
	r := newRig(t)
	r.do("SET a 1 PX 10")
	want := notified(t, r.m)
	get := func(now int64) error {
		p := entry.Proposal{Client: 7, Commands: writes("MGET a b")}
		return r.m.Read(&p, now, resp.NewWriter(2, nil))
	}
	if err := get(r.now); err != nil {
		t.Fatal(err)
	}
	want("by default", "")
	r.system(notifyAbout("Km"))
	if err := get(r.now + 10); err != ErrTickNeeded {
		t.Fatal(err)
	}
	want("the log does not know that a has expired", "")
	if err := get(r.now); err != nil {
		t.Fatal(err)
	}
	want("a read", "keymiss b@0 by 7")
}

// Entries replayed at startup send no notifications.
func TestReplaysDoNotNotify(t *testing.T) {
	r := newRig(t)
	r.system(notifyAbout("KEA"))
	want := notified(t, r.m)
	r.m.SuppressReplay(func(index uint64) bool { return index <= r.index && index < 4 })
	r.do("SET old 1")
	r.do("SET new 1")
	want("after a start", "set new@0 by 0")
}

func TestNewClassesAreGated(t *testing.T) {
	for _, letter := range "ocaSTIV" {
		r, set := rigAt(t, feature.SubkeyEvents-1), notifyAbout("KEA"+string(letter))
		if got := r.system(set); r.m.CheckSupported(set.Args) == nil || !strings.Contains(got, "notify-keyspace-events cannot be") {
			t.Errorf("%c before its version: %s", letter, got)
		}
		r.want("the former letters", r.system(notifyAbout("KEAmn")), "+OK")
		r.system(system.ClusterVersion(feature.SubkeyEvents))
		r.want(string(letter), r.system(set), "+OK")
		if got, want := r.copy().NotifyClasses(), r.m.NotifyClasses(); got != want {
			t.Errorf("%c: got %d from a snapshot, want %d", letter, got, want)
		}
	}
}

func TestExpiredFieldsAreNamedAndCounted(t *testing.T) {
	r := newRig(t)
	r.do("HSET h a 1 b 2 c 3 d 4 e 5", "HPEXPIRE h 10 FIELDS 2 a b", "HPEXPIRE h 20 FIELDS 2 c d", "HPEXPIRE h 0 FIELDS 2 e none", "SET k v PX 10")
	var got []string
	r.m.OnNotifications(ByEventFields|keyspace.Hashes, func(_ Class, told []Notification) {
		for _, n := range told {
			got = append(got, fmt.Sprintf("%s %s %s", n.Event, n.Key, slices.Collect(n.Fields)))
		}
	})
	for range 2 {
		r.now += 10
		r.apply()
	}
	r.want("notifications", strings.Join(got, ", "), "hexpired h [a b], hexpired h [c d]")
	s := r.m.Stats()
	r.want("counts", fmt.Sprint(s.ExpiredFields, s.ExpiredFieldsActive, s.Expired, s.ExpiredActive), "5 4 1 1")
}
