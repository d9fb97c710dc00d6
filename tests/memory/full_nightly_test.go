//go:build integration && nightly

package memory

import (
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Commands that would not fit are refused before they take the memory, and clients that do not read
// their replies are disconnected.
func TestGreedyClients(t *testing.T) {
	t.Parallel()
	const limit = 256 * mib
	n := limitedNode(t, "node1", limit).Start().WaitReady(proc.Timeout)
	if _, err := n.Do("SETRANGE", "huge", 2*limit-1, "x"); !isOOM(err) {
		t.Errorf("SETRANGE beyond the limit: got %v, want OOM", err)
	}
	if _, err := n.Do("SET", "huge", make([]byte, limit)); err == nil || !strings.HasPrefix(err.Error(), "TRYAGAIN") {
		t.Errorf("SET of a value as large as the limit: got %v, want TRYAGAIN", err)
	}
	const value = 4 * mib
	n.MustDo("SET", "large", make([]byte, value))
	for range 2 * limit / value {
		conn, err := net.Dial("tcp", n.RESP)
		proc.Must(t, err)
		defer conn.Close()
		_, _ = io.WriteString(conn, "GET large\r\n") // the node may disconnect any of these clients
		_, _ = io.ReadFull(conn, make([]byte, 8))
		takePeak(t, n)
	}
	proc.Eventually(t, proc.Timeout, "a write", func() error {
		_, err := n.Do("SET", "k", "v")
		return err
	})
}

// A snapshot keeps the old version of every page of a hash that changes, which could double the data.
func TestSnapshotOfOneLargeHash(t *testing.T) {
	t.Parallel()
	const data, fieldsPerScript = 160 * mib, 10_000
	n := limitedNode(t, "node1", recommendedLimit(data)).Start().WaitReady(proc.Timeout)
	l := newLoad(t, n)
	const script = "for i = ARGV[1], ARGV[2] - 1 do redis.call('HSET', KEYS[1], i, ARGV[3]) end return 1"
	fields := 0
	for ; memoryField(t, n, "used_memory_dataset") < data; fields += fieldsPerScript {
		proc.Eventually(t, proc.Timeout, "room for more fields", func() error {
			return l.client.Eval(t.Context(), script, []string{"hash"}, fields, fields+fieldsPerScript, l.slice(fieldSize)).Err()
		})
	}
	done := make(chan error, 1)
	go func() { done <- l.client.Do(t.Context(), "RAFT.SNAPSHOT").Err() }()
	for len(done) == 0 {
		pipe := l.client.Pipeline()
		for range writesPerPipeline {
			pipe.HSet(t.Context(), "hash", rand.IntN(fields), l.slice(fieldSize))
		}
		proc.Must(t, l.exec(t.Context(), pipe))
	}
	proc.Must(t, <-done)
	t.Logf("peak %d of %d MiB; %d overwrites, %d rejected", takePeak(t, n)/mib, recommendedLimit(data)/mib, l.written.Load(), l.rejected.Load())
}
