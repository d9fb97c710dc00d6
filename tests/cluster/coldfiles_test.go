//go:build integration

package cluster

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

var everythingCold = []string{"--data-tiering", "yes", "--data-tiering-memory", "1"}

// coldKeys is a number of keys whose values are large enough to go cold, and do not compress.
type coldKeys int

func coldValue(key int) string {
	value := make([]byte, 4000)
	_, _ = rand.NewChaCha8([32]byte{byte(key), byte(key >> 8)}).Read(value) // never fails
	return string(value)
}

func (keys coldKeys) write(t *testing.T, n *proc.Node) {
	t.Helper()
	pipe := n.Client().Pipeline()
	for key := range int(keys) {
		pipe.Set(t.Context(), fmt.Sprint("key:", key), coldValue(key), 0)
	}
	_, err := pipe.Exec(t.Context())
	proc.Must(t, err)
}

// check reads all keys from the node's own state.
func (keys coldKeys) check(t *testing.T, n *proc.Node) {
	t.Helper()
	client := n.ReadOnly()
	proc.Eventually(t, proc.Timeout, n.ID+" serves", func() error { return client.Exists(t.Context(), "key:0").Err() })
	for key := range int(keys) {
		if got, err := client.Get(t.Context(), fmt.Sprint("key:", key)).Result(); err != nil || got != coldValue(key) {
			t.Fatalf("%s: key %d has %d bytes, %v", n.ID, key, len(got), err)
		}
	}
}

// snapshot takes a snapshot once all values are cold, and returns the cold files that it keeps.
func (keys coldKeys) snapshot(t *testing.T, n *proc.Node) (files []string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "all values are cold", func() error {
		if got := coldField(t, n, "cold_keys"); got != int(keys) {
			return fmt.Errorf("%d are", got)
		}
		return nil
	})
	n.MustDo("RAFT.SNAPSHOT")
	if files, _ = filepath.Glob(filepath.Join(n.Dir, "snapshots", "*.cold", "*")); len(files) == 0 {
		t.Fatalf("the snapshot of %s keeps no cold file", n.ID)
	}
	return files
}

func coldField(t *testing.T, n *proc.Node, name string) int {
	t.Helper()
	info := n.Client().InfoMap(t.Context(), "memory")
	value, err := strconv.Atoi(info.Item("Memory", name))
	if err != nil {
		t.Fatalf("%s: %v, %v", name, info.Err(), err)
	}
	return value
}

// bytesOnDisk returns the size of the snapshots and the cold files.
func bytesOnDisk(n *proc.Node) (total int64) {
	seen := map[uint64]bool{}
	for _, dir := range []string{"snapshots", "cold"} {
		_ = filepath.WalkDir(filepath.Join(n.Dir, dir), func(path string, _ fs.DirEntry, _ error) error { // files come and go
			if info, err := os.Stat(path); err == nil && !seen[info.Sys().(*syscall.Stat_t).Ino] {
				seen[info.Sys().(*syscall.Stat_t).Ino] = true
				total += info.Size()
			}
			return nil
		})
	}
	return total
}

func flipByte(t *testing.T, path string) {
	t.Helper()
	data, err := os.ReadFile(path)
	proc.Must(t, err)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	proc.Must(t, err)
	defer f.Close()
	_, err = f.WriteAt([]byte{^data[len(data)/2]}, int64(len(data)/2))
	proc.Must(t, err)
}

func checkDir(t *testing.T, n *proc.Node) (output string, err error) {
	out, err := exec.Command(proc.Build(t), "check", "--data-dir", n.Dir).CombinedOutput()
	return string(out), err
}

func TestNodeWithDamagedColdFileIsRebuilt(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(200)
	c := proc.StartCluster(t, 3, everythingCold...)
	keys.write(t, c.Leader())

	// A read finds the damage.
	n := c.Leader()
	flipByte(t, keys.snapshot(t, n)[0])
	n.ExpectExit()
	for key := 0; ; key++ {
		got, err := n.Client().Get(t.Context(), fmt.Sprint("key:", key)).Result()
		if err != nil && key < int(keys) {
			break
		}
		if got != coldValue(key) {
			t.Fatalf("key %d has %d bytes, %v", key, len(got), err)
		}
	}
	_ = n.Wait(proc.Timeout) // it fails
	if out, err := checkDir(t, n); err == nil || !strings.Contains(out, "cold values is damaged") {
		t.Errorf("raftkv check: %v: %s", err, out)
	}
	keys.check(t, n.Start())

	// Two nodes have lost their files. They agree with each other, and must not outvote the third.
	healthy := c.Leader()
	for _, n := range c.Nodes {
		if n != healthy {
			files := keys.snapshot(t, n)
			n.Kill()
			proc.Must(t, os.RemoveAll(filepath.Dir(files[0])))
		}
	}
	for _, n := range c.Nodes {
		if n != healthy {
			n.Start()
		}
	}
	proc.Eventually(t, proc.Timeout, "an audit", func() error { _, err := healthy.Do("RAFT.AUDIT"); return err })
	for _, n := range c.Nodes {
		keys.check(t, n)
	}
	n.Kill()
	keys.check(t, n.Start())
}

func TestSingleNodeRefusesToStartWithoutItsColdFiles(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(20)
	n := proc.NewNode(t, "node1", everythingCold...).Start().WaitReady(proc.Timeout)
	keys.write(t, n)
	file, away := keys.snapshot(t, n)[0], filepath.Join(t.TempDir(), "file")
	n.Kill()
	proc.Must(t, os.Rename(file, away))
	n.Start().ExpectExit()
	if err := n.Wait(proc.Timeout); err == nil || !strings.Contains(n.LogTail(3), file) {
		t.Errorf("got %v and %s", err, n.LogTail(3))
	}
	proc.Must(t, os.Rename(away, file))
	keys.check(t, n.Start().WaitReady(proc.Timeout))
}

func TestKeyRotationKeepsColdFiles(t *testing.T) {
	t.Parallel()
	const keys = coldKeys(20)
	var lines [2][]byte
	file := filepath.Join(t.TempDir(), "key")
	for i := range lines {
		path := fmt.Sprint(file, i)
		proc.Must(t, exec.Command(proc.Build(t), "keygen", path).Run())
		lines[i], _ = os.ReadFile(path) // the node rejects an empty file
	}
	encrypted := []string{"--log-store", "segments", "--encryption-key-file", file} // the bolt log cannot be encrypted
	n := proc.NewNode(t, "node1", append(encrypted, everythingCold...)...)
	for i, content := range []string{string(lines[0]), string(lines[1]) + string(lines[0]), string(lines[1])} {
		proc.Must(t, os.WriteFile(file, []byte(content), 0o600))
		if n.Start().WaitReady(proc.Timeout); i == 0 {
			keys.write(t, n)
			keys.snapshot(t, n)
		}
		n.WaitRekeyed()
		keys.check(t, n)
		n.Kill()
	}
}
