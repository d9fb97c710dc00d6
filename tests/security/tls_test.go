package security

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestClusterWithTLS checks cluster clients, HTTP redirects, failover and restart with TLS on all
// ports.
func TestClusterWithTLS(t *testing.T) {
	t.Parallel()
	a := certs(t)
	c := a.cluster(t)
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: c.Addrs(), TLSConfig: c.Nodes[0].TLS, ClusterStateReloadInterval: 250 * time.Millisecond, DialerRetries: 1, // see cmd/docs/clients.md
		DialTimeout: proc.Timeout, ReadTimeout: proc.Timeout,
	})
	defer client.Close()
	for _, key := range []string{"a", "b", "c"} {
		proc.Must(t, client.Set(ctx, key, strings.Repeat(key, 100_000), 0).Err())
	}
	follower := c.Follower()
	httpClient, done := follower.HTTPClient()
	defer done()
	res, err := httpClient.Get(follower.URL("/key/a"))
	proc.Must(t, err)
	body, _ := io.ReadAll(res.Body)
	res.Body.Close()
	if res.StatusCode != http.StatusOK || !strings.Contains(string(body), "aaaa") {
		t.Errorf("GET at a follower: %s, %.80s", res.Status, body)
	}
	put, err := http.NewRequestWithContext(ctx, http.MethodPut, follower.URL("/key/web"), strings.NewReader(`{"value": "x"}`))
	proc.Must(t, err)
	if res, err = httpClient.Do(put); err != nil { // redirected to the leader's URL
		t.Fatal(err)
	}
	res.Body.Close()
	if res.StatusCode != http.StatusOK || res.Request.URL.Scheme != "https" || res.Request.URL.Host == follower.HTTP {
		t.Errorf("PUT at a follower: %s from %s", res.Status, res.Request.URL)
	}
	old := c.Leader()
	old.Kill()
	for _, key := range []string{"a", "b", "c"} {
		proc.Eventually(t, proc.Timeout, "a read after the leader's death", func() error {
			got, err := client.Get(ctx, key).Result()
			if err == nil && got != strings.Repeat(key, 100_000) {
				t.Errorf("%s has %d bytes", key, len(got))
			}
			return err
		})
	}
	old.Start()
	c.WaitVoters(3)
	c.WaitCaughtUp(old)
	config := c.Leader().MustDo("CONFIG", "GET", "tls-*").(map[any]any)
	if config["tls-port"] == "0" || config["tls-auth-clients"] != "yes" || !strings.HasSuffix(config["tls-cert-file"].(string), ".crt") {
		t.Errorf("CONFIG GET tls-*: %v", config)
	}
}

// withTLS labels attacks on the TLS client ports.
const withTLS = "client ports, TLS"

// Plaintext on a TLS port, and TLS on a plaintext port, are reported to both sides.
func TestPlaintextOnATLSPort(t *testing.T) {
	t.Parallel()
	a := certs(t)
	n := a.node(t, "node1").Start().WaitReady(proc.Timeout)
	for _, c := range []struct{ name, addr, say, want string }{
		{"RESP", n.RESP, "*1\r\n$4\r\nPING\r\n", "-ERR this port accepts only TLS"},
		{"inline", n.RESP, "PING\r\n", "-ERR this port accepts only TLS"},
		{"HTTP", n.HTTP, "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 400 "},
	} {
		standalone(t, withTLS, "plaintext: "+c.name, func(t *testing.T) (string, string) {
			got := sendRaw(t, c.addr, c.say)
			if !strings.HasPrefix(got, c.want) || !strings.Contains(got, "TLS") {
				t.Errorf("%q, want %q", got, c.want)
			}
			first, _, _ := strings.Cut(got, "\r\n")
			return fmt.Sprintf("%q", c.say), first
		})
	}
	n.AwaitLog(t, "rejected plaintext client on a TLS port", "port=resp")
	n.AwaitLog(t, "rejected plaintext client on a TLS port", "port=http")

	plain := proc.NewNode(t, "node2").Start().WaitReady(proc.Timeout)
	if err := clientOf(t, plain.RESP, a.client(t, "client-app")).Ping(ctx).Err(); err == nil || !strings.Contains(err.Error(), "does not look like a TLS handshake") {
		t.Errorf("TLS on a plaintext port: %v", err)
	}
	plain.AwaitLog(t, "rejected TLS client on a plaintext port", "port=resp")
	if got := plain.MustDo("PING"); got != "PONG" {
		t.Errorf("PING: %v", got)
	}
}

