//go:build linux

package names

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/executable"
)

func TestMain(m *testing.M) { os.Exit(network.Main(func() int { return proc.Main(m) })) }

var errNotYet = errors.New("not yet")

const (
	headless = "kv.test"
	service  = "_raft._tcp.kv.test"
)

// pod is a node with its own IP address and DNS server, so pods can see different records, as they
// do behind caches.
type pod struct {
	*proc.Node
	subnet string // the first two numbers of all addresses in its test, such as "127.1."
	ip     string
	named  bool // it advertises its name, not its IP address
	dns    *zone
}

func (p *pod) name() string { return p.ID + "." + headless }

// start starts the node at its present address.
func (p *pod) start() {
	p.Raft = p.ip + ":8000"
	if p.named {
		p.Start("--raft-advertise", p.name()+":8000")
	} else {
		p.Start()
	}
}

// subnets counts the calls of newPods.
var subnets atomic.Int32

// newPods returns pods kv-0, kv-1 and so on, which are neither started nor in DNS.
func newPods(t *testing.T, count int, named bool, join string) (pods []*pod, c *proc.Cluster) {
	t.Helper()
	if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c = proc.ClusterOf(t)
	subnet := fmt.Sprintf("127.%d.", subnets.Add(1)%254+1)
	for i := range count {
		dir, server := t.TempDir(), fmt.Sprint(subnet, "53.", i+1)
		p := &pod{subnet: subnet, ip: fmt.Sprint(subnet, "1.", i+1), named: named, dns: serveZone(t, server)}
		p.Node = proc.NewNode(t, fmt.Sprint("kv-", i), "--join", join)
		conf := filepath.Join(dir, "resolv.conf")
		proc.Must(t, os.WriteFile(conf, []byte("nameserver "+server+"\n"), 0o600))
		p.Binary = filepath.Join(dir, "pod")
		p.Env = []string{"GODEBUG=netdns=go", "POD_CONF=" + conf, "POD_PROGRAM=" + proc.Build(t)}
		const script = "#!/bin/sh\n" + `exec unshare -m sh -c 'mount --bind "$POD_CONF" /etc/resolv.conf && exec "$POD_PROGRAM" "$@"' raftkv "$@"` + "\n"
		proc.Must(t, executable.Write(p.Binary, script))
		pods = append(pods, p)
		c.Add(p.Node)
	}
	return pods, c
}

// publish makes the DNS servers of the pods in to list exactly the listed pods, like a headless
// service.
func publish(to, listed []*pod) {
	var ips, targets []string
	for _, p := range listed {
		ips, targets = append(ips, p.ip), append(targets, p.name()+":8000")
	}
	for _, viewer := range to {
		for _, p := range listed {
			viewer.dns.set(p.name(), p.ip)
		}
		viewer.dns.set(headless, ips...)
		viewer.dns.set(service, targets...)
	}
}

// wantNoCluster waits for each pod to retry a few times, and checks that none has bootstrapped or
// joined a cluster.
func wantNoCluster(t *testing.T, pods []*pod, name string) {
	t.Helper()
	for _, p := range pods {
		p.dns.await(t, name, 5)
	}
	for _, p := range pods {
		if log := p.LogTail(100); strings.Contains(log, "bootstrapping a single-node cluster") || strings.Contains(log, "accepted an invitation") {
			t.Fatalf("%s did not wait", p.ID)
		}
	}
}
