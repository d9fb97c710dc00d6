package s3

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestMain(m *testing.M) {
	if err := resetEnvironment(); err != nil {
		panic(err)
	}
	os.Exit(proc.Main(m))
}

func TestScheduledBackups(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	server := Start(t)
	const place = "s3://" + Bucket + "/kv"
	bucket, err := store.NewS3(place, store.S3Config{Endpoint: server.URL})
	proc.Must(t, err)
	c := proc.StartCluster(t, 3, "--s3-endpoint", server.URL, "--backup-to", place, "--backup-every", "1s", "--backup-keep", "2", "--backup-keep-for", "1s")
	finished := func() []string {
		names, err := bucket.List(ctx, "")
		proc.Must(t, err)
		return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".rdb") })
	}
	awaitTwoWith := func(value string) {
		t.Helper()
		proc.Eventually(t, proc.Timeout, "a write", func() error { return c.Leader().Client().Set(ctx, "k", value, 0).Err() })
		proc.Eventually(t, proc.Timeout, "two backups with "+value+", and no others", func() error {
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
	proc.Eventually(t, proc.Timeout, "no upload is left", func() error {
		if left := server.Uploads(); left > 0 {
			return fmt.Errorf("%d are", left)
		}
		return nil
	})
	server.prints(t, "1 key in", "backup", place+"/by-hand.rdb", "--node", n.RESP)
	for _, n := range c.Nodes {
		n.Kill()
	}
	fresh := proc.NewNode(t, "fresh")
	restore := []string{"restore", place + "/" + slices.Max(finished()), "--node-id", fresh.ID, "--data-dir", fresh.Dir}
	server.prints(t, "only node", append(restore, proc.RestoreFlags()...)...)
	if got := fresh.Start().WaitReady(proc.Timeout).MustDo("GET", "k"); got != "second" {
		t.Errorf("restored: %v", got)
	}
	server.prints(t, "1 key", "restore", place+"/by-hand.rdb", "--dry-run")
}

// awaitPersistence waits until INFO persistence has a line.
func awaitPersistence(t *testing.T, n *proc.Node, line string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, line, func() error {
		if info := n.Client().Info(t.Context(), "persistence").Val(); !strings.Contains(info, line+"\r\n") {
			return errors.New(info)
		}
		return nil
	})
}

// command returns a subcommand that uses the server.
func (s *Server) command(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), proc.Build(t), args...)
	cmd.Env = append(proc.Environ(), "AWS_ENDPOINT_URL="+s.URL)
	return cmd
}

// prints runs a subcommand, which must succeed and print a text.
func (s *Server) prints(t *testing.T, text string, args ...string) {
	t.Helper()
	if out, err := s.command(t, args...).CombinedOutput(); err != nil || !strings.Contains(string(out), text) {
		t.Fatalf("raftkv %q: %v, %s; want %q", args, err, out, text)
	}
}
