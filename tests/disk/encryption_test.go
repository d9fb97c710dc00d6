//go:build integration

package disk

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/keys"
)

// marker is short and has no repetition, so that compression would leave it intact.
const marker = "Xq7-plain-9Zk"

// keyFlags returns the flags for a key file. They override the log format that the environment selects.
func keyFlags(t *testing.T, ring ...keys.Key) []string {
	return []string{"--encryption-key-file", keys.File(t, ring...), "--log-store", "segments"}
}

// writeMarker stores the marker as a key, a value, a library and a user.
func writeMarker(n *proc.Node) {
	n.MustDo("SET", marker, marker)
	n.MustDo("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function('f', function() return '"+marker+"' end)")
	n.MustDo("ACL", "SETUSER", marker, "on", ">secret")
}

func filesWithMarker(t *testing.T, dir string) []string {
	t.Helper()
	inUsersFile := base64.StdEncoding.EncodeToString([]byte(marker))
	return append(keys.FilesWith(t, dir, marker), keys.FilesWith(t, dir, inUsersFile)...)
}

func wantNoMarker(t *testing.T, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		if found := filesWithMarker(t, dir); found != nil {
			t.Errorf("plaintext in %q", found)
		}
	}
}

// wantOutput runs a subcommand and checks its exit status and output.
func wantOutput(t *testing.T, status int, text string, args ...string) {
	t.Helper()
	if out, got := raftkv(t, args...); got != status || !strings.Contains(out, text) {
		t.Fatalf("raftkv %q: status %d, %q, want %d and %q", args, got, out, status, text)
	}
}

// After writes, snapshots, a rebuild, backups, a crash and a recovery, no file holds a value.
func TestNoPlaintext(t *testing.T) {
	t.Parallel()
	key, tmp, backups := keys.New(t), t.TempDir(), t.TempDir()
	withKey := keyFlags(t, key)[:2]
	dirs := []string{tmp, backups}
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprint("node", i+1), slices.Concat(keyFlags(t, key), []string{"--backup-to", backups, "--backup-every", "1s"})...)
		n.Env = []string{"TMPDIR=" + tmp}
		nodes, dirs = append(nodes, n), append(dirs, n.Dir)
	}
	c := proc.StartClusterOf(t, nodes...)
	writeMarker(c.Leader())
	written := proc.Fill(t, c.Leader().Client(), marker, 100)
	for _, n := range nodes {
		c.WaitCaughtUp(n)
		n.MustDo("RAFT.SNAPSHOT")
	}
	c.Follower().MustDo("RAFT.REBUILD")
	written = append(written, proc.Fill(t, c.Leader().Client(), marker+"late", 100)...)
	c.Leader().MustDo("SAVE")
	for _, n := range nodes {
		c.WaitCaughtUp(n)
	}
	proc.Eventually(t, proc.Timeout, "the archive has the last write", proc.WithBackoff(func() error {
		if out, _ := raftkv(t, append([]string{"log", "--archive", backups}, withKey...)...); !strings.Contains(out, marker+"late99") {
			return errors.New(lastLine(out))
		}
		return nil
	}))
	saved, _ := filepath.Glob(filepath.Join(backups, "*.rdb*"))
	proc.Eventually(t, proc.Timeout, "another scheduled backup", func() error {
		if now, _ := filepath.Glob(filepath.Join(backups, "*.rdb*")); slices.Equal(now, saved) {
			return fmt.Errorf("only %q", now)
		}
		return nil
	})
	for _, n := range nodes {
		n.Kill()
	}
	wantNoMarker(t, dirs...)

	n := nodes[0]
	for _, command := range [][]string{{"check"}, {"log"}, {"recover", "--yes"}, {"migrate", "--log-store", "bolt"}} {
		wantOutput(t, 1, "is encrypted with key "+key.ID(), append(command, "--data-dir", n.Dir)...)
	}
	wantOutput(t, 0, "sound", append([]string{"check", "--data-dir", n.Dir}, withKey...)...)
	wantOutput(t, 0, marker+"late99", append([]string{"log", "--data-dir", n.Dir}, withKey...)...)
	wantOutput(t, 0, "only voter", append([]string{"recover", "--yes", "--data-dir", n.Dir}, withKey...)...)
	wantNoMarker(t, dirs...)
	proc.WantKeys(t, []*proc.Node{n.Start().WaitReady(proc.Timeout)}, written)
}

