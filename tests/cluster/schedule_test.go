package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/realredis"
	"github.com/raftkv/raftkv/tests/s3"
)

// awaitPersistence waits until INFO persistence has a line.
func awaitPersistence(t *testing.T, n *proc.Node, line string) {
	t.Helper()
	proc.Eventually(t, proc.Patience, line, func() error {
		if info := n.Client().Info(ctx, "persistence").Val(); !strings.Contains(info, line+"\r\n") {
			return errors.New(info)
		}
		return nil
	})
}

func TestScheduledBackups(t *testing.T) {
	server := s3.Start(t)
	const place = "s3://" + s3.Bucket + "/kv"
	bucket, err := store.NewS3(place, server.URL)
	proc.Must(t, err)
	c := proc.StartCluster(t, 3, "--backup-to", place, "--backup-every", "1s", "--backup-keep", "2")
	finished := func() []string {
		names, err := bucket.List(ctx, "")
		proc.Must(t, err)
		return slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, store.Unfinished) })
	}
	awaitTwoWith := func(value string) {
		t.Helper()
		proc.Eventually(t, proc.Patience, "a write", func() error { return c.Leader().Client().Set(ctx, "k", value, 0).Err() })
		proc.Eventually(t, proc.Patience, "two backups with "+value+", and no others", func() error {
			names := finished()
			for _, name := range names {
				in, _, err := bucket.Open(ctx, name)
				if err != nil {
					return err
				}
				file, _ := io.ReadAll(in)
				if in.Close(); !bytes.Contains(file, []byte(value)) {
					return fmt.Errorf("%s lacks it", name)
				}
			}
			if len(names) != 2 {
				return fmt.Errorf("there are %q", names)
			}
			return nil
		})
	}
	awaitTwoWith("first")
	dead := c.Leader()
	dead.Kill()
	awaitTwoWith("second")

	n := c.Follower()
	server.RefuseParts.Store(true)
	awaitPersistence(t, n, "backup_last_status:err")
	if names := finished(); len(names) < 2 {
		t.Errorf("after a failure only %q are left", names)
	}
	client, done := n.HTTPClient()
	defer done()
	res, err := client.Get(n.URL("/metrics"))
	proc.Must(t, err)
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	if !regexp.MustCompile(`(?s)raftkv_backup_failures_total [1-9].*raftkv_backup_last_success_timestamp_seconds [1-9]`).Match(text) {
		t.Errorf("the metrics:\n%s", text)
	}
	server.RefuseParts.Store(false)
	awaitPersistence(t, n, "backup_last_status:ok")
	proc.Eventually(t, proc.Patience, "no upload is left", func() error {
		if left := server.Uploads(); left > 0 {
			return fmt.Errorf("%d are", left)
		}
		return nil
	})
	prints(t, 0, "1 key in", "backup", place+"/by-hand.rdb", "--node", n.RESP)
	for _, n := range c.Nodes {
		n.Kill()
	}
	fresh := proc.NewNode(t, "fresh")
	prints(t, 0, "only node", "restore", place+"/"+slices.Max(finished()), "--node-id", fresh.ID, "--data-dir", fresh.Dir)
	if got := fresh.Start().WaitReady(proc.Patience).MustDo("GET", "k"); got != "second" {
		t.Errorf("restored: %v", got)
	}
	prints(t, 0, "1 key", "restore", place+"/by-hand.rdb", "--dry-run")
}

func TestSaveWritesWhereRedisDoes(t *testing.T) {
	n := proc.NewNode(t, "n1", "--disk-reserve", "32mb")
	proc.SmallDisk(t, n, "size=200000000")
	n.Start().WaitReady(proc.Patience).MustDo("SET", "k", "v")
	where := n.Client().ConfigGet(ctx, "d*").Val()
	file := filepath.Join(where["dir"], where["dbfilename"])
	n.MustDo("BGSAVE")
	awaitPersistence(t, n, "rdb_bgsave_in_progress:0")
	awaitPersistence(t, n, "rdb_file:"+file)
	old := readFile(t, file)
	copied := filepath.Join(t.TempDir(), "dump.rdb")
	proc.Must(t, os.WriteFile(copied, old, 0o600))
	if got := startFrom(t, realredis.Former, copied).Get(ctx, "k").Val(); got != "v" || !strings.Contains(n.LogTail(20), file) {
		t.Errorf("Redis finds %q in the file; the log has:\n%s", got, n.LogTail(20))
	}

	// The disk has room for a snapshot and the reserve, but not for the file's spare.
	filler, err := os.Create(filepath.Join(n.Dir, "filler"))
	proc.Must(t, err)
	for err == nil {
		_, err = filler.Write(make([]byte, 1<<20))
	}
	size, _ := filler.Seek(0, io.SeekEnd)
	proc.Must(t, errors.Join(filler.Truncate(size-45<<20), filler.Close()))
	proc.Eventually(t, proc.Patience, "a write", func() error { return n.Client().Set(ctx, "k", "new", 0).Err() })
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
	prints(t, 0, "n1", "check", "--data-dir", n.Dir)
}
