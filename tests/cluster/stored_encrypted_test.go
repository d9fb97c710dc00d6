//go:build integration

package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// encryptedFixture holds a key, and the data directory, backup and archive that a node wrote with it. To
// record it:
//
//	go test -tags integration ./tests/cluster -run TestEncryptedStoredData -record 13 -by PROGRAM
const encryptedFixture = "testdata/stored/encrypted.tar.gz"

// TestEncryptedStoredData pins the encrypted formats.
func TestEncryptedStoredData(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	key, backups := filepath.Join(root, "key"), filepath.Join(root, "backups")
	n := proc.NewNode(t, "node1", "--log-store", "segments", "--encryption-key-file", key)
	n.Dir = filepath.Join(root, "node1")
	if *record != "" {
		recordEncrypted(t, n, key, backups)
		return
	}
	unpack(t, encryptedFixture, root)

	n.Start().WaitReady(proc.Timeout)
	for _, name := range []string{"snapshot", "log"} {
		if got := n.MustDo("GET", name); got != "in the "+name {
			t.Errorf("GET %s: got %q", name, got)
		}
	}
	n.MustDo("ACL", "DRYRUN", "reader", "GET", "log")

	verify := exec.Command(proc.Build(t), "verify", backups, "--max-age", "0", "--encryption-key-file", key)
	verify.Env = proc.Environ()
	if out, err := verify.CombinedOutput(); err != nil || strings.Count(string(out), "Trial restore") != 2 || !strings.Contains(string(out), "has 2 keys") {
		t.Errorf("raftkv verify: %v: %s", err, out)
	}
}

func recordEncrypted(t *testing.T, n *proc.Node, key, backups string) {
	runCLI(t, *by, "keygen", key)
	proc.Must(t, os.Mkdir(backups, 0o700))
	n.Binary = *by
	n.Start("--backup-to", backups).WaitReady(proc.Timeout)
	n.MustDo("SET", "snapshot", "in the snapshot")
	awaitArchived(t, n) // so that the later writes are in the archive's segments
	n.MustDo("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+get")
	n.MustDo("RAFT.SNAPSHOT")
	n.MustDo("SET", "log", "in the log")
	awaitArchived(t, n)
	proc.Eventually(t, proc.Timeout, "a scheduled backup", func() error {
		if files, _ := filepath.Glob(filepath.Join(backups, "*.rdb")); len(files) == 0 {
			return os.ErrNotExist
		}
		return nil
	})
	n.Term()
	runCLI(t, "tar", "czf", encryptedFixture, "--sparse", "--owner=0", "--group=0", "--exclude=ballast", "-C", filepath.Dir(key), ".")
}
