//go:build nightly

package disk

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// powerEnv sets the number of rounds in TestPowerLoss.
const powerEnv = "RAFTKV_POWERLOSS_ROUNDS"

const (
	imageSize    = 512 << 20
	powerWriters = 8
)

// Simulate power loss under write load: stop the nodes, copy their disk images, and restart them on
// the copies. The copies lack all unsynced data but must contain every acknowledged write.
func TestPowerLoss(t *testing.T) {
	requireLoopDevices(t)
	rounds := proc.EnvInt(t, powerEnv, 2)
	for _, test := range []struct {
		name    string
		size    int
		tiering *proc.TieringRotation
	}{{"1", 1, nil}, {"3", 3, nil}, {"1-tiering", 1, new(proc.TieringRotation)}, {"3-tiering", 3, new(proc.TieringRotation)}} {
		t.Run(test.name, func(t *testing.T) {
			var nodes []*proc.Node
			for i := range test.size {
				nodes = append(nodes, proc.NewNode(t, fmt.Sprint("node", i+1)))
				nodes[i].Tiering = test.tiering
			}
			acked, gone := losePower(t, nodes, rounds)
			fmt.Printf("power loss, %d node(s): %d rounds, %d writes acknowledged, %d nodes came back with less\n", test.size, rounds, acked, len(gone))
			for _, what := range gone {
				t.Error(what)
			}
		})
	}
}

// The test must detect an injected bug that acknowledges writes before they are durable.
func TestPowerLossFindsEarlyAnswers(t *testing.T) {
	requireLoopDevices(t)
	n := proc.NewNode(t, "early")
	n.Binary, n.Env = proc.BuildFaults(t), []string{"RAFTKV_FAULT=ack-before-disk"}
	if _, gone := losePower(t, []*proc.Node{n}, 5); len(gone) == 0 {
		t.Error("writes that were acknowledged early survived five times: nothing would be found")
	}
}

// requireLoopDevices fails the test if images cannot be mounted.
func requireLoopDevices(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("mounting images needs root")
	}
	for _, tool := range []string{"mkfs.ext4", "mount", "umount", "losetup", "fsfreeze"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Fatalf("%v: run make deps", err)
		}
	}
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		t.Fatalf("this machine has no loop devices: %v", err)
	}
}

// losePower starts a cluster with one disk image per node and cuts the power in each round. It
// returns the number of acknowledged writes and a description of any that were lost.
func losePower(t *testing.T, nodes []*proc.Node, rounds int) (acked int, gone []string) {
	t.Helper()
	disks, rotation := make([]*disk, len(nodes)), keyRotation(t)
	for i, n := range nodes {
		d := newDisk(t)
		disks[i], n.Dir, n.Keys = d, d.mount+"/data", rotation
		t.Cleanup(n.Kill) // before its disk is unmounted
	}
	if len(nodes) == 1 {
		nodes[0].Start().WaitReady(proc.Timeout)
	} else {
		proc.StartClusterOf(t, nodes...)
	}
	var keys []string
	cold := newColdLoad(nodes)
	for round := 0; ; {
		w := startWriters(t, nodes, round)
		cold.run(t, nodes, w)
		keys = append(keys, cutPower(t, nodes, disks, w)...)
		round++
		if rotation != nil {
			cutPowerInRotation(t, nodes, disks)
		}
		for _, n := range nodes {
			n.Start()
		}
		for _, n := range nodes {
			n.WaitReady(proc.Timeout)
			if missing := n.Lost(keys); len(missing) > 0 {
				gone = append(gone, fmt.Sprintf("after %d rounds %s lacks %d of %d acknowledged writes, first %s", round, n.ID, len(missing), len(keys), missing[0]))
			}
			gone = append(gone, cold.lost(n)...)
		}
		if round < rounds {
			continue
		}
		for _, n := range nodes {
			if rotation != nil {
				n.WaitRekeyed()
			}
		}
		cold.report(t)
		return len(keys), gone
	}
}

// keyRotation returns nil unless the environment asks for encryption.
func keyRotation(t *testing.T) *proc.KeyRotation {
	t.Helper()
	if os.Getenv(proc.EncryptEnv) == "" {
		return nil
	}
	rotation, err := proc.NewKeyRotation(proc.Build(t), t.TempDir())
	proc.Must(t, err)
	return rotation
}

// cutPowerInRotation starts the nodes with new keys, and cuts the power at a random moment soon after
// the first has opened its log.
func cutPowerInRotation(t *testing.T, nodes []*proc.Node, disks []*disk) {
	t.Helper()
	const window = 100 * time.Millisecond
	inodes := func() (sum uint64) { // a node's first step is to replace the spare segment
		files, _ := filepath.Glob(filepath.Join(nodes[0].Dir, "log", "*"))
		for _, path := range files {
			if info, err := os.Stat(path); err == nil {
				sum += info.Sys().(*syscall.Stat_t).Ino
			}
		}
		return sum
	}
	before, logged := inodes(), proc.LogSize(nodes[0].LogPath)
	for _, n := range nodes {
		n.Start()
	}
	proc.Eventually(t, proc.Timeout, "the rotation begins", func() error {
		if inodes() == before && proc.CheckRekeyed(nodes[0].LogPath, logged) != nil {
			return errors.New("the log has the same files")
		}
		return nil
	})
	time.Sleep(rand.N(window))
	stopAndCopy(t, nodes, disks)
	for _, d := range disks {
		d.swap(t)
	}
}

