//go:build integration && nightly

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func TestExportFlagsAndMetrics(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", "--export-target", "Redis-7.2", "--export-drop-field-expiry", "yes", "--repl-backlog-size", "64kb")
	n.Start().WaitReady(proc.Timeout)
	n.MustDo("HSETEX", "visits", "EX", 10000, "FIELDS", 1, "a", 1)
	r := follow(t, realredis.Redis72, n)
	awaitExports(t, n, 1)
	awaitReplication(t, n.Client(), "target=redis-7.2,dropped_expiry=1\r")
	awaitMetrics(t, n, "export_replicas 1", "export_lag 0", `export_syncs_total{kind="full"} 1`, `export_syncs_total{kind="continued"} 0`,
		"changes_oldest_index 0", "changes_bytes 32768")

	n.MustDo("CLIENT", "KILL", "TYPE", "replica")
	awaitMetrics(t, n, "export_replicas 1", `export_syncs_total{kind="full"} 1`, `export_syncs_total{kind="continued"} 1`)
	proc.Must(t, r.Do(ctx, "REPLICAOF", "NO", "ONE").Err())

	feed, err := http.Get(n.URL("/changes"))
	proc.Must(t, err)
	defer feed.Body.Close()
	go func() { _, _ = io.Copy(io.Discard, feed.Body) }()
	n.MustDo("SET", "k", strings.Repeat("x", 100_000))
	awaitMetrics(t, n, "export_replicas 0", "changes_readers 1", "changes_sent_total 1", `changes_oldest_index [1-9]\d*`, "changes_gone_total 0")

	late, err := http.Get(n.URL("/changes?from=0"))
	proc.Must(t, err)
	late.Body.Close()
	feed.Body.Close()
	awaitMetrics(t, n, "changes_readers 0", "changes_gone_total 1", "export_slow_total 0")

	n.Term()
	wantOutput(t, 2, "--export-target: argument(s) must be one of", "--export-target", "redis-5",
		"--node-id", n.ID, "--data-dir", n.Dir, "--raft-addr", n.Raft, "--resp-addr", n.RESP, "--http-addr", n.HTTP)
}

// awaitMetrics waits until n's metrics match all lines, which are regular expressions without the
// raftkv_ prefix.
func awaitMetrics(t *testing.T, n *proc.Node, lines ...string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the metrics", func() error {
		res, err := http.Get(n.URL("/metrics"))
		if err != nil {
			return err
		}
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		for _, line := range lines {
			if !regexp.MustCompile("(?m)^raftkv_" + line + "$").Match(text) {
				return fmt.Errorf("no %s in %q", line, regexp.MustCompile(`(?m)^raftkv_(export|changes)_.*`).FindAll(text, -1))
			}
		}
		return err
	})
}
