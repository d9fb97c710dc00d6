package s3

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestSeveralGroups(t *testing.T) {
	t.Parallel()
	const place = "s3://" + Bucket + "/kv"
	server := Start(t)
	bucket, err := store.NewS3(place, store.S3Config{Endpoint: server.URL})
	proc.Must(t, err)
	s := proc.StartSharded(t, 2, 1, "--s3-endpoint", server.URL, "--backup-to", place, "--backup-every", "1s",
		"--backup-keep", "100", "--leader-wait", "1s")
	home, g2, client := s.Home.Leader(), s.Groups["g2"].Leader(), s.Client()
	keys := proc.Fill(t, client, "key", 200)
	awaitArchived(t, home)
	awaitArchived(t, g2)

	g2.Kill()
	awaitPersistence(t, home, "backup_last_status:err")
	g2.Start().WaitReady(proc.Timeout)
	awaitPersistence(t, home, "backup_last_status:ok")
	names, err := bucket.List(t.Context(), "")
	proc.Must(t, err)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".rdb") })
	status, err := home.Status()
	proc.Must(t, err)
	for _, name := range names {
		if !strings.Contains(name, status.ClusterID[:8]) {
			t.Errorf("%s was not written by the home group", name)
		}
	}
	server.prints(t, "has 200 keys", "restore", place+"/"+slices.Max(names), "--dry-run")

	// The keys are restored from their former owners into their current owners.
	until := proc.Moment()
	s.Move(0, 2000, "g2")
	for _, n := range []*proc.Node{home, g2} {
		n.MustDo("FLUSHALL")
		awaitArchived(t, n)
	}
	server.prints(t, "Group g2", "restore", place, "--list")
	server.prints(t, "has 0 keys", "restore", place, "--dry-run")
	server.prints(t, fmt.Sprint("Loaded ", len(keys)), "restore", place, "--until", until, "--node", g2.RESP)
	for _, key := range keys {
		if got, err := client.Get(t.Context(), key).Result(); got != key {
			t.Fatalf("GET %s: got %q, %v", key, got, err)
		}
	}
}
