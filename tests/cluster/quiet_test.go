//go:build integration

package cluster

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A healthy cluster must log nothing in steady state, despite periodic tasks and health checks, and
// no warnings at startup.
func TestServingIsQuiet(t *testing.T) {
	t.Parallel()
	testServingIsQuiet(t, relaxed)
}

func testServingIsQuiet(t *testing.T, lim limits) {
	certs := filepath.Join(t.TempDir(), "certs")
	if out, err := exec.Command(proc.Build(t), "certs", "--dir", certs, "--node-id", "node1,node2,node3").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var nodes []*proc.Node
	for i := range 3 {
		id := fmt.Sprint("node", i+1)
		n := proc.NewNode(t, id, lim.flags("--audit-interval", "1s", "--tls-auth-clients", "no", "--tls-ca-cert-file", filepath.Join(certs, "ca.crt"),
			"--tls-cert-file", filepath.Join(certs, id+".crt"), "--tls-key-file", filepath.Join(certs, id+".key"))...)
		n.TLS = &tls.Config{InsecureSkipVerify: true}
		nodes = append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes[:2]...)
	c.Leader().MustDo("RAFT.SNAPSHOT") // later joiners receive this snapshot
	nodes[2].Start("--join", c.Leader().Raft)
	c.Add(nodes[2])
	c.WaitVoters(3)

	// A busy host can cause a transient message. A periodic message would appear in every attempt.
	var logged string
	for range 3 {
		before := logs(t, lim, nodes)
		if all := strings.Join(before, ""); strings.Contains(all, "level=WARN") || strings.Contains(all, "level=ERROR") {
			t.Fatalf("a healthy cluster warns:\n%s", all)
		}
		for end := time.Now().Add(1500 * time.Millisecond); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
			serve(t, c)
		}
		logged = ""
		for i, text := range logs(t, lim, nodes) {
			logged += strings.TrimPrefix(text, before[i])
		}
		if logged == "" {
			return
		}
	}
	t.Errorf("unexpected log output in steady state:\n%s", logged)
}

// serve generates routine traffic.
func serve(t *testing.T, c *proc.Cluster) {
	t.Helper()
	proc.Must(t, c.Leader().Client().Set(ctx, "k", "v", time.Second).Err())
	for _, n := range c.Nodes {
		n.MustDo("INFO")
		n.MustDo("RAFT.SNAPSHOT")
		client, done := n.HTTPClient()
		for _, path := range []string{"/readyz", "/metrics"} {
			answer, err := client.Get(n.URL(path))
			proc.Must(t, err)
			answer.Body.Close()
			if answer.StatusCode != http.StatusOK {
				t.Errorf("%s at %s: %s", path, n.ID, answer.Status)
			}
		}
		done()
		for _, addr := range []string{n.RESP, n.HTTP, n.Raft} { // like a load balancer's TCP health check
			for _, linger := range []int{-1, 0} { // 0 resets the connection
				conn, err := net.Dial("tcp", addr)
				proc.Must(t, err)
				proc.Must(t, conn.(*net.TCPConn).SetLinger(linger))
				conn.Close()
			}
		}
	}
}

// logs returns what each node has written, without the lines that lim excuses.
func logs(t *testing.T, lim limits, nodes []*proc.Node) (all []string) {
	t.Helper()
	for _, n := range nodes {
		text, err := os.ReadFile(n.LogPath)
		proc.Must(t, err)
		lines := slices.Collect(strings.Lines(string(text)))
		all = append(all, strings.Join(slices.DeleteFunc(lines, lim.excuses), ""))
	}
	return all
}
