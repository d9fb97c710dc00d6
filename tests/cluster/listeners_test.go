package cluster

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// startMultiPortCluster starts three nodes with a listener of each kind. A kind that starts with -- is a flag instead.
func startMultiPortCluster(t *testing.T, kinds ...string) *proc.Cluster {
	t.Helper()
	nodes := []*proc.Node{proc.NewNode(t, "node1"), proc.NewNode(t, "node2"), proc.NewNode(t, "node3")}
	for _, kind := range kinds {
		for _, n := range nodes {
			if strings.HasPrefix(kind, "--") {
				n.Flags = append(n.Flags, kind)
			} else {
				n.Flags = append(n.Flags, "--"+kind+"-addr", ports.Free(t))
			}
		}
	}
	c := proc.StartClusterOf(t, nodes...)
	for _, n := range nodes {
		proc.Eventually(t, proc.Timeout, n.ID+" has discovered its peers", func() error {
			return has(fmt.Sprint(n.Do("SENTINEL", "CKQUORUM", "mymaster")), "OK 3 ")
		})
	}
	return c
}

// addrOf returns the address of n's listener of the given kind, or of its main listener.
func addrOf(kind string, n *proc.Node) string {
	if i := slices.Index(n.Flags, "--"+kind+"-addr"); i >= 0 {
		return n.Flags[i+1]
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

func testOutsideClientsStayOutside(t *testing.T, c *proc.Cluster) {
	leader, follower := c.Leader(), c.Follower()

	client := plainAt(t, addrOf("outside", follower))
	proc.Must(t, has(client.Get(ctx, "foo").Err(), "MOVED 12182 "+addrOf("outside", leader)))
	slots := client.Do(ctx, "CLUSTER", "SLOTS").Val()
	for _, n := range c.Nodes {
		proc.Must(t, has(slots, portOf(addrOf("outside", n))))
	}
}

// The extra ports enforce the same limits as the main port.
func TestExtraPortsShareLimits(t *testing.T) {
	t.Parallel()
	forward, sentinel, outside := ports.Free(t), ports.Free(t), ports.Free(t)
	n := proc.NewNode(t, "node1", "--forward-addr", forward, "--sentinel-addr", sentinel, "--outside-addr", outside,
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
