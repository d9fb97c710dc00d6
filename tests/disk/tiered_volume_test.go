//go:build integration

package disk

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// tieredVolume starts one node with tiering on a volume of 200 MiB.
func tieredVolume(t *testing.T) *volumeCluster {
	n := proc.NewNode(t, "node1", "--data-tiering", "yes", "--data-tiering-memory", "2mb")
	proc.SmallDisk(t, n, "size=200m")
	c := &volumeCluster{Cluster: proc.StartClusterOf(t, n), t: t, acked: map[string]string{}}
	c.connect(n)
	return c
}

// deleteHalf deletes every other key, which empties no file.
func (c *volumeCluster) deleteHalf(keys int) {
	c.t.Helper()
	for i := 0; i < keys; i += 2 {
		proc.Must(c.t, c.client.Del(ctx, fmt.Sprint("k", i)).Err())
		delete(c.acked, fmt.Sprint("k", i))
	}
}

// addKeys waits until the given keys have been written.
func (c *volumeCluster) addKeys(from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		proc.Eventually(c.t, proc.Timeout, fmt.Sprint("a write of key ", i), func() error { return c.set(i) })
	}
}

func TestVolumeLimitsTieredData(t *testing.T) {
	t.Parallel()
	c := tieredVolume(t)
	keys, n := 0, c.Nodes[0]
	proc.Must(t, c.set(0))
	proc.Eventually(t, proc.Timeout, "a measured volume", func() error {
		if info := c.client.Info(ctx, "memory").Val(); !strings.Contains(info, "memory_capacity_human:62.50M") {
			return errors.New(info)
		}
		return nil
	})
	err := c.set(keys)
	for ; err == nil; err = c.set(keys) {
		keys++
	}
	if size := keys * valueSize; !redis.HasErrorPrefix(err, "OOM") || size < 60e6 || size > 70e6 {
		t.Fatalf("after %d MB: %v, want OOM at a third of the volume", size/1e6, err)
	}
	status := exec.Command(proc.Build(t), "status", "--node", n.RESP)
	status.Env = proc.Environ()
	out, _ := status.CombinedOutput() // the exit status is the verdict
	res, err := http.Get(n.URL("/metrics"))
	proc.Must(t, err)
	defer res.Body.Close()
	metrics, err := io.ReadAll(res.Body)
	proc.Must(t, err)
	t.Logf("%s", out)
	all := strings.Join(strings.Fields(string(out)+string(metrics)+c.client.Info(ctx, "memory").Val()), " ")
	for _, want := range []string{
		"CANNOT GO COLD", "and the disk of node1 holds 63 MiB: writes are rejected with OOM", "cold_disk_capacity_human:62.50M",
		"raftkv_cold_read_duration_seconds_count", "raftkv_cold_disk_full_in_seconds",
	} {
		if !strings.Contains(all, want) {
			t.Errorf("neither status, the metrics nor INFO has %q", want)
		}
	}
	c.deleteHalf(keys)
	c.addKeys(keys, keys+keys*4/10)
	c.crashAndVerify()
}

// Another process leaves less space than the capacity assumes, so the reserve stops the growth.
func TestDeletesReclaimColdFilesOnAFullDisk(t *testing.T) {
	t.Parallel()
	c := tieredVolume(t)
	occupy(t, c.Nodes[0], 120<<20)
	keys := c.fill(0)
	if t.Logf("full at %d MB", keys*valueSize/1e6); keys*valueSize < 30e6 {
		t.Error("want at least 30 MB")
	}
	c.deleteHalf(keys)
	c.addKeys(keys, keys+keys/3)
	c.crashAndVerify()
}
