//go:build integration && nightly

package programs

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A Celery worker dies during a job, and another worker takes the job over.
func TestCeleryWorkerDies(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	client := c.Leader().Client()
	celery := func() *proc.Process {
		return worker(t, program(c, python, "-m", "celery", "-A", "shop", "worker", "-P", "solo", "-l", "INFO"))
	}
	first := celery()
	run(t, program(c, python, "-c", `import shop; shop.note.delay("done")`))
	proc.Eventually(t, time.Minute, "the job to begin", func() error { return client.Get(ctx, "begun").Err() })
	first.KillProcess()
	time.Sleep(2 * time.Second) // the first worker's visibility timeout; see shop.py
	celery()
	proc.Eventually(t, time.Minute, "another worker to do the job", func() error { return client.LIndex(ctx, "noted", 0).Err() })
}
