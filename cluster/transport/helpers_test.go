package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/tests/support/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// hangTimeout is how long a test waits before reporting a hang.
const hangTimeout = 30 * time.Second

// simulated is the current network while simulate is running, and nil otherwise. This package's
// tests are not parallel.
var simulated *memnet.Network

// simulate runs f with a simulated clock and network, so that a timeout fires only when every
// goroutine is blocked, however busy the machine is.
func simulate(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	testTLS(t) // creates the certificates on the real clock
	now := time.Now()
	simulated = new(memnet.Network)
	defer func() { simulated = nil }()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now)) // the certificates are not valid earlier
		f(t)
	})
}

// onBothNetworks runs f over TCP and in simulate.
func onBothNetworks(t *testing.T, f func(t *testing.T)) {
	t.Run("tcp", f)
	t.Run("simulated", func(t *testing.T) { simulate(t, f) })
}

func testListen(network, addr string) (net.Listener, error) {
	if simulated != nil {
		return simulated.Listen(network, addr)
	}
	return net.Listen(network, addr)
}

func testDial(ctx context.Context, network, addr string) (net.Conn, error) {
	if simulated != nil {
		return simulated.Dial(ctx, network, addr)
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// book is the address book shared by a test's nodes.
type book struct {
	mu    sync.Mutex
	addrs map[string]string
}

func newBook() *book { return &book{addrs: map[string]string{}} }

func (b *book) set(id, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addrs[id] = addr
}

func (b *book) resolve(id string) (string, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a, ok := b.addrs[id]
	return a, ok
}

const (
	kindEcho  Kind = 1 // echoes the request
	kindWait  Kind = 2 // responds when its context is done
	kindIntro Kind = 3 // open to non-members; responds with the caller's ID and cluster
	kindError Kind = 4 // always fails
)

// start starts a node with the test handlers on addr, or on an ephemeral port, and adds it to b.
// Each tweak runs before the node accepts connections.
func start(t testing.TB, b *book, self Identity, addr string, tweak ...func(*Transport)) *Transport {
	t.Helper()
	if addr == "" {
		addr = "127.0.0.1:0"
	}
	cfg := Config{Addr: addr, Self: self, Resolve: b.resolve, TLS: testTLS(t)}
	if simulated != nil {
		cfg.Listen, cfg.Dial, cfg.Ticker = simulated.Listen, simulated.Dial, ticker.NewTicker()
	}
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if simulated == nil { // a busy machine must not trigger these timeouts
		l := &n.limits
		l.dial, l.handshake, l.rpc, l.stallTimeout, l.userTimeout = 2*hangTimeout, 2*hangTimeout, 2*hangTimeout, 2*hangTimeout, 2*hangTimeout
	}
	t.Cleanup(func() { n.Close() })
	b.set(self.ID, n.Addr())
	n.Handle(kindEcho, false, func(_ context.Context, _ Peer, req []byte) ([]byte, error) { return req, nil })
	n.Handle(kindWait, false, func(ctx context.Context, _ Peer, _ []byte) ([]byte, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})
	n.Handle(kindIntro, true, func(_ context.Context, from Peer, req []byte) ([]byte, error) {
		return []byte(from.ID + " " + from.Cluster + " " + from.Addr + " " + string(req)), nil
	})
	n.Handle(kindError, false, func(context.Context, Peer, []byte) ([]byte, error) {
		return nil, errors.New("no such thing")
	})
	for _, f := range tweak {
		f(n)
	}
	n.Start()
	return n
}

// callCtx returns a context for one call in a test.
func callCtx(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	t.Cleanup(cancel)
	return ctx
}

// wait blocks until cond returns true.
func wait(t testing.TB, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(hangTimeout); !cond(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out after %v waiting until %s", hangTimeout, what)
		}
	}
}

func mustEcho(t testing.TB, from *Transport, id string) {
	t.Helper()
	got, err := from.Call(callCtx(t), id, kindEcho, []byte("hi"))
	if err != nil || string(got) != "hi" {
		t.Fatalf("Call(%s) = %q, %v, want hi", id, got, err)
	}
}

// wantRefusal checks that err is a HandshakeError with the given reason and matches ErrNotSent.
func wantRefusal(t testing.TB, err error, want Refusal) *HandshakeError {
	t.Helper()
	var h *HandshakeError
	if !errors.As(err, &h) {
		t.Fatalf("error %v, want a HandshakeError", err)
	}
	if h.Reason != want {
		t.Fatalf("refused for %d (%v), want %d", h.Reason, err, want)
	}
	if !errors.Is(err, ErrNotSent) {
		t.Errorf("%v is not ErrNotSent", err)
	}
	return h
}

// raw opens a plain connection to a node.
func raw(t testing.TB, n *Transport) net.Conn {
	t.Helper()
	c, err := testDial(t.Context(), "tcp", n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(hangTimeout))
	if s := testTLS(t); s != nil {
		return secureConn{tls.Client(c, s.Dial("127.0.0.1"))}
	}
	return c
}

// dialRaw opens a connection and sends h as its handshake.
func dialRaw(t testing.TB, n *Transport, h hello) (net.Conn, helloReply) {
	t.Helper()
	c := raw(t, n)
	msg, err := h.append(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write(msg); err != nil {
		t.Fatal(err)
	}
	a, err := readHelloReply(c)
	if err != nil {
		t.Fatalf("no answer to %+v: %v", h, err)
	}
	return c, a
}

// wantClosed waits for the peer to close c.
func wantClosed(t testing.TB, c net.Conn) {
	t.Helper()
	var b [1]byte
	n, err := c.Read(b[:])
	var slow net.Error
	if n != 0 || err == nil || errors.As(err, &slow) && slow.Timeout() {
		t.Fatalf("read %d bytes, %v; want the connection closed", n, err)
	}
}

// countLinks counts n's links that match.
func countLinks(n *Transport, match func(*link) bool) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	count := 0
	for l := range n.links.open {
		if match(l) {
			count++
		}
	}
	return count
}
