package system

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

func TestClusterVersion(t *testing.T) {
	s := apply(t, nil, ClusterInit("u"), MemberSet(Member{ID: "a"}))
	if s.Version() != feature.First {
		t.Errorf("a cluster begins at version %d, want %d", s.Version(), feature.First)
	}
	raised := apply(t, s, ClusterVersion(feature.Newest), ClusterVersion(feature.Newest))
	if raised.Version() != feature.Newest || raised.ClusterID() != "u" || len(raised.Members()) != 1 {
		t.Errorf("raised: version %d, %+v", raised.Version(), raised)
	}
	if s.Version() != feature.First {
		t.Error("an immutable State was modified")
	}
	if kept := apply(t, raised, MemberSet(Member{ID: "b"}), MemberLeft("a"), ClusterInit("u")); kept.Version() != feature.Newest {
		t.Errorf("other commands made it version %d", kept.Version())
	}
	for _, tt := range []struct {
		name string
		from *State
		cmd  entry.Command
		want error // nil matches any error
	}{
		{"lower", raised, ClusterVersion(feature.First), nil},
		{"none", raised, ClusterVersion(0), nil},
		{"no number", raised, command(cmdClusterVersion, "x"), nil},
		{"a number that no batch can have", raised, command(cmdClusterVersion, "65536"), nil},
		{"no word", raised, command(cmdClusterVersion), nil},
		{"no cluster", nil, ClusterVersion(feature.Newest), nil},
		{"unknown here", s, ClusterVersion(feature.Newest + 1), entry.ErrVersion},
	} {
		after, err := tt.from.Apply(tt.cmd.Args)
		if err == nil || after != tt.from || tt.want != nil && !errors.Is(err, tt.want) || tt.want == nil && errors.Is(err, entry.ErrVersion) {
			t.Errorf("%s: got %v", tt.name, err)
		}
	}
}

func TestRaisesTo(t *testing.T) {
	for _, tt := range []struct {
		cmd  entry.Command
		want uint64
	}{
		{ClusterVersion(7), 7}, {command(cmdClusterVersion, "65536"), 0}, {command(cmdClusterVersion), 0}, {MemberLeft("7"), 0}, {entry.Command{}, 0},
	} {
		if got := RaisesTo(&tt.cmd); got != tt.want {
			t.Errorf("%q raises to %d, want %d", tt.cmd.Args, got, tt.want)
		}
	}
}

// The feature.Access commands must not be logged at version 1, but still take effect if an old log
// has them.
func TestNewCommandsInAnOldCluster(t *testing.T) {
	old := apply(t, nil, ClusterInit("u"))
	all := []entry.Command{
		UsersSet(0, UserChange{"a", "on"}), TokenAdd(Token{HashToken("a"), 1}, 0), TokensOff(), MemberAdmit(Member{ID: "a"}, "", 0),
	}
	for _, c := range all {
		if old.CheckSupported(c.Args) == nil || old.HasAccess() {
			t.Errorf("%s is admitted at version 1", c.Args[0])
		}
	}
	for _, s := range []*State{nil, apply(t, old, ClusterVersion(feature.Access))} {
		for _, c := range all {
			if err := s.CheckSupported(c.Args); err != nil || !s.HasAccess() {
				t.Errorf("%s at version %d: %v", c.Args[0], s.Version(), err)
			}
		}
	}
	for _, s := range []*State{nil, old, apply(t, old, ClusterVersion(feature.Access))} {
		if got := apply(t, s, all...); got.Users().Rev() != 1 || len(got.Members()) != 1 {
			t.Errorf("what was logged at version %d has no effect", s.Version())
		}
	}
	for _, c := range []entry.Command{ClusterInit("u"), MemberSet(Member{ID: "a"}), MemberLeft("a"), Audit("", ""), ClusterVersion(2), {}} {
		if err := old.CheckSupported(c.Args); err != nil {
			t.Errorf("%q at version 1: %v", c.Args, err)
		}
	}
}

// Every new system command needs a version gate, because older binaries reject commands they do not
// know.
func TestNewSystemCommandsNameTheirVersion(t *testing.T) {
	const released = 3 // the last release, which has the following commands
	old := []string{
		cmdClusterInit, cmdClusterVersion, cmdMemberSet, cmdMemberLeft, cmdMemberDel, cmdAudit,
		cmdUsersSet, cmdTokenAdd, cmdTokensOff, cmdMemberAdmit, cmdSettingsSet,
	}
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var found int
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`(?m)^(?:const |\t)cmd[A-Z]\w* *= "(.+?)"`).FindAllSubmatch(source, -1) {
			found++
			if name := string(match[1]); !slices.Contains(old, name) && minVersion(name) <= released {
				t.Errorf("%s is newer than cluster version %d: name version %d for it in since (version.go)", name, released, released+1)
			}
		}
	}
	if found < len(old) {
		t.Errorf("only %d of %d system commands were found in the source", found, len(old))
	}
}

// A group must not copy a setting from the home group before it has the setting's version.
func TestReplaceSettingsChecksTheVersion(t *testing.T) {
	for _, setting := range Settings() {
		from := max(settingMinVersion(setting.Name), setting.MaxFrom)
		for _, version := range []uint64{from - 1, from} {
			s := apply(t, nil, ClusterInit("u"), ClusterVersion(version))
			if _, err := s.ReplaceSettings([]Value{{Name: setting.Name, N: setting.Max}}); (err == nil) != (version == from) {
				t.Errorf("%s at version %d: got error %v", setting.Name, version, err)
			}
		}
	}
}
