//go:build integration

package cluster

import (
	"context"
	"fmt"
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

func TestRueidisOnExtraPorts(t *testing.T) {
	t.Parallel()
	f := startMultiPortCluster(t, "forward", "outside")
	follower := f.Follower()

	t.Run("rueidis finds a single Redis", func(t *testing.T) {
		rue := openRueidis(t, rueidis.ClientOption{InitAddress: []string{f.at("forward", follower)}, SelectDB: 5})
		if rue.Mode() != rueidis.ClientModeStandalone {
			t.Errorf("client mode is %s", rue.Mode())
		}
		proc.Must(t, rue.Do(ctx, rue.B().Mset().KeyValue().KeyValue("foo", "1").KeyValue("bar", "2").Build()).Error())
		proc.Must(t, has(plainAt(t, f.at("forward", follower)).Info(ctx).Val(), "role:master"))
	})
	t.Run("rueidis follows REDIRECT", func(t *testing.T) {
		for _, addr := range []string{follower.RESP, f.at("forward", follower)} {
			rue := openRueidis(t, rueidis.ClientOption{InitAddress: []string{addr}, Standalone: rueidis.StandaloneOption{EnableRedirect: true}})
			proc.Must(t, rue.Do(ctx, rue.B().Set().Key("foo").Value("x").Build()).Error())
		}
	})
}

// Sentinel clients follow the leader through a transfer and kill -9, with and without extra ports.
// Every node notifies its subscribers.
func TestSentinelClients(t *testing.T) {
	t.Parallel()
	for _, kinds := range [][]string{nil, {"sentinel"}, {"forward", "sentinel"}, {"forward", "--follower-role=replica"}} {
		t.Run(fmt.Sprint(kinds), func(t *testing.T) {
			t.Parallel()
			f := startMultiPortCluster(t, kinds...)
			var sentinels []string
			events := map[*proc.Node]*redis.PubSub{}
			for _, n := range f.Nodes {
				sentinels = append(sentinels, f.at("sentinel", n))
				events[n] = plainAt(t, f.at("sentinel", n)).Subscribe(ctx, "+switch-master", "+sdown", "-sdown")
				defer events[n].Close()
				_, err := events[n].Receive(ctx)
				proc.Must(t, err)
			}
			failover := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: sentinels, DB: 3})
			defer failover.Close()
			rue := openRueidis(t, rueidis.ClientOption{InitAddress: sentinels, Sentinel: rueidis.SentinelOption{MasterSet: "mymaster"}, SelectDB: 3})
			wantEvent := func(channel, before string, about *proc.Node, listeners ...*proc.Node) {
				t.Helper()
				for _, n := range listeners {
					awaitEvent(t, events[n], channel, before+" "+strings.Replace(f.at("forward", about), ":", " ", 1))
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
			next := f.Follower()
			f.Leader().MustDo("RAFT.TRANSFER", next.ID)
			wantEvent("+switch-master", "", next, f.Nodes...)
			write("transferred")

			dead := f.Leader()
			dead.Kill()
			write("killed")
			wantEvent("+sdown", "", dead, f.Leader(), f.Follower())
			if slots := f.Leader().MustDo("CLUSTER", "SLOTS"); has(slots, portOf(dead.RESP)) == nil {
				t.Errorf("the dead node is in %v", slots)
			}
			living := []*proc.Node{f.Leader(), f.Follower()}
			dead.Start()
			wantEvent("-sdown", "", dead, living...)

			before := f.Leader()
			proc.Must(t, has(f.Follower().MustDo("SENTINEL", "FAILOVER", "mymaster"), "OK"))
			if f.Leader() == before {
				t.Error("SENTINEL FAILOVER did not change the leader")
			}
			write("failed over")
		})
	}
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

// A follower that has lost its peers, and that no client has asked before, names the last leader.
func TestSentinelNamesLastLeader(t *testing.T) {
	t.Parallel()
	f := startMultiPortCluster(t, "sentinel")
	leader, survivor := f.Leader(), f.Follower()
	for _, n := range f.Nodes {
		if n != leader && n != survivor {
			n.Kill()
		}
	}
	leader.Kill()
	proc.Eventually(t, proc.Timeout, "the follower to miss its leader", func() error {
		return has(survivor.MustDo("INFO", "replication"), "master_link_status:down")
	})
	got := plainAt(t, f.at("sentinel", survivor)).Do(ctx, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
	proc.Must(t, has(got, portOf(leader.RESP)))
}
