//go:build integration

package memory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// limitEnv sets the memory limit in TestShapes, in MiB.
const limitEnv = "RAFTKV_TEST_LIMIT_MB"

// A shape returns the command that creates a key.
type shape func(l *load, key string) []any

func smallHash(l *load, key string) []any { return []any{"HSET", key, "a", 1, "b", l.slice(70)} }

// addShape sends one pipeline that creates keys.
func (l *load) addShape(t *testing.T, s shape) {
	t.Helper()
	pipe := l.client.Pipeline()
	for range keysPerFill {
		pipe.Do(t.Context(), s(l, fmt.Sprint("u:", l.keys))...)
		l.keys++
	}
	proc.Must(t, l.exec(t.Context(), pipe))
}

// A cache evicts at the memory of its smallest voter, and status names that voter and its data.
func TestCacheWithSmallFollower(t *testing.T) {
	const limit = 160 * mib
	node := func(id string, limit int64) *proc.Node {
		return limitedNode(t, id, limit, "--network", "wan", "--maxmemory", "90mb", "--maxmemory-policy", "allkeys-lru")
	}
	c := proc.StartClusterOf(t, node("node1", 4*limit), node("small", limit))
	leader := c.Leader()
	l := newLoad(t, leader)
	proc.Eventually(t, 5*proc.Timeout, "eviction", func() error {
		for range 10 {
			if l.addShape(t, smallHash); l.rejected.Load() > 0 {
				t.Fatal("the cache answers OOM")
			}
		}
		takePeak(t, c.Node("small"))
		if s := statusText(t, leader); !strings.Contains(s, "small is near") || !strings.Contains(s, "of data overhead") || !strings.Contains(s, "is evicting") {
			return fmt.Errorf("the status is %s", s)
		}
		return nil
	})
}
