//go:build integration

package restores

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// fill stores incompressible values of 1 MiB.
func fill(n *proc.Node, count int) {
	value := make([]byte, 1<<20)
	for i := range count {
		rand.Read(value)
		n.MustDo("SET", fmt.Sprint("key", i), value)
	}
}

// smallDir returns a directory on a volume of 1 MiB.
func smallDir(t *testing.T) string {
	unstarted := proc.NewNode(t, "small")
	proc.SmallDisk(t, unstarted, "size=1m")
	return unstarted.Dir
}

func wantFiles(t *testing.T, pattern string, count int) {
	t.Helper()
	if got, _ := filepath.Glob(pattern); len(got) != count {
		t.Errorf("got %q, want %d files", got, count)
	}
}

func TestDestinationFillsUp(t *testing.T) {
	t.Parallel()
	n, dir := start(t), smallDir(t)
	n.MustDo("SET", "k", "v")
	old := filepath.Join(dir, "backup.rdb")
	wantTool(t, "0:", "backup", old, "--node", n.RESP)
	fill(n, 3)
	wantTool(t, "1:.*no space.*was not written", "backup", old, "--node", n.RESP)
	wantFiles(t, dir+"/*", 1)
	wantTool(t, "1:.*no space.*nothing was restored", "restore", backUp(t, n), "--node-id", "new", "--data-dir", dir)
	wantFiles(t, dir+"/restored*", 0)
	wantTool(t, "0:Loaded 1 key", "restore", old, "--node-id", "new", "--data-dir", t.TempDir())
}

func TestSaveFillsTheDisk(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", "--leader-wait=30s", "--disk-reserve=1mb")
	proc.SmallDisk(t, n, "size=256m")
	wantReply(t, n.Start().WaitReady(proc.Timeout), "OK", "SET k v", "SAVE")
	fill(n, 24)
	file := backUp(t, n)
	n.MustDo("RAFT.SNAPSHOT")
	var fs syscall.Statfs_t
	proc.Must(t, syscall.Statfs(n.Dir, &fs))
	proc.Must(t, syscall.Mount("", n.Dir, "", syscall.MS_REMOUNT, fmt.Sprint("size=", (fs.Blocks-fs.Bfree)*uint64(fs.Bsize)+8<<20)))
	wantReply(t, n, "started", "BGSAVE")
	awaitReply(t, n, "rdb_bgsave_in_progress:0.*rdb_last_bgsave_status:err", "INFO persistence")
	wantReply(t, n, "^error", "SAVE")
	wantFiles(t, n.Dir+"/dump.rdb*", 1)
	wantTool(t, "0:.*has 1 key", "restore", n.Dir+"/dump.rdb", "--dry-run")
	await(t, "^1:.*(disk space|MISCONF).*nothing was changed", func() string {
		return tool(t, nil, "restore", file, "--flush", "--dry-run", "--node", n.RESP)
	})
}

func TestRestoreLeavesTheDiskReserve(t *testing.T) {
	t.Parallel()
	source, n := start(t), proc.NewNode(t, "small", "--leader-wait=30s", "--disk-reserve=200mb")
	proc.SmallDisk(t, n, "size=256m")
	wantReply(t, n.Start().WaitReady(proc.Timeout), "OK", "SET k v")
	fill(source, 30)
	wantTool(t, "1:.*beyond its reserve.*nothing was changed", "restore", backUp(t, source), "--flush", "--node", n.RESP)
	wantReply(t, n, "^v$", "GET k")
}

// No way of downloading the data ends like a complete file if the node stops.
func TestSourceStopsHalfway(t *testing.T) {
	t.Parallel()
	n := start(t)
	fill(n, 32) // more than the sockets hold
	client, done := n.HTTPClient()
	defer done()
	response, err := client.Get(n.URL("/backup"))
	proc.Must(t, err)
	defer response.Body.Close()
	for _, command := range []string{"RAFT.BACKUP", "SYNC"} {
		conn := respclient.Open(t, n.RESP, 0) // a timeout would pass for the expected error
		err := conn.Send(command + "\r\n")
		for line := "\n"; line == "\n" && err == nil; {
			line, err = conn.ReadLine()
		}
		records, err := rdbfile.NewReader(conn)
		proc.Must(t, err)
		for n.Term(); err == nil; {
			_, err = records.Next()
		}
		if err == io.EOF {
			t.Errorf("%s ended like a complete file", command)
		}
		n.Start().WaitReady(proc.Timeout)
	}
	if size, err := io.Copy(io.Discard, response.Body); err == nil {
		t.Errorf("GET /backup ended normally after %d bytes", size)
	}
}

// trigger is an empty reader that calls a function.
type trigger func()

func (f trigger) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestLoadFailsHalfway(t *testing.T) {
	t.Parallel()
	n := start(t)
	fill(n, 4)
	content, err := os.ReadFile(backUp(t, n))
	proc.Must(t, err)
	for _, name := range []string{"restore", "import"} {
		wantReply(t, n, "OK", "ACL SETUSER loader on >pw ~* +@all")
		revoke := trigger(func() { do(n, "ACL SETUSER loader -raft.import|run") })
		in := io.MultiReader(bytes.NewReader(content[:3<<20]), revoke, bytes.NewReader(content[3<<20:]))
		out := tool(t, in, name, "-", "--force", "--flush", "--node", "redis://loader:pw@"+n.RESP)
		proc.Must(t, match(out, "^1:.*NOPERM.*deleted the old keys; only some of the keys"))
		wantReply(t, n, `^\[\]$`, "RAFT.IMPORT LIST")
	}
}
