package keys

import (
	"encoding/binary"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/server/observe/encryption"
	"github.com/raftkv/raftkv/tests/support/keys"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) *keyFile {
	t.Helper()
	f, err := readKeyFile(path)
	must(t, err)
	return f
}

func wantMode(t *testing.T, path string, want os.FileMode) {
	t.Helper()
	if info, err := os.Stat(path); err != nil || info.Mode() != want {
		t.Errorf("%s: got %v, %v, want the mode %v", path, info, err, want)
	}
}

func TestKeygen(t *testing.T) {
	path, out := filepath.Join(t.TempDir(), "key"), new(strings.Builder)
	if err := (&KeygenFlags{File: path, Add: true}).Run(out); err == nil {
		t.Error("--add created a file")
	}
	must(t, (&KeygenFlags{File: path}).Run(out))
	wantMode(t, path, 0o600)
	first := read(t, path)
	if err := (&KeygenFlags{File: path}).Run(out); err == nil || read(t, path).text != first.text {
		t.Errorf("the file was overwritten: %v", err)
	}
	must(t, os.WriteFile(path, []byte(strings.TrimSpace(first.text)), 0))
	must(t, os.Chmod(path, 0o440))
	must(t, os.Symlink(path, path+".link"))
	must(t, (&KeygenFlags{File: path + ".link", Add: true}).Run(out))
	wantMode(t, path, 0o440)
	ids := read(t, path).keys.IDs()
	if len(ids) != 2 || ids[0] != first.keys.Primary() || !strings.Contains(out.String(), "--use "+string(ids[1])) || strings.Contains(out.String(), "AGE-SECRET") {
		t.Errorf("got the keys %v and the output %q", ids, out)
	}
	if err := first.replace(first.text); err == nil || len(read(t, path).keys.IDs()) != 2 {
		t.Errorf("an outdated edit lost a key: %v", err)
	}
}

func TestRotationSteps(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	must(t, (&KeygenFlags{File: path}).Run(io.Discard))
	must(t, (&KeygenFlags{File: path, Add: true}).Run(io.Discard))
	ids := read(t, path).keys.IDs()
	old, next, nodes, down := ids[0], ids[1], []string{"a", "b"}, []string{"c did not answer"}
	active := encryption.Key{ID: next, Status: encryption.Active, Holders: nodes, Writers: nodes}
	needed := encryption.Key{ID: old, Status: encryption.Needed, Uses: []encryption.Use{{Kind: encryption.Backups, Place: "/b", Files: 2}}}
	absent := encryption.Key{ID: "absent", Status: encryption.Needed, Holders: nodes}
	use, remove := (*keyFile).use, (*keyFile).remove
	for i, tt := range []struct {
		step    func(*keyFile, keyring.ID, *encryption.Report) (string, error)
		id      keyring.ID
		keys    []encryption.Key
		unknown []string
		refusal string
		want    []keyring.ID
	}{
		{use, next, []encryption.Key{{ID: next, Holders: nodes[:1]}}, nil, "not loaded on b", ids},
		{use, next, []encryption.Key{active}, down, down[0], ids},
		{remove, old, []encryption.Key{active}, nil, "is the first", ids},
		{use, next, []encryption.Key{active, absent}, nil, "lacks key absent", ids},
		{use, next, []encryption.Key{active}, nil, "", []keyring.ID{next, old}},
		{remove, old, []encryption.Key{active, needed}, nil, "2 files in /b", []keyring.ID{next, old}},
		{remove, old, []encryption.Key{active}, down, down[0], []keyring.ID{next, old}},
		{remove, old, nil, nil, "that file's cluster", []keyring.ID{next, old}},
		{remove, old, []encryption.Key{active, absent}, nil, "lacks key absent", []keyring.ID{next, old}},
		{remove, old, []encryption.Key{active}, nil, "", []keyring.ID{next}},
	} {
		_, err := tt.step(read(t, path), tt.id, &encryption.Report{Nodes: nodes, Keys: tt.keys, Unknown: tt.unknown})
		if got := read(t, path).keys.IDs(); (err == nil) != (tt.refusal == "") || err != nil && !strings.Contains(err.Error(), tt.refusal) || !slices.Equal(got, tt.want) {
			t.Fatalf("step %d: got %v and %v, want %q and %v", i, err, got, tt.refusal, tt.want)
		}
	}
	retired := path + ".retired-" + string(old)
	if wantMode(t, retired, 0o600); read(t, retired).keys.Primary() != old || strings.Contains(read(t, path).text, string(old)) {
		t.Error("the old key did not move with its comment")
	}
}

// An edit accepts every file that a node accepts, and leaves plain UTF-8.
func TestEditsOfOtherEncodings(t *testing.T) {
	old, next := keys.New(t), keys.New(t)
	text := string(old) + string(next)
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+crlf)))
	must(t, err)
	oldID, nextID := keyring.ID(old.ID()), keyring.ID(next.ID())
	report := &encryption.Report{Keys: []encryption.Key{{ID: nextID, Status: encryption.Active}}}
	for name, content := range map[string]string{"UTF-16": string(wide), "BOM": "\ufeff" + text, "CRLF": crlf, "CR": strings.ReplaceAll(text, "\n", "\r")} {
		t.Run(name, func(t *testing.T) {
			path := keys.File(t, keys.Key(content))
			_, err := read(t, path).use(nextID, report)
			must(t, err)
			if got, _ := os.ReadFile(path); string(got) != string(next)+string(old) {
				t.Fatalf("after --use: got %q", got)
			}
			path = keys.File(t, keys.Key(content))
			must(t, (&KeygenFlags{File: path, Add: true}).Run(io.Discard))
			if got := read(t, path).keys.IDs(); len(got) != 3 || got[0] != oldID {
				t.Errorf("after --add: got %v", got)
			}
		})
	}
}

func TestShareWithGroup(t *testing.T) {
	own, err := user.LookupGroupId(strconv.Itoa(os.Getegid()))
	must(t, err)
	for _, tt := range []struct {
		group     string
		dir, want os.FileMode
	}{{own.Name, 0o750, 0o640}, {own.Name, 0o770, 0o600}, {"another-group", 0o750, 0o600}} {
		dir := t.TempDir()
		path := filepath.Join(dir, "key")
		must(t, os.Chown(dir, -1, os.Getegid()))
		must(t, os.Chmod(dir, tt.dir))
		must(t, create(path, nil, nil))
		must(t, shareWithGroup(path, tt.group))
		info, err := os.Stat(path)
		must(t, err)
		if got := info.Mode().Perm(); got != tt.want {
			t.Errorf("group %s, directory %v: got %v, want %v", tt.group, tt.dir, got, tt.want)
		}
	}
}
