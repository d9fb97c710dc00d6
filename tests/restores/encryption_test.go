//go:build integration

package restores

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	keyFlag = "--encryption-key-file"
	marker  = "m4rk3r-v4lu3"
)

// keygen runs raftkv keygen, and returns the new key's ID.
func keygen(t *testing.T, args ...string) string {
	t.Helper()
	return regexp.MustCompile(`key (\w{16})`).FindStringSubmatch(wantTool(t, "0:", append([]string{"keygen"}, args...)...))[1]
}

func wantNoMarker(t *testing.T, roots ...string) {
	t.Helper()
	for _, root := range roots {
		proc.Must(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, _ error) error {
			if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(marker)) {
				t.Errorf("%s holds plaintext", path)
			}
			return nil
		}))
	}
}

func TestEncryptedBackups(t *testing.T) {
	t.Parallel()
	dir, work := t.TempDir(), t.TempDir()
	key, other, file := filepath.Join(work, "key"), filepath.Join(work, "other"), filepath.Join(work, "backup.rdb")
	id := keygen(t, key)
	keygen(t, other)
	n := start(t, keyFlag, key, "--backup-to", dir, "--backup-every", "1s")
	n.MustDo("SET", "k", "first") // starts the archive, so it may be only in the base snapshot
	awaitArchived(t, n)
	wantReply(t, n, "encryption_enabled:1.*encryption_key:"+id, "SET k "+marker, "SAVE", "INFO persistence")
	awaitArchived(t, n)

	wantTool(t, "1:.*encrypts its files with key "+id+".*was not written", "backup", file, "--node", n.RESP)
	if left, _ := filepath.Glob(file + "*"); len(left) > 0 {
		t.Errorf("a refused backup left %q", left)
	}
	wantTool(t, "0:.*has 1 key.*encrypted with key "+id, "backup", file, "--node", n.RESP, keyFlag, key)
	await(t, "^0:.*has 1 key.*has 1 key.*Verified", func() string { return tool(t, nil, "verify", dir, keyFlag, key) })
	wantNoMarker(t, dir, work, n.Dir)

	for want, args := range map[string][]string{
		"has 1 key":       {"restore", dir, "--dry-run"},
		"restorable from": {"restore", dir, "--list"},
		`SET "k"`:         {"log", "--archive", dir},
		"Verified":        {"verify", file},
		"Trial restore":   {"verify", dir},
		"Loaded 1 key":    {"restore", file, "--node", n.RESP, "--replace"},
		"Loaded 1":        {"import", filepath.Join(n.Dir, "dump.rdb"), "--node", n.RESP, "--replace"},
		"the only node":   {"restore", file, "--node-id", "new", "--data-dir", filepath.Join(work, "new")},
	} {
		for _, wrong := range [][]string{args, append(args, keyFlag, other)} {
			if out := wantTool(t, "1:.*encrypted with key "+id+".*"+keyFlag, wrong...); strings.Contains(out, "damaged") {
				t.Errorf("%q: %s", wrong, out)
			}
		}
		wantTool(t, "0:.*"+want, append(args, keyFlag, key)...)
	}
	wantNoMarker(t, work)

	stored, err := os.ReadFile(file)
	proc.Must(t, err)
	proc.Must(t, match(tool(t, bytes.NewReader(stored), "restore", "-", "--node", n.RESP, "--flush", keyFlag, key), "^0:.*Loaded 1 key"))
	stored[len(stored)-1] ^= 1
	proc.Must(t, match(tool(t, bytes.NewReader(stored), "restore", "-", "--node", n.RESP, "--flush", keyFlag, key), "^1:.*damaged.*nothing was changed"))
	wantReply(t, n, marker, "GET k")

	scheduled, _ := filepath.Glob(filepath.Join(dir, "*.rdb"))
	for _, path := range []string{file, scheduled[len(scheduled)-1]} {
		plain := filepath.Join(t.TempDir(), "plain.rdb")
		proc.Must(t, exec.Command("age", "-d", "-i", key, "-o", plain, path).Run())
		wantTool(t, "0:.*has 1 key", "verify", plain)
	}
	wantTool(t, "0:", "backup", file, "--node", n.RESP, "--plaintext")
	wantTool(t, "0:", "verify", file)
}

