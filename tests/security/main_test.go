// Package security tests that strangers, and users with few rights, get no further than they
// may. It uses real processes, raw sockets, and wrong certificates, tokens and passwords.
// After each attempt on a cluster, the same node must lead in the same term, all data must be
// there, and another client must have been able to write. With -v it prints all attempts and
// their results. Most tests run in parallel.
package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/attack"
	"github.com/raftkv/raftkv/tests/cluster/proc"
)

var ctx = context.Background()

func TestMain(m *testing.M) {
	code := proc.Main(m)
	table.Print()
	os.Exit(code)
}

// table has a row for each attack.
var table = attack.Table{
	Above: "Where a cluster is attacked another client writes and reads meanwhile, and afterwards the same node must\n" +
		"lead in the same term, with the same members and all data.",
	Head:    []string{"where", "attack", "tried", "what the node did", "leader", "the other client meanwhile"},
	ByFirst: true,
}

// alone runs an attack that does not involve a cluster with a leader. fn describes what was
// tried, and the result.
func alone(t *testing.T, where, name string, fn func(t *testing.T) (tried, did string)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		row := []string{where, name, "", "", "–", "–"}
		defer addRow(t, row)
		row[2], row[3] = fn(t)
	})
}

// addRow adds an attack to the table, with any result.
func addRow(t *testing.T, row []string) {
	if t.Failed() {
		row[3] = strings.TrimSuffix("FAILED: "+row[3], ": ")
	}
	table.Add(row...)
}

// patient are flags with which a leader is replaced only after seconds of silence, so that a
// busy machine does not cause a change.
var patient = []string{"--network", "wan"}

// authority is a directory that raftkv certs filled.
type authority struct{ dir string }

// certs runs raftkv certs for four nodes and a client, with additional args.
func certs(t *testing.T, args ...string) authority {
	t.Helper()
	a := authority{filepath.Join(t.TempDir(), "certs")}
	a.make(t, append([]string{"--node-id", "node1,node2,node3,node4", "--client", "app"}, args...)...)
	return a
}

func (a authority) make(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.Command(proc.Build(t), append([]string{"certs", "--dir", a.dir}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("raftkv certs: %v: %s", err, out)
	}
}

func (a authority) file(name string) string { return filepath.Join(a.dir, name) }

// flags are those of a node with the certificate of a name.
func (a authority) flags(name string) []string {
	return []string{"--tls-cert-file", a.file(name + ".crt"), "--tls-key-file", a.file(name + ".key"), "--tls-ca-cert-file", a.file("ca.crt")}
}

// client is the configuration of a client with the certificates of these names.
func (a authority) client(t *testing.T, names ...string) *tls.Config {
	t.Helper()
	text, err := os.ReadFile(a.file("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	c.RootCAs.AppendCertsFromPEM(text)
	for _, name := range names {
		pair, err := tls.LoadX509KeyPair(a.file(name+".crt"), a.file(name+".key"))
		if err != nil {
			t.Fatal(err)
		}
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return c
}

// node returns a node with a certificate of the authority. It is not started yet.
func (a authority) node(t *testing.T, id string, flags ...string) *proc.Node {
	t.Helper()
	n := proc.NewNode(t, id, append(a.flags(id), flags...)...)
	n.TLS = a.client(t, "client-app")
	return n
}

// cluster starts three nodes with TLS everywhere.
func (a authority) cluster(t *testing.T, flags ...string) *proc.Cluster {
	t.Helper()
	var nodes []*proc.Node
	for _, id := range []string{"node1", "node2", "node3"} {
		nodes = append(nodes, a.node(t, id, append(flags, patient...)...))
	}
	return proc.StartClusterOf(t, nodes...)
}

// logged waits until a line of the node's log has all these words.
func logged(t *testing.T, n *proc.Node, words ...string) {
	t.Helper()
	proc.Eventually(t, proc.Patience, fmt.Sprintf("%s logs %q", n.ID, words), func() error {
		text, err := os.ReadFile(n.LogPath)
		if err != nil {
			return err
		}
	lines:
		for line := range strings.Lines(string(text)) {
			for _, word := range words {
				if !strings.Contains(line, word) {
					continue lines
				}
			}
			return nil
		}
		return fmt.Errorf("the log ends with %s", n.LogTail(3))
	})
}

// clientOf is a plain client of an address, with its own TLS configuration.
func clientOf(t *testing.T, addr string, config *tls.Config) *redis.Client {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: addr, TLSConfig: config, MaxRetries: -1, DisableIdentity: true, DialTimeout: proc.Patience, ReadTimeout: proc.Patience, DialerRetries: 1})
	t.Cleanup(func() { c.Close() })
	return c
}

// password is the default user's password, if there is one.
const password = "hush-password-of-default"

// read returns a file, even if the system says that its size is zero.
func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
