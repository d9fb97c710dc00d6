//go:build integration

package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func TestRestoreOfRedisFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "dump.rdb")
	server := realredis.Redis8.Run(t, "--dir", dir, "--databases", "32")
	real := server.Client(t)
	for _, line := range []string{"SET a 1", "RPUSH l x", "SELECT 20", "SET high v", "ARSET far 0 v", "SAVE"} {
		_, err := real.Do(bytes.Fields([]byte(line)))
		proc.Must(t, err)
	}
	n := proc.NewNode(t, "n1")
	into := []string{"--node-id", n.ID, "--data-dir", n.Dir}
	cut := filepath.Join(dir, "cut.rdb")
	whole := readFile(t, file)
	proc.Must(t, os.WriteFile(cut, whole[:len(whole)-4], 0o600))
	wantOutput(t, 1, "truncated", append([]string{"restore", cut}, into...)...)
	wantOutput(t, 1, `"far"`, append([]string{"restore", file}, into...)...)
	if left, _ := filepath.Glob(filepath.Join(n.Dir, "[^l]*")); left != nil {
		t.Errorf("besides the lock there are %q", left)
	}
	wantOutput(t, 0, "only node", append([]string{"restore", file, "--allow-loss"}, into...)...)
	if got := n.Start().WaitReady(proc.Timeout).MustDo("EXISTS", "a", "l"); got != int64(2) {
		t.Errorf("%v of 2 keys", got)
	}
	if info := fmt.Sprint(n.MustDo("INFO", "keyspace"), n.MustDo("CONFIG", "GET", "databases")); !strings.Contains(info, "db20:keys=1") || !strings.Contains(info, "21") {
		t.Errorf("got %s, want a key in the last of 21 databases", info)
	}
}

// fillLarge stores count incompressible 1 MB values.
func fillLarge(n *proc.Node, count int) {
	value := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(value)
	for i := range count {
		n.MustDo("SET", fmt.Sprint("large", i), value)
	}
}

// stallingProxy proxies one connection to n and stalls the response after 1 MB.
func stallingProxy(t *testing.T, n *proc.Node) (addr string, stalled <-chan struct{}, unblock chan<- struct{}) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	proc.Must(t, err)
	t.Cleanup(func() { ln.Close() })
	reached, resume := make(chan struct{}), make(chan struct{})
	go func() {
		client, err := ln.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		node, err := net.Dial("tcp", n.RESP)
		if err != nil {
			return
		}
		defer node.Close()
		go io.Copy(node, client)
		io.CopyN(client, node, 1<<20)
		close(reached)
		select {
		case <-resume:
			io.Copy(client, node)
		case <-t.Context().Done():
		}
	}()
	return ln.Addr().String(), reached, resume
}

func TestBrokenBackupLeavesTheOldFile(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1").Start().WaitReady(proc.Timeout)
	small := proc.NewNode(t, "disk")
	proc.SmallDisk(t, small, "size=8000000")
	file := filepath.Join(small.Dir, "b.rdb")
	wantOutput(t, 0, "0 keys", "backup", file, "--node", n.RESP)
	old := readFile(t, file)
	unchanged := func(after string) {
		t.Helper()
		if files, _ := os.ReadDir(small.Dir); len(files) != 1 || !bytes.Equal(readFile(t, file), old) {
			t.Errorf("after %s: the old file is gone, or not alone: %v", after, files)
		}
	}
	link := filepath.Join(t.TempDir(), "link.rdb")
	proc.Must(t, os.Symlink("unmounted/b.rdb", link))
	wantOutput(t, 1, "which does not exist", "backup", link, "--node", n.RESP)
	fillLarge(n, 48) // more than the socket buffers hold
	wantOutput(t, 1, "no space left", "backup", file, "--node", n.RESP)
	unchanged("a full disk")

	begin := func(file string) (cmd *exec.Cmd, out *bytes.Buffer, unblock chan<- struct{}) {
		addr, stalled, unblock := stallingProxy(t, n)
		cmd, out = subcommand(t, "backup", file, "--node", addr), new(bytes.Buffer)
		cmd.Stderr = out
		proc.Must(t, cmd.Start())
		<-stalled
		return cmd, out, unblock
	}
	cmd, out, unblock := begin(file)
	proc.Must(t, cmd.Process.Signal(syscall.SIGINT))
	if cmd.Wait() == nil || !strings.Contains(out.String(), "interrupted") {
		t.Errorf("after Ctrl-C: %s", out)
	}
	unchanged("Ctrl-C")
	close(unblock)

	var res *http.Response
	other := filepath.Join(t.TempDir(), "b.rdb")
	proc.Eventually(t, proc.Timeout, "other backups finish", func() error {
		if log := n.LogTail(100); strings.Count(log, "backup transfer failed") < 2 {
			return errors.New(log)
		}
		res = getBackup(t, n, "")
		return nil
	})
	cmd, out, unblock = begin(other)
	wantOutput(t, 1, "RDB files already", "backup", file, "--node", n.RESP)
	n.Kill()
	close(unblock)
	if _, err := io.Copy(io.Discard, res.Body); err == nil || res.StatusCode != http.StatusOK {
		t.Errorf("over HTTP the break went unnoticed: %s", res.Status)
	}
	if cmd.Wait() == nil || !strings.Contains(out.String(), "incomplete backup") {
		t.Errorf("after the node's death: %s", out)
	}
	if files, _ := filepath.Glob(other + "*"); files != nil {
		t.Errorf("after the node's death there are %q", files)
	}
}

func TestBackupOfAnOlderNode(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1")
	n.Binary = proc.BuildReleased(t)
	n.Start().WaitReady(proc.Timeout)
	wantOutput(t, 1, "an older RaftKV", "backup", filepath.Join(t.TempDir(), "b.rdb"), "--node", n.RESP)
}

// Real servers load backups, which are consistent even if they are taken during writes.
func testBackupLoadsInRedis(t *testing.T, c *proc.Cluster) {
	file := filepath.Join(t.TempDir(), "b.rdb")
	acknowledged, stop := keepCounting(t, c.Client())
	for _, ref := range []*realredis.Reference{realredis.Former, realredis.Followed} {
		before := acknowledged.Load()
		wantOutput(t, 0, "keys in", "backup", file, "--node", c.Follower().RESP)
		got := startFrom(t, ref, file).MGet(ctx, "{n}a", "{n}b").Val()
		if n, _ := strconv.ParseInt(fmt.Sprint(got[0]), 10, 64); n < before || got[0] != got[1] {
			t.Errorf("%s: two keys that change together are %v; %d was acknowledged before", ref.Name, got, before)
		}
	}
	stop()
	if out, err := exec.Command(filepath.Join(filepath.Dir(redisCLI(t)), "redis-check-rdb"), file).CombinedOutput(); err != nil || !strings.Contains(string(out), "RDB looks OK") {
		t.Errorf("redis-check-rdb: %v\n%s", err, out)
	}
	digest := c.Leader().MustDo("DEBUG", "DIGEST")
	downloadBackup(t, c.Follower(), file)
	if got := startFrom(t, realredis.Followed, file).Do(ctx, "DEBUG", "DIGEST").Val(); got != digest {
		t.Errorf("over HTTP: the digest is %v, want %v", got, digest)
	}
}
