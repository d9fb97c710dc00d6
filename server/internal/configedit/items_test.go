package configedit

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// A digest that changed between releases would turn an unchanged configuration into an edit.
func TestDigestsAreFrozen(t *testing.T) {
	c := &Configuration{Users: map[string]*acl.User{}, Settings: map[string]Setting{"maxmemory": {Value: system.Value{Name: "maxmemory", N: 7}}}}
	for _, name := range []string{"default", "app\xff"} {
		u, err := acl.NewCommands(nil).NewUser(name).Modify([]string{"on", ">b", ">a", "%R~app:*", "&news", "+@read", "(~x +@write)"})
		if err != nil {
			t.Fatal(err)
		}
		c.Users[name] = u
	}
	want := items{
		"password":          "7d44556d1a35f44ecd82d94be479d240",
		"permissions":       "5261005f52c879b7b40aa7ff27ac7b95",
		"setting maxmemory": "7902699be42c8a8e46fbbb4501726517",
		"user \"app\\xff\"": "3f1dbcead2fdd897f371649c14dcb41a",
	}
	if got := c.items(); !maps.Equal(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestEditsAtStart(t *testing.T) {
	const item = settingPrefix + "maxmemory"
	c := &Configuration{Settings: map[string]Setting{"maxmemory": {Value: system.Value{Name: "maxmemory", N: 7}}}}
	same, other := c.items(), items{item: "other"}
	for name, tt := range map[string]struct {
		dir             Directory
		last            *localRecord
		edited, unknown bool
	}{
		"empty directory":         {},
		"no cluster yet":          {last: &localRecord{Items: other}},
		"no record":               {dir: Directory{Initialized: true, Joiner: true}, unknown: true},
		"unchanged":               {dir: Directory{Initialized: true}, last: &localRecord{Items: same}},
		"edited":                  {dir: Directory{Initialized: true}, last: &localRecord{Items: other}, edited: true},
		"still pending":           {dir: Directory{Initialized: true}, last: &localRecord{Items: same, Pending: map[string]edit{item: {}}}, edited: true},
		"taken back":              {dir: Directory{Initialized: true}, last: &localRecord{Items: other, Pending: map[string]edit{item: {Was: same[item]}}}},
		"taken back too late":     {dir: Directory{Initialized: true}, last: &localRecord{Items: other, Pending: map[string]edit{item: {Was: same[item], Confirmed: true}}}, edited: true},
		"edited after one start":  {dir: Directory{Initialized: true, Starts: []uint64{1, 2, 3}}, last: &localRecord{Items: other, After: 2}, edited: true},
		"edited after a catch-up": {dir: Directory{Initialized: true, Starts: []uint64{3}}, last: &localRecord{Items: other, After: 2}, edited: true},
		"after a rollback":        {dir: Directory{Initialized: true, Starts: []uint64{1, 2, 3}}, last: &localRecord{Items: other, After: 1}, unknown: true},
		"never admitted":          {dir: Directory{Initialized: true, Joiner: true}, last: &localRecord{Items: other}},
		"admitted":                {dir: Directory{Initialized: true, Joiner: true}, last: &localRecord{Items: other, Member: true}, edited: true},
		"after a promotion":       {dir: Directory{Initialized: true, Reopened: true}, last: &localRecord{Items: other}},
	} {
		r := tt.dir.atStart(tt.last, c)
		if edited := slices.Contains(slices.Collect(maps.Keys(r.Pending)), item); edited != tt.edited || r.Unknown != tt.unknown {
			t.Errorf("%s: got %+v, want edited %v and unknown %v", name, r, tt.edited, tt.unknown)
		}
	}
}

func TestPreviewOmitsIgnoredRequirePass(t *testing.T) {
	dir := Directory{File: filepath.Join(t.TempDir(), "record"), Initialized: true}
	saved, _ := acl.NewCommands(nil).DefaultUser().Modify([]string{">saved"})
	c := &Configuration{Users: map[string]*acl.User{"default": saved}, Definitions: map[string]Definition{"default": {saved, saved}}}
	text, _ := json.Marshal(localRecord{Items: c.items(), InForce: []diagnosis.Setting{{Name: "requirepass", InForce: asConfigured}}})
	if err := dir.write(text); err != nil {
		t.Fatal(err)
	}
	if got, err := Preview(dir, c, nil); err != nil || len(got) != 1 || got[0].Name != "user default (password)" {
		t.Errorf("got %+v (%v), want only the password of the defined user", got, err)
	}
}
