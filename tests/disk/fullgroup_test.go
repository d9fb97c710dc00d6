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
	awaitDiskFull(t, n, key)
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

			full.Kill()
			full.Start("--disk-reserve", "1000000gb", "--move-rate", "1mb")
			full.AwaitLog(t, "edited configuration changes a setting", "move-rate")
			awaitDiskFull(t, full, key)
		})
	}
}

// A full home group still lends sessions, and refuses the changes that concern all groups.
func TestFullHomeGroup(t *testing.T) {
	t.Parallel()
	groups := proc.StartSharded(t, 2, 1)
	home := groups.Home.Nodes[0]
	session := home.MustDo("RAFT.SESSION")
	restartBelowReserve(t, home, homeKey)
	if got, err := groups.Groups["g2"].Nodes[0].Do("RAFT.ONCE", session, 1, "INCR", otherKey); got != int64(1) {
		t.Errorf("RAFT.ONCE in a group with space: got %v (%v), want 1", got, err)
	}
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
		proc.Must(t, c.client.Do(ctx, "ACL", "DELUSER", "user0").Err())
		c.deleteHalf(len(c.acked))
		c.awaitWritable()
		c.crashAndVerify()
	})
}

func TestMovingSlotsFreesFullVolume(t *testing.T) {
	t.Parallel()
	volumeCase{sizes: []int{100}, store: "segments"}.run(t, testMovingSlotsFreesVolume)
}

// Another process has taken part of the space that the next snapshot needs.
func TestMovingSlotsWithoutSpaceForSnapshot(t *testing.T) {
	t.Parallel()
	volumeCase{sizes: []int{100}, store: "segments"}.run(t, func(t *testing.T, c *volumeCluster) {
		c.addKeys(0, 300)
		c.Nodes[0].MustDo("RAFT.SNAPSHOT")
		leaveFree(t, c.Nodes[0], 24<<20)
		awaitDiskFull(t, c.Nodes[0], "k0")
		groups := proc.ShardedOf(t, c.Cluster)
		groups.Add("g2", 1)
		groups.WaitBalanced()
		c.addKeys(0, 20)
		c.crashAndVerify()
	})
}

// testMovingSlotsFreesVolume shards a cluster only after it has filled its disks.
func testMovingSlotsFreesVolume(t *testing.T, c *volumeCluster) {
	keys := c.fill(0)
	groups := proc.ShardedOf(t, c.Cluster)
	groups.Add("g2", 1)
	groups.WaitBalanced()
	c.addKeys(keys, keys+keys/2)
	c.crashAndVerify()
}