// startWriters returns once some writes were acknowledged.
func startWriters(t *testing.T, nodes []*proc.Node, round int) *writers {
	t.Helper()
	w := &writers{stop: make(chan struct{})}
	for i := range powerWriters {
		w.run(nodes, fmt.Sprintf("r%d-w%d-", round, i))
	}
	proc.Eventually(t, proc.Timeout, "writes go on", func() error {
		if got := w.acked.Load(); got < 200 {
			return fmt.Errorf("%d writes", got)
		}
		return nil
	})
	return w
}

// cutPower cuts the power to all nodes, stops the writers and returns the acknowledged keys.
func cutPower(t *testing.T, nodes []*proc.Node, disks []*disk, w *writers) []string {
	t.Helper()
	stopAndCopy(t, nodes, disks)
	close(w.stop)
	w.wg.Wait()
	for _, d := range disks {
		d.swap(t)
	}
	return w.keys
}

// stopAndCopy kills the nodes, and copies what had reached their disks.
func stopAndCopy(t *testing.T, nodes []*proc.Node, disks []*disk) {
	t.Helper()
	for _, d := range disks {
		d.writeUnsynced(t)
	}
	for _, n := range nodes {
		n.Signal(syscall.SIGSTOP)
	}
	// On a busy machine, a node can acknowledge writes for tens of milliseconds after the signal.
	for _, n := range nodes {
		proc.Eventually(t, proc.Timeout, n.ID+" has stopped", func() error { return checkStopped(n.PID()) })
	}
	for _, d := range disks {
		d.copyImage(t)
	}
	for _, n := range nodes {
		n.Kill()
	}
}

// checkStopped returns nil if every thread of a process is stopped.
func checkStopped(pid int) error {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	if len(threads) == 0 {
		return errors.New("the process has exited")
	}
	for _, path := range threads {
		if status, _ := os.ReadFile(path); !bytes.Contains(status, []byte("\nState:\tT")) {
			return fmt.Errorf("%s: the thread has not stopped", path)
		}
	}
	return nil
}

// disk is an ext4 file system on an image.
type disk struct {
	image, copy, mount string
	mounted            bool
}

func newDisk(t *testing.T) *disk {
	t.Helper()
	return newDiskIn(t, t.TempDir())
}

// newDiskIn creates a disk whose image is in the given directory.
func newDiskIn(t *testing.T, home string) *disk {
	t.Helper()
	dir := t.TempDir()
	d := &disk{image: home + "/image", copy: dir + "/copy", mount: dir + "/mount"}
	proc.Must(t, os.Mkdir(d.mount, 0o700))
	proc.Must(t, os.WriteFile(d.image, nil, 0o600))
	proc.Must(t, os.Truncate(d.image, imageSize))
	run(t, "mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=0,lazy_journal_init=0", d.image)
	d.doMount(t)
	t.Cleanup(func() { d.unmount(t) })
	return d
}

// doMount mounts the image so that only fsync commits the journal. By default ext4 also commits
// every five seconds, which could happen during the copy.
func (d *disk) doMount(t *testing.T) {
	t.Helper()
	run(t, "mount", "-o", "loop,commit=600", d.image, d.mount)
	d.mounted = true
}

func (d *disk) unmount(t *testing.T) {
	if !d.mounted {
		return
	}
	d.mounted = false
	if err := proc.Poll(proc.Timeout, func() error { return exec.Command("umount", d.mount).Run() }); err != nil {
		t.Errorf("umount %s: %v", d.mount, err)
	}
}

// unsyncedData is the content of a control file that is written but never synced.
var unsyncedData = bytes.Repeat([]byte("not synced "), 50_000)

func (d *disk) writeUnsynced(t *testing.T) {
	t.Helper()
	proc.Must(t, os.WriteFile(d.mount+"/scribbled", unsyncedData, 0o600))
}

// copyImage copies the data that has reached the disk.
func (d *disk) copyImage(t *testing.T) {
	t.Helper()
	run(t, "cp", "--sparse=always", d.image, d.copy)
}

// swap replaces the image with the copy. The control file must be gone, or no power loss was
// simulated.
func (d *disk) swap(t *testing.T) {
	t.Helper()
	d.unmount(t)
	run(t, "mv", d.copy, d.image)
	d.doMount(t)
	text, err := os.ReadFile(d.mount + "/scribbled")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	if bytes.Equal(text, unsyncedData) {
		t.Error("a file that was never synced survived: this is no power loss")
	}
	if err == nil {
		proc.Must(t, os.Remove(d.mount+"/scribbled"))
	}
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
}
