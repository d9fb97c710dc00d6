//go:build integration

package cluster

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// openRueidis stays out of the quick tier, because rueidis is slow to compile.
func openRueidis(t *testing.T, o rueidis.ClientOption) rueidis.Client {
	t.Helper()
	c, err := rueidis.NewClient(o)
	proc.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

func testRueidisOnExtraPorts(t *testing.T, c *proc.Cluster) {
	follower := c.Follower()

	t.Run("rueidis finds a single Redis", func(t *testing.T) {
		rue := openRueidis(t, rueidis.ClientOption{InitAddress: []string{addrOf("forward", follower)}, SelectDB: 5})
		if rue.Mode() != rueidis.ClientModeStandalone {
			t.Errorf("client mode is %s", rue.Mode())
		}
		proc.Must(t, rue.Do(ctx, rue.B().Mset().KeyValue().KeyValue("foo", "1").KeyValue("bar", "2").Build()).Error())
		proc.Must(t, has(plainAt(t, addrOf("forward", follower)).Info(ctx).Val(), "role:master"))
	})
	t.Run("rueidis follows REDIRECT", func(t *testing.T) {
		for _, addr := range []string{follower.RESP, addrOf("forward", follower)} {
			rue := openRueidis(t, rueidis.ClientOption{InitAddress: []string{addr}, Standalone: rueidis.StandaloneOption{EnableRedirect: true}})
			proc.Must(t, rue.Do(ctx, rue.B().Set().Key("foo").Value("x").Build()).Error())
		}
	})
}

// Sentinel clients follow the leader through a transfer and kill -9, with and without extra ports.
// Every node notifies its subscribers.
func testSentinelClients(t *testing.T, c *proc.Cluster) {
	var sentinels []string
	events := map[*proc.Node]*redis.PubSub{}
	for _, n := range c.Nodes {
		sentinels = append(sentinels, addrOf("sentinel", n))
		events[n] = plainAt(t, addrOf("sentinel", n)).Subscribe(ctx, "+switch-master", "+sdown", "-sdown")
		defer events[n].Close()
		_, err := events[n].Receive(ctx)
		proc.Must(t, err)
	}
	failover := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: sentinels, DB: 3, ReadTimeout: proc.Timeout})
	defer failover.Close()
	rue := openRueidis(t, rueidis.ClientOption{InitAddress: sentinels, Sentinel: rueidis.SentinelOption{MasterSet: "mymaster"}, SelectDB: 3})
	wantEvent := func(channel, before string, about *proc.Node, listeners ...*proc.Node) {
		t.Helper()
		for _, n := range listeners {
			awaitEvent(t, events[n], channel, before+" "+strings.Replace(addrOf("forward", about), ":", " ", 1))
		}
	}
	write := func(value string) {
		t.Helper()
		proc.Eventually(t, proc.Timeout, "go-redis writes", func() error { return failover.Set(ctx, "k", value, 0).Err() })
		proc.Eventually(t, proc.Timeout, "rueidis writes", func() error {
			old, err := rue.Do(ctx, rue.B().Getset().Key("k").Value(value).Build()).ToString()
			if err == nil && old != value {
				t.Errorf("rueidis reads %q, want %q", old, value)
			}
			return err
		})
	}
	write("first")
	next := c.Follower()
	c.Leader().MustDo("RAFT.TRANSFER", next.ID)
	wantEvent("+switch-master", "", next, c.Nodes...)
	write("transferred")

	dead := c.Leader()
	dead.Kill()
	write("killed")
	wantEvent("+sdown", "", dead, c.Leader(), c.Follower())
	if slots := c.Leader().MustDo("CLUSTER", "SLOTS"); has(slots, portOf(dead.RESP)) == nil {
		t.Errorf("the dead node is in %v", slots)
	}
	living := []*proc.Node{c.Leader(), c.Follower()}
	dead.Start()
	wantEvent("-sdown", "", dead, living...)

	before := c.Leader()
	proc.Must(t, has(c.Follower().MustDo("SENTINEL", "FAILOVER", "mymaster"), "OK"))
	if c.Leader() == before {
		t.Error("SENTINEL FAILOVER did not change the leader")
	}
	write("failed over")
}

// awaitEvent discards messages until a message on channel contains part.
func awaitEvent(t *testing.T, events *redis.PubSub, channel, part string) {
	t.Helper()
	limited, cancel := context.WithTimeout(ctx, proc.Timeout)
	defer cancel()
	for {
		m, err := events.ReceiveMessage(limited)
		if err != nil {
			t.Fatalf("no %s with %q: %v", channel, part, err)
		}
		if m.Channel == channel && strings.Contains(m.Payload, part) {
			return
		}
	}
}

// With a Sentinel port, a client that discovers the master once and then reuses its connection, as
// redis-py does, is unaffected by a transfer. A cluster client gets MOVED.
func testFormerMasterServesItsSentinelClients(t *testing.T, c *proc.Cluster) {
	leader, next := c.Leader(), c.Follower()
	clustered, plain := plainAt(t, leader.RESP).Conn(), plainAt(t, leader.RESP).Conn()
	defer clustered.Close()
	defer plain.Close()
	proc.Must(t, clustered.Do(ctx, "CLUSTER", "SLOTS").Err())
	proc.Must(t, plain.Incr(ctx, "n").Err())
	next.MustDo("RAFT.TRANSFER", next.ID)
	if n, err := plain.Incr(ctx, "n").Result(); n != 2 {
		t.Errorf("after the transfer: %d, %v", n, err)
	}
	proc.Must(t, has(clustered.Incr(ctx, "n").Err(), "MOVED"))
}

// Clients that prefer replicas can read with every combination of flags. rueidis insists on a node
// that reports itself as a replica.
func testSentinelClientsFindReplicas(t *testing.T, c *proc.Cluster) {
	role := "master" // of the node that serves the reads
	if n := c.Nodes[0]; addrOf("sentinel", n) != n.RESP || slices.Contains(n.Flags, "--follower-role=replica") {
		role = "slave"
	}
	c.Leader().MustDo("SET", "k", "v")
	replicas := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: []string{c.Leader().RESP}, ReplicaOnly: true, ReadTimeout: proc.Timeout})
	defer replicas.Close()
	if got, err := replicas.Get(ctx, "k").Result(); got != "v" {
		t.Errorf("go-redis: %q, %v", got, err)
	}
	proc.Must(t, has(replicas.Do(ctx, "ROLE").Val(), role))
	if role != "slave" {
		return
	}
	rue := openRueidis(t, rueidis.ClientOption{InitAddress: c.Addrs(), Sentinel: rueidis.SentinelOption{MasterSet: "mymaster"}, ReplicaOnly: true})
	if got, err := rue.Do(ctx, rue.B().Get().Key("k").Build()).ToString(); got != "v" {
		t.Errorf("rueidis: %q, %v", got, err)
	}
}
