// Package drill starts clusters of real processes that each suffer from one fault, for tests of the
// tools that must name its cause: raftkv status, the console and the alerts. It knows nothing about
// those tools.
//
// Each drill starts three nodes and returns once the fault is in place. The fault lasts until the test
// ends. A diagnosis may take a few seconds to show it, so poll. The flags are passed to every node.
package drill

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// HotKeyName is the key that HotKey reads.
const HotKeyName = "product:1042:stock"

// A Drill is a cluster with a fault.
type Drill struct {
	*proc.Cluster
	// Observer is the running node to ask for a diagnosis.
	Observer *proc.Node
	// Code is that of the finding that names the fault.
	Code string
	// Culprits holds the IDs of the nodes that the finding must name, sorted.
	Culprits []string
	// ClientFlags holds the TLS flags that raftkv's client subcommands need, if any.
	ClientFlags []string
}

// DeadNode kills a follower.
func DeadNode(tb testing.TB, flags ...string) *Drill {
	tb.Helper()
	d := Start(tb, "node-down", NewNodes(tb, flags))
	victim := d.Follower()
	victim.Kill()
	return d.Blame(victim)
}

// NoLeader kills the leader and a follower.
func NoLeader(tb testing.TB, flags ...string) *Drill {
	tb.Helper()
	d := Start(tb, "no-quorum", NewNodes(tb, flags))
	d.Observer = d.Follower()
	victims := d.Others(d.Observer)
	for _, n := range victims {
		n.Kill()
	}
	return d.Blame(victims...)
}

// SlowDisks adds 60 ms to the disk writes of one or both followers, and keeps writing. It needs Linux.
func SlowDisks(tb testing.TB, followers int, flags ...string) *Drill {
	tb.Helper()
	nodes := NewNodes(tb, flags)
	for _, n := range nodes {
		n.Binary = proc.BuildFaults(tb)
	}
	slow := nodes[len(nodes)-followers:]
	for _, n := range slow {
		n.Env = append(n.Env, "RAFTKV_SLOW_DISK=60ms")
	}
	d := Start(tb, "disk-slow", nodes)
	client := d.Client()
	Repeat(tb, 20*time.Millisecond, func(ctx context.Context) { client.Incr(ctx, "orders") })
	return d.Blame(slow...)
}

// MaxMemory fills the cluster until it rejects writes with OOM, and keeps trying to write.
func MaxMemory(tb testing.TB, flags ...string) *Drill {
	tb.Helper()
	d := Start(tb, "maxmemory", NewNodes(tb, append([]string{"--maxmemory", "4mb"}, flags...)))
	client, value := d.Client(), strings.Repeat("x", 256<<10)
	written := 0
	proc.Eventually(tb, proc.Timeout, "an OOM error", func() error {
		written++
		err := client.Set(tb.Context(), fmt.Sprint("upload:", written), value, 0).Err()
		if redis.HasErrorPrefix(err, "OOM") {
			return nil
		}
		return fmt.Errorf("write %d: %v", written, err)
	})
	Repeat(tb, 50*time.Millisecond, func(ctx context.Context) { client.Set(ctx, "upload:next", value, 0) })
	return d
}

// HotKey keeps reading keys, of which HotKeyName gets about two thirds of the accesses.
func HotKey(tb testing.TB, flags ...string) *Drill {
	tb.Helper()
	d := Start(tb, "hot-key", NewNodes(tb, flags))
	client, next := d.Client(), 0
	proc.Must(tb, client.Set(tb.Context(), HotKeyName, 7, 0).Err())
	Repeat(tb, 20*time.Millisecond, func(ctx context.Context) {
		_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error { // most keys do not exist
			for range 67 {
				next++
				p.Get(ctx, HotKeyName)
				p.Get(ctx, fmt.Sprint("session:", next%500))
				p.Get(ctx, HotKeyName)
			}
			return nil
		})
	})
	return d
}

