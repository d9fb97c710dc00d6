//go:build integration

package memory

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// coldData is keys whose values can be computed again.
type coldData struct {
	*load
	t          *testing.T
	keys, size int
}

func (d coldData) value(key, round int) string {
	value := binary.BigEndian.AppendUint64(nil, uint64(key)<<8|uint64(round))
	return string(append(value, d.noise[(key*7919+round)%(len(d.noise)-d.size):][:d.size-len(value)]...))
}

func (d coldData) each(send func(pipe redis.Pipeliner, key int), check func(reply redis.Cmder, key int)) {
	d.t.Helper()
	const batch = 200
	for first := 0; first < d.keys; first += batch {
		pipe := d.client.Pipeline()
		for key := first; key < min(first+batch, d.keys); key++ {
			send(pipe, key)
		}
		replies, err := pipe.Exec(d.t.Context())
		if err != nil {
			d.t.Fatalf("at key %d of %d: %v", first, d.keys, err)
		}
		for i, reply := range replies {
			check(reply, first+i)
		}
	}
}

func (d coldData) write(round int) {
	d.each(func(pipe redis.Pipeliner, key int) {
		pipe.Set(d.t.Context(), fmt.Sprint("key:", key), d.value(key, round), 0)
	},
		func(redis.Cmder, int) {})
}

func (d coldData) verify(round int) {
	d.each(func(pipe redis.Pipeliner, key int) { pipe.Get(d.t.Context(), fmt.Sprint("key:", key)) }, func(reply redis.Cmder, key int) {
		if got := reply.(*redis.StringCmd).Val(); got != d.value(key, round) {
			d.t.Fatalf("key %d has %d bytes: %.16q", key, len(got), got)
		}
	})
}

func TestDataLargerThanMemory(t *testing.T) {
	t.Parallel()
	limit, size := int64(tier.Size(160, 256))*mib, tier.Size(200, 1024)*mib
	n := limitedNode(t, "node1", limit, "--data-tiering", "yes").Start().WaitReady(proc.Timeout)
	d := coldData{load: newLoad(t, n), t: t, keys: size / 4096, size: 4096}
	d.write(0)
	d.write(1)
	d.verify(1)
	data, files := memoryField(t, n, "used_memory_dataset"), memoryField(t, n, "cold_files")
	t.Logf("%d MiB of data, %d MiB of files, a peak of %d of %d MiB", data/mib, files/mib, takePeak(t, n)/mib, limit/mib)
	if files > 2*data {
		t.Error("the files take more than twice the data")
	}
	n.Kill()
	n.Start().WaitReady(longTimeout)
	d.verify(1)
	if cold := memoryField(t, n, "cold_data"); cold < data-limit/2 {
		t.Errorf("only %d MiB are cold after the restart", cold/mib)
	}
}

func TestDamagedColdFileEndsTheNode(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", "--data-tiering", "yes", "--data-tiering-memory", "1").Start().WaitReady(proc.Timeout)
	d := coldData{load: newLoad(t, n), t: t, keys: 100, size: 1000}
	d.write(0)
	proc.Eventually(t, proc.Timeout, "all values are cold", func() error {
		if got := memoryField(t, n, "cold_keys"); got != int64(d.keys) {
			return fmt.Errorf("%d are", got)
		}
		return nil
	})
	files, _ := filepath.Glob(filepath.Join(n.Dir, "cold", "*"))
	for _, file := range files {
		proc.Must(t, os.WriteFile(file, make([]byte, mib), 0))
	}
	n.ExpectExit()
	if got, err := n.Do("GET", "key:0"); err == nil || redis.Nil == err {
		t.Fatalf("got %.20q, %v", got, err)
	}
	if _ = n.Wait(proc.Timeout); !strings.Contains(n.LogTail(5), "cannot read a cold value") {
		t.Errorf("the log ends in %s", n.LogTail(5))
	}
	n.Start().WaitReady(proc.Timeout)
	d.verify(0)
}

func TestEmptyNodeWithTieringCanJoin(t *testing.T) {
	t.Parallel()
	first := proc.NewNode(t, "node1", "--data-tiering", "yes").Start().WaitReady(proc.Timeout)
	second := proc.NewNode(t, "node2", "--data-tiering", "yes").Start().WaitReady(proc.Timeout)
	first.MustDo("RAFT.JOIN", second.ID, second.Raft)
}
