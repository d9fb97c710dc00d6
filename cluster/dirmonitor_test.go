package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// newest returns the last file of a kind in a directory.
func newest(t *testing.T, dir, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	must(t, err)
	if len(files) == 0 {
		t.Fatalf("there is no %s in %s", pattern, dir)
	}
	return slices.Max(files)
}

// A node exits soon after its directory or an open file disappears, and does not touch whatever
// replaced it.
func TestLostDataDir(t *testing.T) {
	t.Parallel()
	other := newNode(t, "n2") // a node of another cluster, whose directory takes the place of the lost one
	synctest.Test(t, func(t *testing.T) {
		other.run(t, "n2")
		other.write(t, "SET k other")
		other.stop(t)
	})
	log, segment := "log", filepath.Join("log", "0000000000000001.seg")
	if testKind() == logstore.Bolt { // one file
		log, segment = "log.db", "log.db"
	}
	move := func(t *testing.T, dir string) { must(t, os.Rename(dir, dir+".moved")) }
	for _, c := range []struct {
		name string
		do   func(t *testing.T, dir string)
		says string
	}{
		{"removed", func(t *testing.T, dir string) {
			for os.RemoveAll(dir) != nil { // the node may make a file meanwhile
			}
		}, "was removed or moved"},
		{"moved", move, "was removed or moved"},
		{"replaced by an empty one", func(t *testing.T, dir string) {
			move(t, dir)
			must(t, os.Mkdir(dir, 0o700))
		}, "was replaced"},
		{"replaced by another cluster's", func(t *testing.T, dir string) {
			move(t, dir)
			must(t, os.CopyFS(dir, os.DirFS(other.dir)))
		}, "was replaced"},
		{"replaced by a link", func(t *testing.T, dir string) {
			move(t, dir)
			must(t, os.Symlink(other.dir, dir))
		}, "was replaced"},
		{"without its vote", func(t *testing.T, dir string) { must(t, os.Remove(filepath.Join(dir, datadir.VoteFile))) }, datadir.VoteFile + ": was removed"},
		{"without its log", func(t *testing.T, dir string) { must(t, os.RemoveAll(filepath.Join(dir, log))) }, "was removed"},
		{"without a segment", func(t *testing.T, dir string) { must(t, os.Remove(filepath.Join(dir, segment))) }, filepath.Base(segment) + ": was removed"},
		{"without its snapshots", func(t *testing.T, dir string) { must(t, os.RemoveAll(filepath.Join(dir, datadir.SnapshotDir))) }, "snapshots: was removed"},
	} {
		t.Run(c.name, simulated(func(t *testing.T) {
			n := newNode(t, "n1")
			n.run(t, "n1")
			n.write(t, "SET k v")
			c.do(t, n.dir)
			var there []string
			place, replaced := n.dir, strings.HasPrefix(c.name, "replaced")
			if replaced {
				var err error
				place, err = filepath.EvalSymlinks(n.dir)
				must(t, err)
				there = listing(t, place)
			}
			n.book.Learn("n9", "127.0.0.1:9") // it writes its address book
			select {
			case err := <-n.Fatal():
				if !strings.Contains(err.Error(), c.says) || !strings.Contains(err.Error(), n.dir) || strings.Contains(err.Error(), "\n") {
					t.Errorf("it ends with %q, want one line with %q", err, c.says)
				}
			case <-time.After(5 * time.Second):
				t.Fatal("it goes on")
			}
			n.stop(t)
			if replaced && !slices.Equal(there, listing(t, place)) {
				t.Error("it wrote into what is there now")
			}
		}))
	}
}

// Files whose whole content is in memory are written again, so that the node can restart
// with all its data.
func TestRemovedFilesAreRecreated(t *testing.T) { simulate(t, testRemovedFilesAreRecreated) }
func testRemovedFilesAreRecreated(t *testing.T) {
	n := newNode(t, "n1")
	n.logStore = logstore.Segmented // one of the files is a segment
	n.run(t, "n1")
	n.write(t, "SET k v")
	must(t, n.Snapshot(t.Context()))
	n.write(t, "SET l w")
	spare := filepath.Join(n.dir, "log", "0000000000000002.seg")
	eventually(t, "a segment is prepared", func() bool { _, err := os.Stat(spare); return err == nil })
	snapshot := newest(t, n.dir, "snapshots/*.snap")
	for _, path := range []string{n.Node.dir.File(datadir.IdentityFile), n.Node.dir.File(datadir.LockFile), spare, snapshot} {
		must(t, os.Remove(path))
		eventually(t, path+" is back", func() bool {
			files, err := filepath.Glob(filepath.Join(filepath.Dir(path), "*"+filepath.Ext(path)))
			if path != snapshot {
				_, err = os.Stat(path)
			}
			return err == nil && len(files) > 0
		})
	}
	if _, err := datadir.Open(n.dir, "n1"); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("beside it another node starts: %v", err)
	}
	select {
	case err := <-n.Fatal():
		t.Fatalf("it ended: %v", err)
	default:
	}
	n.stop(t)
	n.run(t, "n1")
	for key, want := range map[string]string{"k": "v", "l": "w"} {
		if got := n.read(t, "GET "+key); !strings.Contains(got, want) {
			t.Errorf("%s is %q after a restart", key, got)
		}
	}
}

// The monitor must not mistake routine deletion of segments and snapshots for a loss. This test
// runs in real time because its checks never sleep.
func TestNoFalseAlarm(t *testing.T) {
	t.Parallel()
	n := newNode(t, "n1")
	n.wait = time.Minute
	n.run(t, "n1")
	n.write(t, "SET k v")
	stop, found := make(chan struct{}), make(chan error, 1)
	var checks atomic.Int64
	go func() {
		w := n.dirMonitor
		for {
			select {
			case <-stop:
				found <- nil
				return
			default:
			}
			if f := w.Check(); f.Err != nil {
				found <- f.Err
				return
			}
			checks.Add(1)
		}
	}()
	value := strings.Repeat("x", int(testSegmentSize/18))
	for i := 0; (i < 60 || checks.Load() < 100) && len(found) == 0; i++ { // at least three segments
		n.write(t, fmt.Sprintf("SET k%d %s", i%3, value))
		if i%4 == 0 {
			must(t, n.Snapshot(t.Context()))
		}
	}
	close(stop)
	if err := <-found; err != nil {
		t.Errorf("after %d checks: %v", checks.Load(), err)
	}
}

// A check that never returns, because a file server is gone, blocks neither the node nor
// its shutdown.
func TestHungDirCheck(t *testing.T) { simulate(t, testHungDirCheck) }
func testHungDirCheck(t *testing.T) {
	n := newNode(t, "n1")
	n.run(t, "n1")
	back, ended := make(chan struct{}), make(chan repair.DirFault, 1)
	defer close(back)
	n.tasks.Go(func() {
		w := n.dirMonitor
		ended <- w.RunDetached(func() repair.DirFault {
			<-back
			return repair.DirFault{Err: errors.New("too late")}
		})
	})
	n.write(t, "SET k v")
	n.stop(t)
	if f := <-ended; f.Err != nil {
		t.Error(f.Err)
	}
}

// listing returns the names and contents below a directory, except for the lock.
func listing(t *testing.T, dir string) (list []string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == datadir.LockFile {
			return err
		}
		text, err := os.ReadFile(path)
		list = append(list, path+string(text))
		return err
	}))
	return list
}
