package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/server/certs"
)

// tlsEnv, if set, makes all of this package's tests use TLS.
const tlsEnv = "RAFTKV_TEST_TRANSPORT_TLS"

// shared holds the certificates for a run with tlsEnv set.
var shared struct {
	once sync.Once
	tls  *TLS
	err  error
}

func testTLS(t testing.TB) *TLS {
	t.Helper()
	if os.Getenv(tlsEnv) == "" {
		return nil
	}
	shared.once.Do(func() {
		dir, err := os.MkdirTemp("", "raftkv-transport-")
		if err != nil {
			shared.err = err
			return
		}
		defer os.RemoveAll(dir)
		if _, shared.err = certs.Generate(certs.GenerateOptions{Dir: dir, Nodes: []string{"any"}, Hosts: []string{"127.0.0.1"}, Days: 1}); shared.err != nil {
			return
		}
		shared.tls, shared.err = tlsOf(dir, "any")
		if shared.err == nil {
			// All nodes share one certificate; other tests cover name checks.
			shared.tls.NodeOf = func(*x509.Certificate) string { return "" }
		}
	})
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return shared.tls
}

func tlsOf(dir, name string) (*TLS, error) {
	s, err := certs.Open(certs.Files{
		Cert: filepath.Join(dir, name+".crt"), Key: filepath.Join(dir, name+".key"), CA: filepath.Join(dir, "ca.crt"),
	}, certs.AuthNo, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	return &TLS{Accept: s.AcceptNode, Dial: s.DialNode, NodeOf: certs.NodeOf}, nil
}

// makeCerts creates a directory with certificates for node1, node2 and a client.
func makeCerts(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if _, err := certs.Generate(certs.GenerateOptions{Dir: dir, Nodes: []string{"node1", "node2"}, Hosts: []string{"127.0.0.1"}, Clients: []string{"app"}, Days: 1}); err != nil {
		t.Fatal(err)
	}
	return dir
}

// syncBuffer is a log that a test can read.
type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// startTLS starts a node with the certificate for name, or without TLS if name is "".
func startTLS(t *testing.T, b *book, self Identity, dir, name string) (*Transport, *syncBuffer) {
	t.Helper()
	log := &syncBuffer{}
	cfg := Config{Addr: "127.0.0.1:0", Self: self, Resolve: b.resolve, Logger: hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Info})}
	if name != "" {
		var err error
		if cfg.TLS, err = tlsOf(dir, name); err != nil {
			t.Fatal(err)
		}
	}
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	b.set(self.ID, n.Addr())
	n.Handle(kindEcho, false, func(_ context.Context, _ Peer, req []byte) ([]byte, error) { return req, nil })
	n.Handle(kindIntro, true, func(_ context.Context, _ Peer, req []byte) ([]byte, error) { return req, nil })
	n.Start()
	return n, log
}

// TestSecureHandshakes checks which peers can connect and why the others are refused.
func TestSecureHandshakes(t *testing.T) {
	dir, foreign := makeCerts(t), makeCerts(t)
	mixed := t.TempDir() // a certificate from another CA, on a node that trusts this CA
	for from, to := range map[string]string{filepath.Join(foreign, "node2.crt"): "node2.crt", filepath.Join(foreign, "node2.key"): "node2.key", filepath.Join(dir, "ca.crt"): "ca.crt"} {
		text, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(filepath.Join(mixed, to), text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name          string
		dir, own      string // certificate of the peer, which claims to be node2 of cluster X
		cluster       string
		dials, answer Refusal // result when the peer dials node1, and when node1 dials it
		warning       string  // expected in node1's log
	}{
		{"its own certificate", dir, "node2", "X", 0, 0, ""},
		{"another node's", dir, "node1", "X", RefusedName, RefusedName, "shows the certificate of another node"},
		{"a client's", dir, "client-app", "X", RefusedOwnCert, RefusedPeerCert, "a TLS handshake on the Raft port failed"},
		{"another CA's", mixed, "node2", "X", RefusedOwnCert, RefusedPeerCert, "a TLS handshake on the Raft port failed"},
		{"another CA, both ways", foreign, "node2", "X", RefusedPeerCert, RefusedPeerCert, "a TLS handshake on the Raft port failed"},
		{"none, in plaintext", dir, "", "X", RefusedNoTLS, RefusedTLS, "a node without TLS tried to connect"},
		{"another cluster", dir, "node2", "Y", RefusedCluster, RefusedCluster, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBook()
			n1, log := startTLS(t, b, Identity{"node1", "X"}, dir, "node1")
			n2, _ := startTLS(t, b, Identity{"node2", c.cluster}, c.dir, c.own)
			for _, try := range []struct {
				from *Transport
				to   string
				want Refusal
			}{{n2, "node1", c.dials}, {n1, "node2", c.answer}} {
				_, err := try.from.Call(callCtx(t), try.to, kindEcho, []byte("x"))
				if try.want == 0 && err == nil {
					continue
				}
				wantRefusal(t, err, try.want)
			}
			wait(t, "node1 warns of it", func() bool { return strings.Contains(log.String(), c.warning) })
			if got := log.String(); c.warning == "" && got != "" {
				t.Errorf("node1's log says %q, want nothing", got)
			}
			if c.dials == 0 && countLinks(n1, func(*link) bool { return true }) == 0 {
				t.Error("nothing was kept open")
			}
		})
	}
}

