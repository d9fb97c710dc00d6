//go:build integration

package cluster

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// awaitPersistence waits until INFO persistence contains line.
func awaitPersistence(t *testing.T, n *proc.Node, line string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, line, func() error {
		if info := n.Client().Info(ctx, "persistence").Val(); !strings.Contains(info, "\n"+line+"\r\n") {
			return errors.New(info)
		}
		return nil
	})
}

func TestSaveWritesWhereRedisDoes(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", "--disk-reserve", "32mb")
	proc.SmallDisk(t, n, "size=200000000")
	n.Start().WaitReady(proc.Timeout).MustDo("SET", "k", "v")
	where := n.Client().ConfigGet(ctx, "d*").Val()
	file := filepath.Join(where["dir"], where["dbfilename"])
	n.MustDo("BGSAVE")
	awaitPersistence(t, n, "rdb_bgsave_in_progress:0")
	awaitPersistence(t, n, "rdb_file:"+file)
	old := readFile(t, file)
	copied := filepath.Join(t.TempDir(), "dump.rdb")
	proc.Must(t, os.WriteFile(copied, old, 0o600))
	if got := startFrom(t, realredis.Former, copied).Get(ctx, "k").Val(); got != "v" {
		t.Errorf("Redis finds %q in the file", got)
	}
	n.AwaitLog(t, file)

	// Leave space for a snapshot and the reserve, but not for the file's safety margin.
	filler, err := os.Create(filepath.Join(n.Dir, "filler"))
	proc.Must(t, err)
	for err == nil {
		_, err = filler.Write(make([]byte, 1<<20))
	}
	size, _ := filler.Seek(0, io.SeekEnd)
	proc.Must(t, errors.Join(filler.Truncate(size-45<<20), filler.Close()))
	proc.Eventually(t, proc.Timeout, "a write", func() error { return n.Client().Set(ctx, "k", "new", 0).Err() })
	last := n.MustDo("LASTSAVE")
	if _, err := n.Do("SAVE"); err == nil || !strings.Contains(err.Error(), "must stay free") {
		t.Errorf("SAVE: %v", err)
	}
	awaitPersistence(t, n, "rdb_last_bgsave_status:err")
	if left, _ := filepath.Glob(file + "*"); len(left) != 1 || !bytes.Equal(readFile(t, file), old) || n.MustDo("LASTSAVE") != last {
		t.Errorf("after a failure there are %q, or the file or LASTSAVE has changed", left)
	}
	proc.Must(t, os.Remove(filler.Name()))
	if n.MustDo("SAVE"); !bytes.Contains(readFile(t, file), []byte("\x03new")) {
		t.Error("the file is not the new one")
	}
	n.Term()
	wantOutput(t, 0, "n1", "check", "--data-dir", n.Dir)
}
