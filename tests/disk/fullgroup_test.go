//go:build integration

package disk

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// With two balanced groups, homeKey belongs to home and otherKey to g2.
const homeKey, otherKey = "bar", "foo"

// restartBelowReserve restarts a group's only node with a reserve that no disk has. key belongs to that group.
func restartBelowReserve(t *testing.T, n *proc.Node, key string) {
	t.Helper()
	n.Kill()
	n.Start("--disk-reserve", "1000000gb")
	proc.Eventually(t, proc.Timeout, "a refused write", func() error {
		if _, err := n.Do("SET", key, "v"); !isDiskFull(err) {
			return fmt.Errorf("got %v, want MISCONF", err)
		}
		return nil
	})
}

// A full group still serves reads, so it must be possible to revoke access to it.
func TestUsersAndSettingsChangeOnFullDisk(t *testing.T) {
	t.Parallel()
	for group, key := range map[string]string{"home": homeKey, "g2": otherKey} {
		t.Run(group, func(t *testing.T) {
			t.Parallel()
			groups := proc.StartSharded(t, 2, 1)
			home, full := groups.Home.Nodes[0], groups.Groups[group].Nodes[0]
			home.MustDo("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read")
			restartBelowReserve(t, full, key)

			home.MustDo("ACL", "DELUSER", "reader")
			if _, err := full.Do("AUTH", "reader", "secret"); !redis.HasErrorPrefix(err, "WRONGPASS") {
				t.Errorf("AUTH as a deleted user: got %v, want WRONGPASS", err)
			}
			home.MustDo("CONFIG", "SET", "move-retention", "7")
			if got, err := full.Client().ConfigGet(ctx, "move-retention").Result(); got["move-retention"] != "7" {
				t.Errorf("CONFIG GET: got %v (%v), want 7", got, err)
			}
		})
	}
}

func TestFullHomeGroupLendsSessions(t *testing.T) {
	t.Parallel()
	groups := proc.StartSharded(t, 2, 1)
	home := groups.Home.Nodes[0]
	session := home.MustDo("RAFT.SESSION")
	restartBelowReserve(t, home, homeKey)
	if got, err := groups.Groups["g2"].Nodes[0].Do("RAFT.ONCE", session, 1, "INCR", otherKey); got != int64(1) {
		t.Errorf("RAFT.ONCE in a group with space: got %v (%v), want 1", got, err)
	}
}

func TestFullHomeGroupAnswersMISCONF(t *testing.T) {
	t.Parallel()
	groups := proc.StartSharded(t, 2, 1)
	restartBelowReserve(t, groups.Home.Nodes[0], homeKey)
	for name, group := range groups.Groups {
		library := "#!lua name=lib\nredis.register_function('f', function() return 1 end)"
		if _, err := group.Nodes[0].Do("FUNCTION", "LOAD", library); !isDiskFull(err) {
			t.Errorf("FUNCTION LOAD at %s: got %v, want MISCONF", name, err)
		}
	}
}

func TestNewUsersLeaveSpaceForDeletes(t *testing.T) {
	t.Parallel()
	volumeCase{sizes: []int{64}, store: "segments"}.run(t, func(t *testing.T, c *volumeCluster) {
		c.fill(0)
		var err error
		for i := 0; err == nil; i++ {
			var pattern strings.Builder
			for pattern.Len() < valueSize {
				pattern.WriteString(rand.Text())
			}
			err = c.client.Do(ctx, "ACL", "SETUSER", fmt.Sprint("user", i), "~"+pattern.String()).Err()
		}
		if !isDiskFull(err) {
			t.Fatalf("ACL SETUSER: got %v, want MISCONF", err)
		}
		c.deleteHalf(len(c.acked))
		c.awaitWritable()
		c.crashAndVerify()
	})
}

func TestMovingSlotsFreesFullVolume(t *testing.T) {
	t.Parallel()
	volumeCase{sizes: []int{100}, store: "segments"}.run(t, testMovingSlotsFreesVolume)
}

// testMovingSlotsFreesVolume shards a cluster only after it has filled its disks.
func testMovingSlotsFreesVolume(t *testing.T, c *volumeCluster) {
	keys := c.fill(0)
	groups := proc.ShardedOf(t, c.Cluster, "--network=wan")
	groups.Add("g2", 1)
	groups.WaitBalanced()
	c.addKeys(keys, keys+keys/2)
	c.crashAndVerify()
}
