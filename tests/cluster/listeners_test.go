package cluster

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// multiPortCluster is a three-node cluster with extra listeners.
type multiPortCluster struct {
	*proc.Cluster
	ports map[string]map[*proc.Node]string // keyed by flag prefix
}

// startMultiPortCluster opens a listener of each kind. A kind that starts with -- is a flag instead.
func startMultiPortCluster(t *testing.T, kinds ...string) multiPortCluster {
	f := multiPortCluster{ports: map[string]map[*proc.Node]string{}}
	nodes := []*proc.Node{proc.NewNode(t, "node1", stable), proc.NewNode(t, "node2", stable), proc.NewNode(t, "node3", stable)}
	for _, kind := range kinds {
		f.ports[kind] = map[*proc.Node]string{}
		for _, n := range nodes {
			if strings.HasPrefix(kind, "--") {
				n.Flags = append(n.Flags, kind)
				continue
			}
			f.ports[kind][n] = ports.Free(t)
			n.Flags = append(n.Flags, "--"+kind+"-addr", f.ports[kind][n])
		}
	}
	f.Cluster = proc.StartClusterOf(t, nodes...)
	for _, n := range nodes {
		proc.Eventually(t, proc.Timeout, n.ID+" has discovered its peers", func() error {
			return has(fmt.Sprint(n.Do("SENTINEL", "CKQUORUM", "mymaster")), "OK 3 ")
		})
	}
	return f
}

// at returns the address of n's listener of the given kind, or of its main listener.
func (f multiPortCluster) at(kind string, n *proc.Node) string {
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
	c := redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1, ReadTimeout: proc.Timeout})
	t.Cleanup(func() { c.Close() })
	return c
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

func TestOutsideClientsStayOutside(t *testing.T) {
	t.Parallel()
	f := startMultiPortCluster(t, "forward", "outside")
	leader, follower := f.Leader(), f.Follower()

	c := plainAt(t, f.at("outside", follower))
	proc.Must(t, has(c.Get(ctx, "foo").Err(), "MOVED 12182 "+f.at("outside", leader)))
	slots := c.Do(ctx, "CLUSTER", "SLOTS").Val()
	for _, n := range f.Nodes {
		proc.Must(t, has(slots, portOf(f.at("outside", n))))
	}
}

// The extra ports enforce the same limits as the main port.
func TestExtraPortsShareLimits(t *testing.T) {
	t.Parallel()
	forward, sentinel, outside := ports.Free(t), ports.Free(t), ports.Free(t)
	n := proc.NewNode(t, "node1", longLeaderWait, "--forward-addr", forward, "--sentinel-addr", sentinel, "--outside-addr", outside,
		"--requirepass", "secret", "--sentinel-name", "shop")
	n.Password = "secret"
	n.Start().WaitReady(proc.Timeout)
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

// With a Sentinel port, a client that discovers the master once and then reuses its connection, as
// redis-py does, is unaffected by a transfer. A cluster client gets MOVED.
func TestFormerMasterServesItsSentinelClients(t *testing.T) {
	t.Parallel()
	f := startMultiPortCluster(t, "sentinel")
	leader, next := f.Leader(), f.Follower()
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
