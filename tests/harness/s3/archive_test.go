package s3

import (
	"regexp"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// awaitArchived waits until n reports that everything it has applied can be restored.
func awaitArchived(t *testing.T, n *proc.Node) {
	t.Helper()
	for _, line := range []string{"archive_restorable:1", "archive_lag_ms:0", "archive_last_status:ok"} {
		awaitPersistence(t, n, line)
	}
}

func TestArchive(t *testing.T) {
	t.Parallel()
	server := Start(t)
	const place = "s3://" + Bucket + "/kv"
	c := proc.StartCluster(t, 3, "--s3-endpoint", server.URL, "--backup-to", place)
	keys := proc.Fill(t, c.Client(), "before", 100)
	awaitArchived(t, c.Leader())

	server.RefuseAll.Store(true)
	keys = append(keys, proc.Fill(t, c.Client(), "during", 100)...)
	awaitPersistence(t, c.Leader(), "archive_last_status:err")
	c.Leader().Kill()
	server.RefuseAll.Store(false)
	n := c.Leader()
	n.MustDo("FLUSHALL")
	awaitArchived(t, n)
	awaitPersistence(t, n, "archive_gaps:0")

	index := regexp.MustCompile(`command=FLUSHALL index=(\d+)`).FindStringSubmatch(n.LogTail(100))[1]
	server.prints(t, index, "restore", place, "--list")
	server.prints(t, "0 keys", "restore", place, "--dry-run")
	server.prints(t, "Loaded "+strconv.Itoa(len(keys)), "restore", place+"/", "--until", index, "--node", n.RESP)
	proc.WantKeys(t, []*proc.Node{n}, keys)
}
