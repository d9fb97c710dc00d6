package server

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/certs"
)

// listenTLS adds a TLS listener to s and returns its address and a client configuration.
func listenTLS(t *testing.T, s *testServer, wrap ...func(net.Listener) net.Listener) (addr string, config *tls.Config) {
	t.Helper()
	dir := t.TempDir()
	if _, err := certs.Generate(certs.GenerateOptions{Dir: dir, Nodes: []string{"node1"}, Hosts: []string{"127.0.0.1"}, Days: 1}); err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	file := func(name string) string { return filepath.Join(dir, name) }
	store, err := certs.Open(certs.Files{Cert: file("node1.crt"), Key: file("node1.key"), CA: file("ca.crt")}, certs.AuthNo, log)
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	var port net.Listener = certs.NewPort(ln.(*net.TCPListener), store.Clients(), certs.RESPRejections, log)
	for _, w := range wrap {
		port = w(port)
	}
	go func() { ended <- s.Serve(port) }()
	t.Cleanup(func() {
		ln.Close() // Shutdown may have closed it already
		<-ended
	})
	text, err := os.ReadFile(file("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	config = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	config.RootCAs.AppendCertsFromPEM(text)
	return ln.Addr().String(), config
}

// dialTLS connects without waiting for the handshake.
func dialTLS(t *testing.T, addr string, config *tls.Config) *client {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(waitLimit(t)))
	return &client{t: t, conn: tls.Client(conn, config)}
}

func TestClientsWithTLS(t *testing.T) {
	s := newTestServer(t)
	addr, config := listenTLS(t, s)
	c := dialTLS(t, addr, config)
	c.roundTrip("PING\r\n", "+PONG\r\n")
	big := strings.Repeat("x", 1<<20)
	c.roundTrip("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n"+bulk(big)+"GET k\r\n", "+OK\r\n"+bulk(big))
	c.send("CLIENT INFO\r\n")
	in := bufio.NewReader(c.conn)
	if _, err := in.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	info, err := in.ReadString('\n')
	if err != nil || strings.Contains(info, "fd=-1 ") {
		t.Errorf("CLIENT INFO: %q, %v; want its descriptor", info, err)
	}
	// CLIENT KILL closes the connection immediately.
	victim := dialTLS(t, addr, config)
	victim.roundTrip("CLIENT ID\r\n", ":2\r\n")
	s.dial().roundTrip("CLIENT KILL ID 2\r\n", ":1\r\n")
	if _, err := victim.conn.Read(make([]byte, 1)); err == nil {
		t.Error("a killed client can still read")
	}
}

// Plaintext on a TLS port never runs a command.
func TestPlaintextEndsATLSSession(t *testing.T) {
	s := newTestServer(t)
	addr, _ := listenTLS(t, s)
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(waitLimit(t)))
	if _, err := io.WriteString(conn, "SET k v\r\n"); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(conn); err != nil || string(got) != certs.RESPRejections.UseTLS {
		t.Errorf("got %q, %v", got, err)
	}
	s.dial().roundTrip("EXISTS k\r\n", ":0\r\n")
}

// corkedConn collects writes while held is set.
type corkedConn struct {
	net.Conn
	held *bytes.Buffer
}

func (c *corkedConn) Write(b []byte) (int, error) {
	if c.held != nil {
		return c.held.Write(b)
	}
	return c.Conn.Write(b)
}

// countingLog counts the calls of Submit.
type countingLog struct {
	*fake
	submits *atomic.Int32
}

func (l countingLog) Submit(ps []api.Proposal) {
	l.submits.Add(1)
	l.fake.Submit(ps)
}

// Commands that arrive together share a commit even if each has its own TLS record, and an incomplete
// record does not hold them up.
func TestTLSRecordsShareACommit(t *testing.T) {
	s := newTestServer(t)
	var submits atomic.Int32
	s.setReplicator(countingLog{s.shared.Replicator.(*overridable).fake, &submits})
	addr, config := listenTLS(t, s)
	socket := &corkedConn{Conn: dialTLS(t, addr, config).conn.(*tls.Conn).NetConn()}
	c := &client{t: t, conn: tls.Client(socket, config)}
	c.roundTrip("PING\r\n", "+PONG\r\n")

	const commands = 200
	socket.held = new(bytes.Buffer)
	for range commands + 1 {
		c.send("SET k v\r\n")
	}
	records := socket.held.Bytes()
	last := len(records) - 1
	if _, err := socket.Conn.Write(records[:last]); err != nil {
		t.Fatal(err)
	}
	c.expect(strings.Repeat("+OK\r\n", commands))
	if got := submits.Load(); got > 3 {
		t.Errorf("%d commands took %d commits, want at most 3", commands, got)
	}
	if _, err := socket.Conn.Write(records[last:]); err != nil {
		t.Fatal(err)
	}
	c.expect("+OK\r\n")
}