// ExpiringCertificate starts a cluster with TLS in which the certificate of node3 expires in two days.
// Clients need no certificate.
func ExpiringCertificate(tb testing.TB, flags ...string) *Drill {
	tb.Helper()
	dir := tb.TempDir()
	for ids, days := range map[string]string{"node1,node2": "365", "node3": "2"} {
		if out, err := exec.Command(proc.Build(tb), "certs", "--dir", dir, "--node-id", ids, "--days", days).CombinedOutput(); err != nil {
			tb.Fatalf("raftkv certs: %v: %s", err, out)
		}
	}
	ca, roots := filepath.Join(dir, "ca.crt"), x509.NewCertPool()
	pem, err := os.ReadFile(ca)
	proc.Must(tb, err)
	roots.AppendCertsFromPEM(pem)
	nodes := NewNodes(tb, flags)
	for _, n := range nodes {
		n.TLS = &tls.Config{RootCAs: roots}
		n.Flags = append(n.Flags, "--tls-ca-cert-file", ca, "--tls-auth-clients", "optional",
			"--tls-cert-file", filepath.Join(dir, n.ID+".crt"), "--tls-key-file", filepath.Join(dir, n.ID+".key"))
	}
	d := Start(tb, "certificate", nodes)
	d.ClientFlags = []string{"--cacert", ca}
	return d.Blame(nodes[2])
}

// OneWayPartition drops the connections that the leader, which is the observer, opens to one follower.
// The connections in the other direction keep working.
func OneWayPartition(tb testing.TB, flags ...string) *Drill {
	tb.Helper()
	nodes := NewNodes(tb, flags)
	network := NewNetwork(tb, nodes)
	d := Start(tb, "partition", nodes)
	from, to := d.Observer, d.Others(d.Observer)[1]
	network.Drop(from, to)
	return d.Blame(from, to)
}

// BlockedPort drops the connections to one follower's Raft port. Those that it opens keep working.
func BlockedPort(tb testing.TB, flags ...string) *Drill {
	tb.Helper()
	nodes := NewNodes(tb, flags)
	network := NewNetwork(tb, nodes)
	d := Start(tb, "partition", nodes)
	blocked := d.Others(d.Observer)[1]
	for _, n := range d.Others(blocked) {
		network.Drop(n, blocked)
	}
	return d.Blame(d.Observer, blocked)
}

// CutOff drops all traffic between the observer, a follower, and the other nodes. The observer cannot
// tell this from their failure.
func CutOff(tb testing.TB, flags ...string) *Drill {
	tb.Helper()
	nodes := NewNodes(tb, flags)
	network := NewNetwork(tb, nodes)
	d := Start(tb, "no-quorum", nodes)
	d.Observer = d.Follower()
	others := d.Others(d.Observer)
	for _, n := range others {
		network.Drop(d.Observer, n)
		network.Drop(n, d.Observer)
	}
	return d.Blame(others...)
}

// OlderMember starts a cluster in which node1 runs the last release, which must accept the flags. The
// observer is node2.
func OlderMember(tb testing.TB, flags ...string) *Drill {
	tb.Helper()
	nodes := NewNodes(tb, flags)
	nodes[0].Binary = proc.BuildReleased(tb)
	d := Start(tb, "mixed-versions", nodes)
	d.Observer = nodes[1]
	return d
}

// NewNodes returns three unstarted nodes.
func NewNodes(tb testing.TB, flags []string) (nodes []*proc.Node) {
	for i := range 3 {
		nodes = append(nodes, proc.NewNode(tb, fmt.Sprint("node", i+1), slices.Clone(flags)...))
	}
	return nodes
}

// Start forms a cluster of the nodes, and returns it as a drill whose observer is the leader. The caller
// injects the fault that code names.
func Start(tb testing.TB, code string, nodes []*proc.Node) *Drill {
	tb.Helper()
	c := proc.StartClusterOf(tb, nodes...)
	return &Drill{Cluster: c, Observer: c.Leader(), Code: code}
}

// Blame adds nodes to the culprits, and returns d.
func (d *Drill) Blame(nodes ...*proc.Node) *Drill {
	for _, n := range nodes {
		d.Culprits = append(d.Culprits, n.ID)
	}
	slices.Sort(d.Culprits)
	return d
}

// Others returns all nodes except n.
func (d *Drill) Others(n *proc.Node) []*proc.Node {
	return slices.DeleteFunc(slices.Clone(d.Nodes), func(other *proc.Node) bool { return other == n })
}

// Repeat calls do at the given interval until the test ends.
func Repeat(tb testing.TB, interval time.Duration, do func(context.Context)) {
	var wg sync.WaitGroup
	ctx := tb.Context()
	wg.Go(func() {
		for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
			do(ctx)
		}
	})
	tb.Cleanup(wg.Wait)
}