// A TLS client on a plaintext port gets a refusal it understands, and the server logs a warning.
func TestTLSClientOnPlaintextPort(t *testing.T) {
	dir, b := makeCerts(t), newBook()
	plain, log := startTLS(t, b, Identity{"node1", "X"}, dir, "")
	n2, _ := startTLS(t, b, Identity{"node2", "X"}, dir, "node2")
	_, _, err := n2.CallAddr(callCtx(t), plain.Addr(), kindIntro, nil)
	wantRefusal(t, err, RefusedTLS)
	wait(t, "it is warned of", func() bool {
		return strings.Contains(log.String(), "a TLS client tried to connect to the Raft port")
	})
}

// countedListener counts the server's open connections.
type countedListener struct {
	net.Listener
	open, peak atomic.Int64
}

type countedConn struct {
	*net.TCPConn
	l    *countedListener
	once sync.Once
}

func (l *countedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.peak.Store(max(l.peak.Load(), l.open.Add(1)))
	return &countedConn{TCPConn: c.(*net.TCPConn), l: l}, nil
}

func (c *countedConn) Close() error {
	c.once.Do(func() { c.l.open.Add(-1) })
	return c.TCPConn.Close()
}

// Connections that are being refused count against the handshake limit, so they cannot exhaust file
// descriptors.
func TestTLSRefusalsAreBounded(t *testing.T) {
	const limit = 4
	dir, b := makeCerts(t), newBook()
	secret, err := tlsOf(dir, "node1")
	if err != nil {
		t.Fatal(err)
	}
	for what, c := range map[string]struct {
		tls *TLS
		say string
	}{"TLS to plaintext": {nil, "\x16\x03\x01\x00\x01\x00" + strings.Repeat("x", 64)}, "plaintext to TLS": {secret, magic}} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		counted := &countedListener{Listener: ln}
		n, err := New(Config{Listener: counted, Self: Identity{"node1", "X"}, Resolve: b.resolve, TLS: c.tls})
		if err != nil {
			t.Fatal(err)
		}
		n.limits.maxHandshakes = limit
		n.Start()
		for range 10 * limit {
			conn, err := net.Dial("tcp", ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(hangTimeout))
			conn.Write([]byte(c.say))
			if got, _ := io.ReadAll(conn); !strings.HasPrefix(string(got), magic) {
				t.Fatalf("%s: got %q, want an answer", what, got)
			}
		}
		n.Close()
		if got := counted.peak.Load(); got > limit+1 { // a new one is accepted before the oldest is closed
			t.Errorf("%s: %d connections were open at once, want at most %d", what, got, limit+1)
		}
	}
}

// Plaintext sent to a TLS port reaches no handler and is logged once, not per connection.
func TestPlaintextOnTLSPort(t *testing.T) {
	dir, b := makeCerts(t), newBook()
	n, log := startTLS(t, b, Identity{"node1", "X"}, dir, "node1")
	forged := (&hello{version: protocolVersion, stream: streamRaft, receiver: "node1", peer: Peer{"node2", "X", ""}})
	hi, err := forged.append(nil)
	if err != nil {
		t.Fatal(err)
	}
	follow(t, n)
	for _, say := range []string{"*1\r\n$4\r\nPING\r\n", "GET / HTTP/1.1\r\n\r\n", strings.Repeat("\x00", 4096), "\x16\x03\x01\x00\x01\x00" + strings.Repeat("x", 64), string(hi)} {
		c, err := net.Dial("tcp", n.Addr())
		if err != nil {
			t.Fatal(err)
		}
		c.SetDeadline(time.Now().Add(hangTimeout))
		c.Write([]byte(say))
		got, _ := io.ReadAll(c) // until EOF or a reset
		if strings.Contains(string(got), "node1") || strings.Contains(string(got), "X") {
			t.Errorf("%.12q got reply %q", say, got)
		}
		c.Close()
	}
	if k := countLinks(n, func(*link) bool { return true }); k != 0 {
		t.Errorf("%d connections got through", k)
	}
	if lines := strings.Count(log.String(), "\n"); lines == 0 || lines > 3 {
		t.Errorf("%d lines of log, want one for each kind:\n%s", lines, log)
	}
}

// A client certificate from the right CA cannot reach Raft, even with a valid hello.
func TestClientCertCannotReachRaft(t *testing.T) {
	dir, b := makeCerts(t), newBook()
	n, _ := startTLS(t, b, Identity{"node1", "X"}, dir, "node1")
	f := follow(t, n)
	attacker, err := tlsOf(dir, "client-app")
	if err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(hangTimeout))
	s := tls.Client(c, attacker.Dial("127.0.0.1"))
	msg, err := (&hello{version: protocolVersion, stream: streamRaft, receiver: "node1", peer: Peer{"node2", "X", ""}}).append(nil)
	if err != nil {
		t.Fatal(err)
	}
	entry := bufferConn{Buffer: &bytes.Buffer{}}
	w := raftWriter{conn: entry}
	w.send(w.begin().request(&raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ID: []byte("node2"), Addr: []byte("node2")}, Term: 99, Entries: []*raft.Log{{Index: 1, Term: 99, Data: []byte("forged")}}}))
	s.Write(append(msg, entry.Bytes()...)) // in TLS 1.3 this is sent before the server checks the certificate
	if got, err := io.ReadAll(s); len(got) > 0 || err == nil {
		t.Errorf("it was answered %q, %v", got, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.got) > 0 {
		t.Errorf("Raft got %v", f.got)
	}
}