func TestSearchGraphFollowsKeyRotation(t *testing.T) {
	t.Parallel()
	old, next := keys.New(t), keys.New(t)
	n := proc.NewNode(t, "node1")
	n.Start(keyFlags(t, old)...).WaitReady(proc.Timeout)
	n.MustDo("FT.CREATE", marker, "SCHEMA", "v", "VECTOR", "HNSW", 6, "TYPE", "FLOAT32", "DIM", 1, "DISTANCE_METRIC", "L2")
	n.MustDo("HSET", marker, "v", "1234")
	n.MustDo("FT.INFO", marker)
	proc.Eventually(t, proc.Timeout, "the link", func() error {
		if info := fmt.Sprint(n.MustDo("INFO", "search")); !strings.Contains(info, "search_unlinked_vectors:0") {
			return errors.New(info)
		}
		return nil
	})
	n.Term()
	n.Start(keyFlags(t, next, old)...).WaitReady(proc.Timeout).WaitRekeyed()
	n.Term()
	from := proc.LogSize(n.LogPath)
	n.Start(keyFlags(t, next)...).WaitReady(proc.Timeout)
	proc.Eventually(t, proc.Timeout, "the saved graph", func() error {
		if log, _ := os.ReadFile(n.LogPath); !strings.Contains(string(log[from:]), "loaded the saved graph") {
			return errors.New(string(log[from:]))
		}
		return nil
	})
	wantNoMarker(t, n.Dir)
}

// wantRefusal starts a node, which must exit with one line that contains all the texts.
func wantRefusal(t *testing.T, n *proc.Node, flags []string, texts ...string) {
	t.Helper()
	from := proc.LogSize(n.LogPath)
	err := n.Start(flags...).Wait(proc.Timeout)
	log, _ := os.ReadFile(n.LogPath)
	out := strings.TrimSpace(string(log[from:]))
	if err == nil || n.Running() || strings.Contains(out, "\n") || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(out, s) }) {
		t.Fatalf("start with %q: %v, %q, want %q", flags, err, out, texts)
	}
}

// The messages lead from a plaintext bolt log to an encrypted directory, which needs its key from then on.
func TestEncryptBoltLog(t *testing.T) {
	t.Parallel()
	key := keys.New(t)
	withKey := keyFlags(t, key)
	n := proc.NewNode(t, "node1")
	writeMarker(n.Start("--log-store", "bolt").WaitReady(proc.Timeout))
	n.MustDo("RAFT.SNAPSHOT")
	n.Term()
	wantRefusal(t, n, withKey, "raftkv migrate")
	wantOutput(t, 0, "now has the format", append([]string{"migrate", "--data-dir", n.Dir}, withKey...)...)
	wantNoMarker(t, filepath.Join(n.Dir, "log"))
	n.Start(withKey...).WaitRekeyed()
	n.Kill()
	wantNoMarker(t, n.Dir)

	wantRefusal(t, n, nil, n.Dir, key.ID(), "nothing was changed")
	wantRefusal(t, n, keyFlags(t, keys.New(t)), n.Dir, key.ID(), "nothing was changed")
	wantRefusal(t, n, []string{"--encryption-key-file", n.Dir + "/none"}, "no such file")
	n.Env = []string{"RAFTKV_ENCRYPTION_KEY_FILE=" + withKey[1]}
	proc.WantKeys(t, []*proc.Node{n.Start().WaitReady(proc.Timeout)}, []string{marker})
}
