package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/ports"
)

// faced is a cluster of three whose nodes have further ports.
type faced struct {
	*proc.Cluster
	ports map[string]map[*proc.Node]string // by the beginning of their flags
}

func startFaced(t *testing.T, kinds ...string) faced {
	f := faced{ports: map[string]map[*proc.Node]string{}}
	nodes := []*proc.Node{proc.NewNode(t, "node1"), proc.NewNode(t, "node2"), proc.NewNode(t, "node3")}
	for _, kind := range kinds {
		f.ports[kind] = map[*proc.Node]string{}
		for _, n := range nodes {
			f.ports[kind][n] = ports.Free(t)
			n.Flags = append(n.Flags, "--"+kind+"-addr", f.ports[kind][n])
		}
	}
	f.Cluster = proc.StartClusterOf(t, nodes...)
	for _, n := range nodes {
		proc.Eventually(t, proc.Patience, n.ID+" has heard the others", func() error {
			return has(fmt.Sprint(n.Do("SENTINEL", "CKQUORUM", "mymaster")), "OK 3 ")
		})
	}
	return f
}

// at is a node's port of a kind, or else its main one.
func (f faced) at(kind string, n *proc.Node) string {
	if addr := f.ports[kind][n]; addr != "" {
		return addr
	}
	return n.RESP
}

func has(reply any, part string) error {
	if !strings.Contains(fmt.Sprint(reply), part) {
		return fmt.Errorf("%v lacks %q", reply, part)
	}
	return nil
}

func plainAt(t *testing.T, addr string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1, ReadTimeout: proc.Patience})
	t.Cleanup(func() { c.Close() })
	return c
}

