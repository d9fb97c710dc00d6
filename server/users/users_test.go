package users

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
)

// Users from another cluster's file are dropped once the node has its own, even at the same
// revision.
func TestForeignFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.json")
	foreign := system.NewUsers(1, []system.User{{Name: "theirs", Rules: "on\nnopass", Born: 1}})
	if err := Write(path, nil, foreign); err != nil {
		t.Fatal(err)
	}
	u := New(Options{File: path, Logger: slog.New(slog.DiscardHandler)})
	u.Update(system.NewUsers(1, []system.User{{Name: "ours", Rules: "on", Born: 1}}))
	u.MarkCaughtUp()
	u.Persist(false)
	stored, err := Read(path, nil)
	if kept := stored.Users; err != nil || kept.Len() != 1 || kept.List()[0].Name != "ours" {
		t.Errorf("kept %v, %v", kept, err)
	}
}

// Until a node has caught up, older users never take effect. After that the cluster's users win
// even with a lower revision, because the cluster may have been recovered.
func TestMarkCaughtUp(t *testing.T) {
	u := New(Options{Logger: slog.New(slog.DiscardHandler)})
	u.Update(system.NewUsers(4, []system.User{{Name: "v", Rules: "on\nnopass", Born: 3}}))
	u.Update(&system.Users{Revision: 2})
	if u.CaughtUp() || u.Revision() != 4 || u.Table().Get("v") == nil {
		t.Errorf("settled %v, revision %d", u.CaughtUp(), u.Revision())
	}
	u.MarkCaughtUp()
	if !u.CaughtUp() || u.Revision() != 2 || u.Table().Get("v") != nil || !u.Table().Default().Open() {
		t.Errorf("settled %v, revision %d", u.CaughtUp(), u.Revision())
	}
}

func TestLargeFileTakesChanges(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.json")
	u := New(Options{File: path, Logger: slog.New(slog.DiscardHandler)})
	u.MarkCaughtUp()
	want := system.NewUsers(1, []system.User{{Name: "large", Rules: "~" + strings.Repeat("x", minLargeFile)}})
	changes := []system.User{{Name: "a", Rules: "on"}, {Name: "b", Rules: "on"}, {Name: "a"}, {Name: "b", Rules: "off"}}
	for i, change := range changes {
		want = want.With(want.Rev()+1, change)
		final := i == len(changes)-1
		u.Update(want)
		u.Persist(final)
		if got, err := Read(path, nil); err != nil || !got.Users.Equal(want) || (u.file.appended > 0) != (i > 0 && !final) {
			t.Errorf("change %d: got revision %d with %d appended bytes, %v", i, got.Users.Rev(), u.file.appended, err)
		}
	}
}

// A crash during an append loses only that change. The next shutdown merges the others, for older binaries.
func TestTornChange(t *testing.T) {
	o := Options{File: filepath.Join(t.TempDir(), "users.json"), Logger: slog.New(slog.DiscardHandler)}
	u := New(o)
	u.MarkCaughtUp()
	list := system.NewUsers(1, []system.User{{Name: "large", Rules: "~" + strings.Repeat("x", minLargeFile)}})
	for _, name := range []string{"base", "appended", "torn"} {
		list = list.With(list.Rev()+1, system.User{Name: name, Rules: "on"})
		u.Update(list)
		u.Persist(false)
	}
	for _, size := range []int{u.file.appended - 5, 0} {
		if err := os.Truncate(o.File+changesSuffix, int64(size)); err != nil {
			t.Fatal(err)
		}
		u = New(o)
		if got, want := strings.Join(u.Table().Names(), " "), "appended base default large"; got != want || u.Table().Standing() != Serving {
			t.Fatalf("with %d bytes of changes: got %q in standing %d, want %q", size, got, u.Table().Standing(), want)
		}
		u.Persist(true)
	}
}

func TestMarkEstablished(t *testing.T) {
	for _, tt := range []struct {
		name, file string
		logged     *system.Users
		want       Standing
	}{
		{"no user was logged", "", nil, Serving},
		{"the file was lost", "", &system.Users{Revision: 1}, Unknown},
		{"the file is unreadable", t.TempDir(), nil, Unknown},
	} {
		u := New(Options{File: tt.file, Logger: slog.New(slog.DiscardHandler)})
		u.Update(tt.logged)
		if u.MarkEstablished(); u.Table().Standing() != tt.want {
			t.Errorf("%s: got standing %d, want %d", tt.name, u.Table().Standing(), tt.want)
		}
	}
}
