//go:build nightly

package sharding

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Every moment of growing and shrinking restores each key exactly once.
func TestPointInTimeAcrossMoves(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := proc.StartSharded(t, 1, 1, "--backup-to", dir)
	home, keys := s.Home.Leader(), proc.Fill(t, s.Client(), "key", 500)
	times := []time.Time{archived(t, home)}
	rebalance := func(args ...any) {
		s.Admin(args...)
		s.WaitBalanced()
		times = append(times, time.Now())
	}
	add := func(name string) *proc.Node {
		n := s.StartGroup(name, 1).Nodes[0]
		rebalance("RAFT.GROUP", "ADD", name, n.Raft)
		return n
	}
	first, g3 := add("g2"), add("g3")
	session := home.MustDo("RAFT.SESSION")
	getOnce := func(client redis.UniversalClient) (tokens []any) {
		for i, key := range keys[:20] {
			reply, err := client.Do(ctx, "RAFT.ONCE", session, i+1, "RAFT.FENCE", "GET", key).Result()
			proc.Must(t, err)
			tokens = append(tokens, reply)
		}
		return tokens
	}
	replies := getOnce(s.Client())
	rebalance("RAFT.GROUP", "REMOVE", "g2")
	second := add("g2") // the same name with another archive
	rebalance("RAFT.GROUP", "REMOVE", "g3")
	rebalance("RAFT.GROUP", "REMOVE", "g2")
	status, err := first.Status()
	proc.Must(t, err)
	s.Admin("FLUSHALL")
	archived(t, home, first, second, g3)

	wantAt := func(at time.Time, want string, flags ...string) {
		t.Helper()
		proc.Must(t, runTool(t, want, append([]string{"restore", dir, "--dry-run", "--until", at.Format(time.RFC3339Nano)}, flags...)...))
	}
	moments := time.Duration(20)
	for i, end := range times[1:] {
		for m := range moments {
			wantAt(times[i].Add(end.Sub(times[i])*m/moments), "has 500 keys")
		}
	}
	merged := restored(t, dir, "--until", times[4].Format(time.RFC3339Nano))
	proc.WantKeys(t, []*proc.Node{merged}, keys)
	if got := getOnce(merged.Client()); !reflect.DeepEqual(got, replies) {
		t.Errorf("retries after the restore: got %v, want %v", got, replies)
	}

	proc.Must(t, runTool(t, fmt.Sprint("Group g2, ID ", status.ClusterID), "restore", dir, "--list"))
	wantAt(times[1], `only the keys of group "g2"`, "--cluster", status.ClusterID)
	first.Kill() // or it would start its archive again
	files, err := filepath.Glob(filepath.Join(dir, "archive", status.ClusterID+"*"))
	proc.Must(t, err)
	for _, file := range files {
		proc.Must(t, os.Remove(file))
	}
	wantAt(times[1], "has no archive with ID")
	wantAt(times[4], "has 500 keys")
}

// archived waits until the nodes have archived what they have applied, and returns a later time.
func archived(t *testing.T, nodes ...*proc.Node) time.Time {
	t.Helper()
	for _, n := range nodes {
		awaitReply(t, n, "archive_restorable:1", "INFO", "persistence")
		awaitReply(t, n, "archive_lag_ms:0", "INFO", "persistence")
	}
	return time.Now()
}