func TestEncryptionAndRotation(t *testing.T) {
	t.Parallel()
	dir, key := t.TempDir(), filepath.Join(t.TempDir(), "key")
	c := proc.StartCluster(t, 3, "--backup-to", dir, "--backup-every", "1s", "--backup-keep", "1", "--backup-keep-for", "1s")
	restart := func(nodes ...*proc.Node) {
		for _, n := range nodes {
			n.Term()
			c.WaitCaughtUp(n.Start(keyFlag, key).WaitReady(proc.Timeout))
		}
	}
	first, last := c.Nodes[0], c.Nodes[2]
	keys := func(args ...string) []string { return append([]string{"keys", "--node", first.RESP}, args...) }
	awaitKeys := func(pattern string) {
		t.Helper()
		await(t, pattern, func() string { return tool(t, nil, keys()...) })
	}
	proc.Must(t, c.Client().Set(t.Context(), "k", marker, 0).Err())
	awaitKeys("^0:Plaintext: in use")

	old := keygen(t, key)
	restart(first)
	await(t, "^5:.*"+old[:8]+".*none.*partly-encrypted", func() string { return tool(t, nil, "status", "--node", first.RESP) })
	restart(c.Nodes[1:]...)
	awaitKeys("^0:Key " + old + ": in use.*Plaintext: none")
	wantNoMarker(t, dir, first.Dir)

	next := keygen(t, key, "--add")
	wantTool(t, "1:.*not loaded on", keys("--use", next, keyFlag, key)...)
	restart(c.Nodes...)
	awaitKeys("^0:")
	wantTool(t, "0:", keys("--use", next, keyFlag, key)...)
	wantTool(t, "1:.*still needed", keys("--remove", old, keyFlag, key)...)
	restart(c.Nodes...)
	awaitKeys("^0:.*Key " + old + ": not needed")

	last.Kill()
	wantTool(t, `5:.*"id": "`+old+`",\s*"status": "unknown".*`+last.ID+" did not answer", keys("--json")...)
	wantTool(t, "1:.*may still be needed", keys("--remove", old, keyFlag, key)...)
	last.Start(keyFlag, key).WaitReady(proc.Timeout)
	awaitKeys("^0:")
	wantTool(t, "0:", keys("--remove", old, keyFlag, key)...)
	restart(last)
	await(t, "^0:.*has 1 key.*Verified", func() string { return tool(t, nil, "verify", dir, keyFlag, key) })
}

func TestKeysOfAllGroups(t *testing.T) {
	t.Parallel()
	dir, key := t.TempDir(), filepath.Join(t.TempDir(), "key")
	id := keygen(t, key)
	s := proc.StartSharded(t, 2, 1, "--backup-to", dir, keyFlag, key)
	home := s.Home.Leader()
	proc.Fill(t, s.Client(), marker, 20)
	await(t, "^0:Key "+id+": in use\n  new files on home/[^,]*, g2/.*Plaintext: none", func() string { return tool(t, nil, "keys", "--node", home.RESP) })
	until := proc.Moment()
	await(t, "^0:.*has 20 keys", func() string { return tool(t, nil, "restore", dir, "--dry-run", "--until", until, keyFlag, key) })
	wantTool(t, "1:.*encrypted with key "+id, "restore", dir, "--dry-run")
	wantTool(t, "1:.*encrypts its files", "backup", filepath.Join(dir, "b.rdb"), "--node", home.RESP)
	wantNoMarker(t, dir)

	g2 := s.Groups["g2"].Leader()
	proc.NewNode(t, "far", "--learner", "--group", "g2", "--join", g2.Raft).Start().WaitReady(proc.Timeout)
	await(t, "^0:.*Plaintext: in use\n  new files on g2/far", func() string { return tool(t, nil, "keys", "--node", home.RESP) })
	awaitReply(t, home, "partly-encrypted.*far of group g2", "RAFT.DOCTOR")
	wantReply(t, home, "NOPERM|no permissions", "ACL SETUSER app on nopass +@all -@admin", "ACL DRYRUN app RAFT.INSPECT ENCRYPTION")
}