// sendRaw sends raw bytes and returns the whole response.
func sendRaw(t *testing.T, addr, say string) string {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	proc.Must(t, err)
	defer c.Close()
	c.SetDeadline(time.Now().Add(proc.Timeout))
	if _, err := c.Write([]byte(say)); err != nil {
		t.Fatal(err)
	}
	got, _ := io.ReadAll(c) // a reset also ends the response
	return string(got)
}

// TestCertificateReload checks that new connections use a replaced certificate, both after a delay
// and after SIGHUP, which must not stop the node.
func TestCertificateReload(t *testing.T) {
	t.Parallel()
	a, fresh := certs(t), certs(t)
	n := a.node(t, "node1").Start().WaitReady(proc.Timeout)
	pid := n.PID()
	before := serial(t, n)
	// Renew the node's certificate under the same CA.
	renewed := certs(t)
	for _, name := range []string{"ca.crt", "ca.key"} {
		replace(t, a.file(name), renewed.file(name))
	}
	for _, name := range []string{"node1.crt", "node1.key"} {
		proc.Must(t, os.Remove(renewed.file(name)))
	}
	renewed.make(t, "--node-id", "node1")
	replace(t, renewed.file("node1.crt"), a.file("node1.crt"))
	replace(t, renewed.file("node1.key"), a.file("node1.key"))
	proc.Eventually(t, proc.Timeout, "the new certificate is shown", func() error {
		if serial(t, n) == before {
			return os.ErrExist
		}
		return nil
	})
	// If the new file is invalid, the node logs an error and keeps the old certificate.
	proc.Must(t, os.WriteFile(a.file("node1.crt"), []byte("broken"), 0o600))
	n.Signal(syscall.SIGHUP)
	n.AwaitLog(t, "SIGHUP: cannot reload certificates")
	replace(t, renewed.file("node1.crt"), a.file("node1.crt"))
	n.Signal(syscall.SIGHUP)
	n.AwaitLog(t, "certificates loaded")
	if n.MustDo("PING") != "PONG" || n.PID() != pid {
		t.Error("the node was restarted")
	}
	// After a CA change, certificates from the old CA are rejected.
	for _, name := range []string{"node1.crt", "node1.key", "ca.crt"} {
		replace(t, fresh.file(name), a.file(name))
	}
	n.Signal(syscall.SIGHUP)
	proc.Eventually(t, proc.Timeout, "clients of the new CA are served", func() error {
		return clientOf(t, n.RESP, fresh.client(t, "client-app")).Ping(ctx).Err()
	})
	oldCA := fresh.client(t)
	oldCA.GetClientCertificate = renewed.client(t, "client-app").GetClientCertificate
	if err := clientOf(t, n.RESP, oldCA).Ping(ctx).Err(); err == nil {
		t.Error("a client of another CA is served")
	}
}

// serial returns the serial number of n's current certificate.
func serial(t *testing.T, n *proc.Node) string {
	t.Helper()
	c, err := tls.Dial("tcp", n.RESP, &tls.Config{InsecureSkipVerify: true, GetClientCertificate: n.TLS.GetClientCertificate})
	proc.Must(t, err)
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0].SerialNumber.String()
}

// replace atomically replaces to with a copy of from.
func replace(t *testing.T, from, to string) {
	t.Helper()
	text, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to+".new", text, 0o600)
	}
	if err == nil {
		err = os.Rename(to+".new", to)
	}
	proc.Must(t, err)
}