func openRueidis(t *testing.T, o rueidis.ClientOption) rueidis.Client {
	t.Helper()
	c, err := rueidis.NewClient(o)
	proc.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

// Clients that are set up for Sentinel follow the leader through a transfer and kill -9, with and
// without further ports. Every node tells its subscribers.
func TestSentinelClients(t *testing.T) {
	for _, kinds := range [][]string{nil, {"forward", "sentinel"}} {
		t.Run(fmt.Sprint(kinds), func(t *testing.T) {
			f := startFaced(t, kinds...)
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
			told := func(channel, before string, about *proc.Node, listeners ...*proc.Node) {
				t.Helper()
				for _, n := range listeners {
					awaitEvent(t, events[n], channel, before+" "+strings.Replace(f.at("forward", about), ":", " ", 1))
				}
			}
			write := func(value string) {
				t.Helper()
				proc.Eventually(t, proc.Patience, "go-redis writes", func() error { return failover.Set(ctx, "k", value, 0).Err() })
				proc.Eventually(t, proc.Patience, "rueidis writes", func() error {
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
			told("+switch-master", "", next, f.Nodes...)
			write("transferred")

			dead := f.Leader()
			dead.Kill()
			write("killed")
			told("+sdown", "", dead, f.Leader(), f.Follower())
			if slots := f.Leader().MustDo("CLUSTER", "SLOTS"); has(slots, portOf(dead.RESP)) == nil {
				t.Errorf("the dead node is in %v", slots)
			}
			living := []*proc.Node{f.Leader(), f.Follower()}
			dead.Start()
			told("-sdown", "", dead, living...)

			before := f.Leader()
			proc.Must(t, has(f.Follower().MustDo("SENTINEL", "FAILOVER", "mymaster"), "OK"))
			if f.Leader() == before {
				t.Error("SENTINEL FAILOVER has left the leader")
			}
			write("failed over")
		})
	}
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

// awaitEvent skips messages until one to a channel has a text.
func awaitEvent(t *testing.T, events *redis.PubSub, channel, part string) {
	t.Helper()
	limited, cancel := context.WithTimeout(ctx, proc.Patience)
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

func TestFurtherPorts(t *testing.T) {
	f := startFaced(t, "forward", "outside")
	leader, follower := f.Leader(), f.Follower()

	t.Run("clients outside stay outside", func(t *testing.T) {
		c := plainAt(t, f.at("outside", follower))
		proc.Must(t, has(c.Get(ctx, "foo").Err(), "MOVED 12182 "+f.at("outside", leader)))
		slots := c.Do(ctx, "CLUSTER", "SLOTS").Val()
		for _, n := range f.Nodes {
			proc.Must(t, has(slots, portOf(f.at("outside", n))))
		}
	})
	t.Run("rueidis finds a single Redis", func(t *testing.T) {
		rue := openRueidis(t, rueidis.ClientOption{InitAddress: []string{f.at("forward", follower)}, SelectDB: 5})
		if rue.Mode() != rueidis.ClientModeStandalone {
			t.Errorf("its mode is %s", rue.Mode())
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

// A client that asks one node for the replicas reads at another, which says that it is one.
func TestSentinelClientsFindReplicas(t *testing.T) {
	f := startFaced(t)
	f.Leader().MustDo("SET", "k", "v")
	replicas := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: []string{f.Leader().RESP}, ReplicaOnly: true})
	defer replicas.Close()
	rue := openRueidis(t, rueidis.ClientOption{InitAddress: f.Addrs(), Sentinel: rueidis.SentinelOption{MasterSet: "mymaster"}, ReplicaOnly: true})
	got, err := rue.Do(ctx, rue.B().Get().Key("k").Build()).ToString()
	if got != "v" || replicas.Get(ctx, "k").Val() != "v" {
		t.Errorf("rueidis: %q, %v; go-redis: %v", got, err, replicas.Get(ctx, "k"))
	}
	proc.Must(t, has(replicas.Do(ctx, "ROLE").Val(), "slave"))
	// Later, other clients of this machine are redirected as ever.
	proc.Eventually(t, proc.Patience, "MOVED", func() error {
		c := redis.NewClient(&redis.Options{Addr: f.Follower().RESP, MaxRetries: -1, ReadTimeout: time.Minute})
		defer c.Close()
		return has(c.Get(ctx, "k").Err(), "MOVED")
	})
}

// The further ports refuse what the main one refuses.
func TestFurtherPortsShareTheLimits(t *testing.T) {
	forward, sentinel, outside := ports.Free(t), ports.Free(t), ports.Free(t)
	n := proc.NewNode(t, "node1", "--forward-addr", forward, "--sentinel-addr", sentinel, "--outside-addr", outside,
		"--requirepass", "secret", "--sentinel-name", "shop")
	n.Password = "secret"
	n.Start().WaitReady(proc.Patience)
	proc.Must(t, has(n.MustDo("SENTINEL", "MASTER", "shop"), portOf(forward)))
	for _, addr := range []string{forward, sentinel, outside} {
		proc.Must(t, has(plainAt(t, addr).Do(ctx, "SENTINEL", "MASTERS").Err(), "NOAUTH"))
	}
	n.MustDo("CONFIG", "SET", "maxclients", 1)
	for _, addr := range []string{forward, sentinel, outside} {
		conn, err := net.Dial("tcp", addr)
		proc.Must(t, err)
		text, _ := io.ReadAll(conn)
		conn.Close()
		proc.Must(t, has(string(text), "max number of clients"))
	}
}

// In the default mode, a client that asks one node for the master and then only uses its connection,
// as redis-py does, notices no transfer. A connection that nobody has referred gets MOVED.
func TestFormerMasterServesItsSentinelClients(t *testing.T) {
	f := startFaced(t)
	leader, next := f.Leader(), f.Follower()
	other, referred := plainAt(t, leader.RESP).Conn(), plainAt(t, leader.RESP).Conn()
	defer other.Close()
	defer referred.Close()
	proc.Must(t, other.Set(ctx, "n", 0, 0).Err())
	proc.Must(t, has(next.MustDo("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"), portOf(leader.RESP)))
	proc.Must(t, referred.Incr(ctx, "n").Err())
	next.MustDo("RAFT.TRANSFER", next.ID)
	if n, err := referred.Incr(ctx, "n").Result(); n != 2 {
		t.Errorf("after the transfer: %d, %v", n, err)
	}
	proc.Must(t, has(other.Incr(ctx, "n").Err(), "MOVED"))
}

// A cluster client works whichever of the members leads, if only some of them forward.
func TestMembersInDifferentModes(t *testing.T) {
	single := proc.NewNode(t, "node2", "--follower-mode", "forward")
	c := proc.StartClusterOf(t, proc.NewNode(t, "node1"), single, proc.NewNode(t, "node3"))
	client := c.Client()
	for i, n := range []*proc.Node{single, c.Nodes[2], single, c.Nodes[0]} {
		c.Leader().MustDo("RAFT.TRANSFER", n.ID)
		if got, err := client.Incr(ctx, "n").Result(); got != int64(i+1) {
			t.Fatalf("while %s leads: %d, %v", n.ID, got, err)
		}
	}
	proc.Must(t, has(single.MustDo("GET", "n"), "4"))
}
