package users

import (
	"encoding/base64"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/keys"
)

// A start with a new first key rewrites the file at once, with the changes that a crash left next to it.
func TestEncryptedFile(t *testing.T) {
	const name = "a-name-that-must-not-be-found"
	dir, old, fresh := t.TempDir(), keys.New(t), keys.New(t)
	o := Options{File: filepath.Join(dir, "users.json"), Logger: slog.New(slog.DiscardHandler)}
	want := system.NewUsers(1, []system.User{{Name: "large", Rules: "~" + strings.Repeat("x", minLargeFile)}})
	for _, ring := range [][]keys.Key{nil, {old}, {fresh, old}} {
		o.Keys = keys.Ring(ring...)
		u := New(o)
		check := func(when string) {
			if ring == nil {
				return
			}
			if got, err := Read(o.File, keys.Ring(ring[0])); err != nil || !got.Users.Equal(want) {
				t.Errorf("%s with %d keys: got revision %d, %v, want %d", when, len(ring), got.Users.Rev(), err, want.Rev())
			}
			if found := keys.FilesWith(t, dir, base64.StdEncoding.EncodeToString([]byte(name))); found != nil {
				t.Errorf("%s with %d keys: plaintext in %q", when, len(ring), found)
			}
		}
		check("at the start")
		u.MarkCaughtUp()
		for _, rules := range []string{"on", "off"} {
			want = want.With(want.Rev()+1, system.User{Name: name, Rules: rules})
			u.Update(want)
			u.Persist(false)
		}
		check("after changes")
	}
}

// If the first rewrite fails, as on a full disk, Persist repeats it although the users are the same.
func TestRekeyIsRetried(t *testing.T) {
	o := Options{File: filepath.Join(t.TempDir(), "users.json"), Keys: keys.Ring(keys.New(t)), Logger: slog.New(slog.DiscardHandler)}
	list := system.NewUsers(1, []system.User{{Name: "a", Rules: "on"}})
	obstacle := o.File + ".tmp"
	if err := errors.Join(Write(o.File, nil, list), os.MkdirAll(filepath.Join(obstacle, "x"), 0o700)); err != nil {
		t.Fatal(err)
	}
	u := New(o)
	u.Update(list)
	u.MarkCaughtUp()
	if err := os.RemoveAll(obstacle); err != nil || !u.NeedsRekey() {
		t.Fatalf("needs another attempt: %v, %v", u.NeedsRekey(), err)
	}
	u.Persist(false)
	if _, err := Read(o.File, nil); err == nil || u.NeedsRekey() {
		t.Errorf("read without a key: %v; needs another attempt: %v", err, u.NeedsRekey())
	}
}
