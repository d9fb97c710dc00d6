package system

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

func TestSettings(t *testing.T) {
	if !slices.IsSortedFunc(settings[:], func(a, b Setting) int { return strings.Compare(a.Name, b.Name) }) {
		t.Fatal("settings are not ordered by name: none is found")
	}
	none := (*State)(nil)
	if got := none.Setting("hash-max-listpack-entries"); got != 512 {
		t.Errorf("without a state: %d", got)
	}
	s, err := none.Apply(SettingsSet(Value{Name: "zset-max-listpack-value", N: 7}, Value{Name: "hash-max-listpack-entries", N: 3}).Args)
	if err != nil {
		t.Fatal(err)
	}
	before := s.Overrides()
	next, err := s.Apply(SettingsSet(Value{Name: "hash-max-listpack-entries", N: 4}, Value{Name: "list-max-listpack-size", N: -5}).Args)
	if err != nil {
		t.Fatal(err)
	}
	if want := []Value{{Name: "hash-max-listpack-entries", N: 3}, {Name: "zset-max-listpack-value", N: 7}}; !slices.Equal(before, want) {
		t.Errorf("the old state has %v, want %v", before, want)
	}
	if want := []Value{{Name: "hash-max-listpack-entries", N: 4}, {Name: "list-max-listpack-size", N: -5}, {Name: "zset-max-listpack-value", N: 7}}; !slices.Equal(next.Overrides(), want) {
		t.Errorf("got %v, want %v", next.Overrides(), want)
	}
	if got := next.Setting("hash-max-listpack-entries"); got != 4 {
		t.Errorf("got %d", got)
	}
	if got := next.Setting("set-max-intset-entries"); got != 512 {
		t.Errorf("one that was not set: %d", got)
	}
}

func TestSettingsRefused(t *testing.T) {
	s, err := (&State{clusterID: "c", version: feature.Settings}).Apply(SettingsSet(Value{Name: "hash-max-listpack-value", N: 5}).Args)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]entry.Command{
		"unknown": SettingsSet(Value{Name: "hash-max-listpack-entries", N: 1}, Value{Name: "nosuch", N: 1}), "alias": SettingsSet(Value{Name: "hash-max-ziplist-entries", N: 1}),
		"too small": SettingsSet(Value{Name: "hash-max-listpack-entries", N: -1}), "too large": SettingsSet(Value{Name: "list-max-listpack-size", N: 1 << 40}),
		"no number": command(cmdSettingsSet, "hash-max-listpack-entries", "x"), "half a pair": command(cmdSettingsSet, "hash-max-listpack-entries"),
		"nothing": command(cmdSettingsSet),
	} {
		if next, err := s.Apply(c.Args); err == nil || next != s {
			t.Errorf("%s: error %v, state changed %v", name, err, next != s)
		}
	}
	for _, bad := range [][]Value{{{Name: "nosuch", N: 1}}, {{Name: "hash-max-listpack-entries", N: -1}}, {{Name: "hash-max-listpack-entries", N: 1}, {Name: "hash-max-listpack-entries", N: 2}}} {
		if _, err := s.WithSettings(bad); err == nil {
			t.Errorf("%v came out of a snapshot", bad)
		}
	}
}

// Older binaries reject settings, so this one must too at their cluster version.
func TestSettingsNeedTheirVersion(t *testing.T) {
	s := &State{clusterID: "c", version: feature.Settings - 1}
	c := SettingsSet(Value{Name: "hash-max-listpack-entries", N: 1})
	if s.CheckSupported(c.Args) == nil {
		t.Error("CheckSupported accepted the command")
	}
	if next, err := s.Apply(c.Args); err == nil || next != s {
		t.Errorf("Apply did not reject the command: %v", err)
	}
	if !ForClients(c.Args) || ForClients(MemberLeft("x").Args) {
		t.Error("ForClients misclassified a command")
	}
}

// A setting added in a later version is unknown below that version.
func TestSettingOfLaterVersion(t *testing.T) {
	old := &State{clusterID: "c", version: feature.Eviction - 1}
	c := SettingsSet(Value{Name: "hash-max-listpack-entries", N: 1}, Value{Name: MaxMemoryPolicy, N: 4})
	if old.CheckSupported(c.Args) == nil {
		t.Error("CheckSupported accepted the command")
	}
	if next, err := old.Apply(c.Args); err == nil || next != old {
		t.Errorf("Apply did not reject the command: %v", err)
	}
	now := apply(t, old, ClusterVersion(feature.Eviction), c)
	if got := Policies[now.Setting(MaxMemoryPolicy)]; got != "allkeys-lru" || now.CheckSupported(c.Args) != nil {
		t.Errorf("in the version that brought it: %s, %v", got, now.CheckSupported(c.Args))
	}
	if got := Policies[old.Setting(MaxMemoryPolicy)]; got != NoEviction {
		t.Errorf("by default %s", got)
	}
}

// Below their version, the lrm policies get the error with which older binaries reject them.
func TestPolicyOfLaterVersion(t *testing.T) {
	old := &State{clusterID: "c", version: feature.EvictByModification - 1}
	for n, want := range map[int64]string{8: "setting maxmemory-policy cannot be 8", 9: "setting maxmemory-policy cannot be 9"} {
		c := SettingsSet(Value{Name: MaxMemoryPolicy, N: n})
		if next, err := old.Apply(c.Args); err == nil || err.Error() != want || next != old || old.CheckSupported(c.Args) == nil {
			t.Errorf("%s: got %v, want %q", Policies[n], err, want)
		}
		if now := apply(t, old, ClusterVersion(feature.EvictByModification), c); now.Setting(MaxMemoryPolicy) != n || now.CheckSupported(c.Args) != nil {
			t.Errorf("%s is not set in the version that adds it", Policies[n])
		}
	}
}
