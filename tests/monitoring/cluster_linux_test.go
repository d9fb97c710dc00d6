//go:build integration

package monitoring

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// The limits of the clusters that startWith starts.
const (
	diskSize   = 256 << 20
	maxMemory  = 8 << 20
	maxClients = 40
)

// cluster is a set of nodes that Prometheus scrapes.
type cluster struct {
	*proc.Cluster
	sharded *proc.Sharded // nil if there is one group
	targets []string
	job     job
	// victim, if set, is called "victim" in the expected alerts.
	victim *proc.Node
	// sharesDisk is set if the nodes use the machine's file system, which may be almost full.
	sharesDisk bool
	// dir holds the backups, and the file that stalls a disk.
	dir string

	t          *testing.T
	name       string
	prometheus *prometheus
}

// startWith starts three nodes with backups, after configure has adjusted them. Their disks are in
// memory, so that the free space on the machine's disk fires no alert.
func startWith(t *testing.T, configure func(*cluster, []*proc.Node)) *cluster {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir()}
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprint("node", i+1), "--disk-reserve=8mb", fmt.Sprint("--maxmemory=", maxMemory),
			fmt.Sprint("--maxclients=", maxClients), "--backup-to", filepath.Join(c.dir, "backups"), "--backup-every=2s")
		proc.SmallDisk(t, n, fmt.Sprint("size=", diskSize))
		c.targets = append(c.targets, ports.Free(t))
		n.Env = []string{"RAFTKV_METRICS_ADDR=" + c.targets[i]}
		nodes = append(nodes, n)
	}
	configure(c, nodes)
	c.Cluster = proc.StartClusterOf(t, nodes...)
	return c
}

func startPlain(t *testing.T) *cluster { return startWith(t, func(*cluster, []*proc.Node) {}) }

// startSecure starts a cluster that needs client certificates and a password, and scrapes it as the
// manual describes.
func startSecure(t *testing.T) *cluster {
	dir := t.TempDir()
	if out, err := exec.Command(proc.Build(t), "certs", "--dir", dir, "--node-id", "node1,node2,node3", "--client", "app").CombinedOutput(); err != nil {
		t.Fatalf("raftkv certs: %v: %s", err, out)
	}
	ca, roots := dir+"/ca.crt", x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readFile(t, ca)))
	client, err := tls.LoadX509KeyPair(dir+"/client-app.crt", dir+"/client-app.key")
	proc.Must(t, err)
	c := startWith(t, func(_ *cluster, nodes []*proc.Node) {
		for _, n := range nodes {
			n.TLS, n.Password = &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{client}}, "admin-password"
			n.Flags = append(n.Flags, "--requirepass", n.Password, "--tls-ca-cert-file", ca,
				"--tls-cert-file", filepath.Join(dir, n.ID+".crt"), "--tls-key-file", filepath.Join(dir, n.ID+".key"))
		}
	})
	c.Leader().MustDo("ACL", "SETUSER", "prometheus", "on", ">secret", "+info")
	c.job = job{"scheme": "https", "tls_config": job{"ca_file": ca}, "basic_auth": job{"username": "prometheus", "password": "secret"}}
	return c
}

// startFaulty starts a cluster whose node3 has a fault switch, which is an environment variable.
func startFaulty(t *testing.T, variable func(*cluster) string) *cluster {
	return startWith(t, func(c *cluster, nodes []*proc.Node) {
		nodes[2].Binary, nodes[2].Env = proc.BuildFaults(t), append(nodes[2].Env, variable(c))
	})
}

// fromDrill scrapes a drill's cluster on its main HTTP ports.
func fromDrill(d *drill.Drill) *cluster {
	c := &cluster{Cluster: d.Cluster, sharesDisk: true}
	for _, n := range d.Nodes {
		c.targets = append(c.targets, n.HTTP)
	}
	return c
}
