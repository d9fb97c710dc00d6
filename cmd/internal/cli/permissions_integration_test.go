//go:build integration

package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Under sudo, a subcommand leaves a data directory that the node's user can open.
func TestRootKeepsTheOwner(t *testing.T) {
	const nodeUser = 12345
	home := dirWith(t, map[string]string{"empty.rdb": "REDIS0009\xff\x00\x00\x00\x00\x00\x00\x00\x00"})
	if err := os.Chown(home, nodeUser, -1); err != nil {
		t.Fatalf("this test needs root: %v", err)
	}
	file := filepath.Join(home, "empty.rdb")
	wantOwner := func(top string, want uint32) {
		t.Helper()
		err := filepath.Walk(top, func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Sys().(*syscall.Stat_t).Uid != want {
				t.Errorf("%s does not belong to user %d", path, want)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for mode, want := range map[fs.FileMode]uint32{0o755: 0, 0o700: nodeUser} {
		if err := os.Chmod(home, mode); err != nil {
			t.Fatal(err)
		}
		data := filepath.Join(home, "data"+mode.String())
		for _, line := range []string{"restore " + file + " --node-id n", "migrate --log-store bolt", "recover --yes --until 4"} {
			wantOutput(t, line+" --data-dir "+data, exitOK, "")
			wantOwner(data, want)
		}
	}
	wantOwner(file, 0)
}

func TestRootKeepsTheOwnerOfOtherFiles(t *testing.T) {
	home := dirWith(t, map[string]string{"roots": ""})
	if err := os.Chown(home, 12345, -1); err != nil {
		t.Fatalf("this test needs root: %v", err)
	}
	keepOwner(home, environment{})()
	if info, err := os.Stat(filepath.Join(home, "roots")); err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		t.Errorf("root's file in a directory without a node's data has changed its owner (%v)", err)
	}
}
