//go:build nightly

package memory

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A backlog is one key whose workers have stopped.
type backlog struct {
	name string
	push func(d coldData, pipe redis.Pipeliner, job int)
	take func(d coldData, n int) []string // removes and returns the oldest jobs
}

var backlogs = []backlog{
	{
		name: "list",
		push: func(d coldData, pipe redis.Pipeliner, job int) { pipe.LPush(d.t.Context(), "jobs", d.value(job, 0)) },
		take: func(d coldData, n int) []string {
			jobs, err := d.client.RPopCount(d.t.Context(), "jobs", n).Result()
			proc.Must(d.t, err)
			return jobs
		},
	},
	{
		name: "stream",
		push: func(d coldData, pipe redis.Pipeliner, job int) {
			if pipe.Do(d.t.Context(), "XADD", "jobs", "*", "job", d.value(job, 0)); job == 0 {
				pipe.XGroupCreate(d.t.Context(), "jobs", "workers", "0")
			}
		},
		take: func(d coldData, n int) (jobs []string) {
			read := &redis.XReadGroupArgs{Group: "workers", Consumer: "one", Streams: []string{"jobs", ">"}, Count: int64(n), Block: -1, NoAck: true}
			streams, err := d.client.XReadGroup(d.t.Context(), read).Result()
			proc.Must(d.t, err)
			for _, m := range streams[0].Messages {
				jobs = append(jobs, m.Values["job"].(string))
			}
			left := d.client.XLen(d.t.Context(), "jobs").Val() - int64(len(jobs))
			proc.Must(d.t, d.client.XTrimMaxLen(d.t.Context(), "jobs", left).Err())
			return jobs
		},
	},
}

func TestBacklogLargerThanMemory(t *testing.T) {
	t.Parallel()
	for _, b := range backlogs {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			const times, size = 2, 1000
			limit := int64(proc.EnvInt(t, limitEnv, 192)) * mib
			n := limitedNode(t, "node1", limit, "--data-tiering", "yes").Start().WaitReady(proc.Timeout)
			d := coldData{load: newLoad(t, n), t: t, keys: int(limit*times) / size, size: size}
			d.each(func(pipe redis.Pipeliner, job int) { b.push(d, pipe, job) }, func(redis.Cmder, int) {})
			data, cold := memoryField(t, n, "used_memory_dataset"), memoryField(t, n, "cold_data")
			t.Logf("%d MiB of data, %d MiB cold, a peak of %d of %d MiB", data/mib, cold/mib, takePeak(t, n)/mib, limit/mib)
			if cold < data-limit/2 || memoryField(t, n, "cold_keys") != 1 {
				t.Error("INFO does not count the pages")
			}
			n.Kill()
			n.Start().WaitReady(longTimeout)
			for job := 0; job < d.keys; {
				for _, got := range b.take(d, 200) {
					if got != d.value(job, 0) {
						t.Fatalf("job %d has %d bytes: %.16q", job, len(got), got)
					}
					job++
				}
			}
			proc.Eventually(t, longTimeout, "the disk space is reclaimed", func() error {
				if files := memoryField(t, n, "cold_files"); files > 0 {
					return fmt.Errorf("the files have %d bytes", files)
				}
				return nil
			})
		})
	}
}
