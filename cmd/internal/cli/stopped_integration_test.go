//go:build integration

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/cmd/internal/config"
)

// stoppedNode returns a directory, and the data directory in it of a node with one key. flags go to raftkv restore.
func stoppedNode(t *testing.T, flags string) (home, data string) {
	home = dirWith(t, map[string]string{"one.rdb": "REDIS0009\x00\x01k\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00"})
	data = filepath.Join(home, "data")
	wantOutput(t, "restore "+home+"/one.rdb --node-id n --data-dir "+data+" "+flags, exitOK, "")
	return home, data
}

func TestBackupOfStoppedNode(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys")
	wantOutput(t, "keygen "+keys, exitOK, "")
	withKey := " --encryption-key-file " + keys
	home, data := stoppedNode(t, withKey)
	file := filepath.Join(home, "saved.rdb")
	save := "backup " + file + " --data-dir " + data

	wantOutput(t, save, exitError, "--encryption-key-file")
	wantOutput(t, save+" --node 127.0.0.1:1", exitUsage, "either --node or --data-dir")
	wantOutput(t, "backup "+file+" --data-dir "+t.TempDir(), exitError, "")
	if _, err := os.Stat(file); err == nil {
		t.Error("a failed backup has left a file")
	}
	wantOutput(t, save+withKey, exitOK, "encrypted with key")
	wantOutput(t, "restore "+file+" --dry-run"+withKey, exitOK, "1 key")
	wantOutput(t, save+withKey+" --plaintext", exitOK, "has 1 key")
	wantOutput(t, "restore "+file+" --dry-run", exitOK, "1 key")
}

func TestDeleteOldFiles(t *testing.T) {
	home, data := stoppedNode(t, "")
	wantOutput(t, "recover --yes --until 6 --data-dir "+data, exitOK, "--delete-old-files")
	wantOutput(t, "recover --yes --delete-old-files --until 4 --data-dir "+data, exitUsage, "cannot be combined")
	wantOutput(t, "recover --yes --delete-old-files --data-dir "+home, exitError, "as a data directory")
	if err := deleteOldFiles(&config.Recover{DataDir: data}, strings.NewReader("no\n"), new(strings.Builder)); err == nil || len(offline.FormerClusters(data)) != 1 {
		t.Errorf("without confirmation: got %v and the old files of %q", err, offline.FormerClusters(data))
	}
	wantOutput(t, "recover --yes --delete-old-files --data-dir "+data, exitOK, "Deleted")
	wantOutput(t, "recover --yes --delete-old-files --data-dir "+data, exitOK, "has no old files")
	wantOutput(t, "check --data-dir "+data, exitOK, "")
}
