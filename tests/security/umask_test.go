//go:build integration

package security

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/executable"
)

// TestStrictUmask runs a node and the tools that write files with the umask 077, and checks everything that they leave
// behind. tests/arch keeps all other code from changing a file's mode.
func TestStrictUmask(t *testing.T) {
	t.Parallel()
	bin, dir := t.TempDir(), t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"raftkv", "redis-cli"} {
		proc.Must(t, os.Symlink(proc.Build(t), filepath.Join(bin, name)))
		proc.Must(t, executable.Write(filepath.Join(bin, "strict-"+name), "#!/bin/sh\numask 077\nexec '"+filepath.Join(bin, name)+"' \"$@\"\n"))
	}
	run := func(command string) {
		t.Helper()
		words := strings.Fields(command)
		cmd := exec.Command("/bin/sh", append([]string{filepath.Join(bin, "strict-"+words[0])}, words[1:]...)...)
		cmd.Dir, cmd.Env = dir, proc.Environ()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}

	proc.Must(t, os.WriteFile(in("users.acl"), nil, 0o644))
	n := proc.NewNode(t, "node1", "--aclfile", in("users.acl"), "--audit-log", in("audit.log"), "--logfile", in("node.log"), "--pidfile", in("pid"), "--backup-to", in("backups"))
	n.Binary, n.Dir = filepath.Join(bin, "strict-raftkv"), in("data")
	n.Start().WaitReady(proc.Timeout)
	for _, args := range [][]any{{"SET", "k", "v"}, {"ACL", "SETUSER", "bob", "on", ">pw"}, {"ACL", "SAVE"}, {"SAVE"}, {"RAFT.SNAPSHOT"}, {"SET", "mistake", "v"}} {
		n.MustDo(args...)
	}
	status, err := n.Status()
	proc.Must(t, err)
	run("raftkv backup online.rdb --node " + n.RESP)
	run("redis-cli -u redis://" + n.RESP + " --rdb download.rdb")
	n.Kill()
	wantPrivate(t, dir)

	// The node takes over a file of Redis's that all users can read, and replaces it.
	proc.Must(t, os.Mkdir(in("redis"), 0o700))
	proc.Must(t, os.WriteFile(in("redis/dump.rdb"), []byte(read(t, in("download.rdb"))), 0o600))
	chmod(t, in("redis/dump.rdb"), 0o644)
	original, err := os.Stat(in("redis/dump.rdb"))
	proc.Must(t, err)
	dropIn := proc.NewNode(t, "node1")
	_, port, _ := net.SplitHostPort(dropIn.RESP)
	cmd := exec.Command("/bin/sh", n.Binary, "redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", in("redis"))
	cmd.Env = proc.Environ()
	proc.Must(t, dropIn.Launch(cmd))
	proc.Eventually(t, proc.Timeout, "the first write", func() error {
		_, err := dropIn.Do("SET", "k", "new")
		return err
	})
	dropIn.MustDo("SAVE")
	dropIn.Term()

	for _, command := range []string{
		"raftkv backup offline.rdb --data-dir data", "raftkv restore online.rdb --node-id node2 --data-dir restored --accept weaker-access",
		"raftkv migrate --data-dir restored --log-store bolt", fmt.Sprint("raftkv recover --data-dir data --yes --skip ", status.CommitIndex),
		"raftkv certs --dir certs --node-id node1 --client app", "raftkv certs --dir certs --renew", "raftkv keygen keys",
	} {
		run(command)
	}
	wantPrivate(t, dir, original)
}

// wantPrivate checks that only the owner has access to the files below dir, except those that the test has made.
func wantPrivate(t *testing.T, dir string, except ...fs.FileInfo) {
	t.Helper()
	proc.Must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || path == dir {
			return err
		}
		for _, own := range except {
			if os.SameFile(own, info) {
				return nil
			}
		}
		if info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return nil
	}))
}
