package security

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestFilesArePrivate checks that other users cannot read any file in a node's data directory,
// regardless of umask.
func TestFilesArePrivate(t *testing.T) {
	for _, store := range []string{"segments", "bolt"} {
		standalone(t, onDisk, "files of a node, "+store, func(t *testing.T) (string, string) {
			n := proc.NewNode(t, "node1", "--log-store", store)
			proc.Build(t)
			before := syscall.Umask(0)
			n.Start()
			syscall.Umask(before)
			n.WaitReady(proc.Timeout)
			for range 3 {
				n.MustDo("SET", "k", "v")
				n.MustDo("RAFT.SNAPSHOT")
			}
			n.MustDo("RAFT.TOKEN", "CREATE")
			n.MustDo("ACL", "SETUSER", "bob", "on", ">hush-bob")
			proc.Eventually(t, proc.Timeout, "users.json", func() error {
				_, err := os.Stat(filepath.Join(n.Dir, "users.json"))
				return err
			})
			n.Kill() // temporary files must not vanish during the walk
			seen := map[string]bool{}
			look := func(path string, d fs.DirEntry, err error) error {
				if err != nil {
					return err
				}
				info, err := d.Info()
				if err != nil {
					return err
				}
				want := fs.FileMode(0o600)
				if d.IsDir() {
					want = 0o700
				}
				if info.Mode().Perm() != want {
					t.Errorf("%s is %v, want %v", path, info.Mode(), want)
				}
				rel, err := filepath.Rel(n.Dir, path)
				seen[rel] = true
				return err
			}
			proc.Must(t, filepath.WalkDir(n.Dir, look))
			for _, name := range []string{".", "identity.json", "lock", "vote.db", "snapshots", "users.json"} {
				if !seen[name] {
					t.Errorf("there is no %s among %v", name, seen)
				}
			}
			if len(seen) < 7 {
				t.Errorf("only %v", seen)
			}
			return fmt.Sprintf("umask 000; modes of all %d files, snapshots and users.json among them", len(seen)), "0700 for directories, 0600 for files"
		})
	}
}

const onDisk = "files"

// TestWarnsOfReadableFiles checks that a node warns about secret files that other users can read,
// such as files created or restored by an operator.
func TestWarnsOfReadableFiles(t *testing.T) {
	t.Parallel()
	const warning = "sensitive files are accessible to all local users"
	wantWarning := func(t *testing.T, n *proc.Node, files ...string) (string, string) {
		t.Helper()
		n.Start().WaitReady(proc.Timeout)
		if len(files) == 0 {
			if text := read(t, n.LogPath); strings.Contains(text, warning) {
				t.Errorf("it warns: %s", text)
			}
			return "0640 and 0600", "says nothing"
		}
		for _, file := range files {
			n.AwaitLog(t, "level=WARN", warning, file)
		}
		return "0644", "starts, and warns: " + warning + "; it names them"
	}
	standalone(t, onDisk, "a file with the password that others can read", func(t *testing.T) (string, string) {
		n := proc.NewNode(t, "node1")
		return wantWarning(t, n, passwordFile(t, n, 0o644))
	})
	standalone(t, onDisk, "a file with the password that the group can read", func(t *testing.T) (string, string) {
		n := proc.NewNode(t, "node1")
		passwordFile(t, n, 0o640)
		return wantWarning(t, n)
	})
	standalone(t, onDisk, "a private key that others can read", func(t *testing.T) (string, string) {
		a := certs(t)
		chmod(t, a.file("node1.key"), 0o644)
		return wantWarning(t, a.node(t, "node1"), a.file("node1.key"))
	})
	standalone(t, onDisk, "a data dir and a users.json that others can read", func(t *testing.T) (string, string) {
		n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
		n.MustDo("ACL", "SETUSER", "bob", "on", ">hush-bob")
		users := filepath.Join(n.Dir, "users.json")
		proc.Eventually(t, proc.Timeout, "the file", func() error {
			_, err := os.Stat(users)
			return err
		})
		n.Term()
		chmod(t, n.Dir, 0o755)
		chmod(t, users, 0o644)
		return wantWarning(t, n, n.Dir, users)
	})
}

// passwordFile makes a node read its password from a file with that mode, and returns the path.
func passwordFile(t *testing.T, n *proc.Node, mode os.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "raftkv.yml")
	proc.Must(t, os.WriteFile(path, []byte("requirepass: "+password+"\n"), mode))
	chmod(t, path, mode)
	n.Flags, n.Password = append(n.Flags, "--config", path), password
	return path
}

func chmod(t *testing.T, path string, mode os.FileMode) {
	t.Helper()
	proc.Must(t, os.Chmod(path, mode))
}
