//go:build integration

package security

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// presenting returns a stand-in for n whose clients present the named certificate.
func (a authority) presenting(t *testing.T, n *proc.Node, name string) *proc.Node {
	return &proc.Node{RESP: n.RESP, HTTP: n.HTTP, TLS: a.client(t, name)}
}

// The expected replies are those of Redis 8.8 and Valkey 9.1, except for the certificates of nodes.
func TestCertificateUsers(t *testing.T) {
	t.Parallel()
	a := certs(t)
	client := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }
	for _, name := range []string{"ann", "disabled", "unknown"} {
		a.sign(t, name, client)
	}
	a.sign(t, "peer", func(*x509.Certificate) {})
	a.sign(t, "spiffe", func(c *x509.Certificate) {
		client(c)
		c.URIs = []*url.URL{{Scheme: "spiffe", Host: "x", Path: "/none"}, {Scheme: "spiffe", Host: "x", Path: "/app"}}
	})
	var nodes []*proc.Node
	for _, id := range []string{"node1", "node2"} {
		n := withAuditLog(a.node(t, id, "--tls-auth-clients-user", "CN", "--requirepass", password, "--follower-mode", "forward"))
		n.Password, nodes = password, append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes...)
	leader, n := c.Leader(), c.Follower()
	for _, user := range []string{"ann", "app", "peer", "node3", "spiffe://x/app"} {
		leader.MustDo("ACL", "SETUSER", user, "on", ">pw", "~app:*", "+@all")
	}
	leader.MustDo("ACL", "SETUSER", "disabled", "off", "+@all")
	check := func(cert, want string, commands ...string) {
		t.Helper()
		got := dialAs(t, a.presenting(t, n, cert), "", "").last(commands...)()
		var codes []string
		for reply := range strings.Lines(got) {
			if reply[0] != '$' {
				codes = append(codes, strings.Fields(reply)[0])
			}
		}
		if strings.Join(codes, " ") != want {
			t.Errorf("%s, %q: got %q, want %s", cert, commands, got, want)
		}
	}
	check("ann", "ann +OK -NOPERM +OK", "ACL WHOAMI", "SET app:1 "+strings.Repeat("v", 30_000), "SET other v", "FLUSHALL")
	check("ann", "-WRONGPASS ann +OK app +RESET -NOAUTH", "AUTH app x", "ACL WHOAMI", "AUTH app pw", "ACL WHOAMI", "RESET", "ACL WHOAMI")
	for _, cert := range []string{"disabled", "unknown", "node3", "peer"} {
		check(cert, "-NOAUTH", "ACL WHOAMI")
	}
	if log := fmt.Sprint(n.MustDo("ACL", "LOG")); !strings.Contains(log, "tls-cert") || !strings.Contains(log, "unknown") {
		t.Errorf("ACL LOG lacks the certificate: %s", log)
	}
	if info := fmt.Sprint(n.MustDo("INFO", "stats")); !strings.Contains(info, "acl_access_denied_auth:1\r") || strings.Contains(info, "acl_access_denied_tls_cert:0") {
		t.Errorf("wrong counters in %s", info)
	}
	for _, tt := range []struct {
		cert, path, user string
		want             int
	}{
		{"ann", "/key/app:1", "", http.StatusNotFound}, {"ann", "/key/other", "", http.StatusForbidden}, {"ann", "/key/app:1", "nobody", http.StatusUnauthorized},
		{"disabled", "/key/app:1", "", http.StatusUnauthorized}, {"node3", "/key/app:1", "", http.StatusUnauthorized},
	} {
		if code, body := httpDo(t, a.presenting(t, n, tt.cert), "GET", tt.path, "", tt.user, "x"); code != tt.want {
			t.Errorf("%+v: got %d %s", tt, code, body)
		}
	}
	awaitRecords(t, leader, "event=flush user=ann")
	awaitRecords(t, n, "event=login method=certificate outcome=ok user=ann", "event=login method=certificate outcome=failed user=disabled reason=disabled-user")

	leader.MustDo("CONFIG", "SET", "tls-auth-clients-user", "uri")
	check("spiffe", "spiffe://x/app", "ACL WHOAMI")
	check("ann", "-NOAUTH", "ACL WHOAMI")
	leader.MustDo("CONFIG", "SET", "tls-auth-clients-user", "off")
	check("spiffe", "-NOAUTH", "ACL WHOAMI")
}

// The joining node's own configuration would let the certificate's user do anything.
func TestCertificateUserOnAJoiningNode(t *testing.T) {
	t.Parallel()
	a := certs(t)
	leader := proc.StartClusterOf(t, a.node(t, "node1")).Leader()
	leader.MustDo("ACL", "SETUSER", "app", "on", "~app:*", "+@all")
	leader.MustDo("ACL", "SETUSER", "peer", "on", "~*", "+@all")
	leader.MustDo("ACL", "SETUSER", "joiner", "on", ">"+password, "+raft.join")
	a.sign(t, "peer", func(*x509.Certificate) {}) // a server certificate for only the leader's host
	leader.Signal(syscall.SIGSTOP)
	n := a.node(t, "node2", "--join", leader.Raft, "--tls-auth-clients-user", "CN", "--aclfile", aclFile(t, "app"), "--requirepass", password,
		"--follower-mode", "forward", "--leader-wait", "1s")
	n.Start("--raft-advertise", strings.Replace(n.Raft, "127.0.0.1", "localhost", 1))
	awaitListening(t, n)
	c := dialAs(t, n, "", "")
	c.ask, c.end = line("AUTH", mark, mark, mark), "-ERR syntax error\r\n"
	if got := c.run("GET other"); !strings.HasPrefix(got, "-CLUSTERDOWN") {
		t.Errorf("got %q, want CLUSTERDOWN", got)
	}
	if code, body := httpDo(t, n, "GET", "/key/other", "", "", ""); code != http.StatusServiceUnavailable {
		t.Errorf("got %d %s, want 503", code, body)
	}
	peer := dialAs(t, a.presenting(t, n, "peer"), "", "")
	peer.ask, peer.end = c.ask, c.end
	peer.run("PING")
	leader.Signal(syscall.SIGCONT)
	proc.Eventually(t, proc.Timeout, "the same connection is logged in", func() error {
		if got := c.run("GET other"); !strings.HasPrefix(got, "-NOPERM") {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
	if got := peer.run("ACL WHOAMI"); strings.Contains(got, "peer") {
		t.Errorf("a member's certificate has logged in: %q", got)
	}
}
