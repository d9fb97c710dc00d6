package transport

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/cluster/secret"
)

func hashes(texts ...string) (all []secret.Hash) {
	for _, text := range texts {
		all = append(all, sha256.Sum256([]byte(text)))
	}
	return all
}

func admins(passwords ...string) func() []secret.Hash {
	return func() []secret.Hash { return hashes(passwords...) }
}

// guarded is a node whose Access a test can change.
type guarded struct {
	*Transport
	current atomic.Pointer[secret.Access]
}

func startGuarded(t *testing.T, b *book, self Identity, a secret.Access) *guarded {
	t.Helper()
	g := new(guarded)
	g.current.Store(&a)
	g.Transport = start(t, b, self, "", func(n *Transport) {
		n.cfg.Auth = Auth{Access: g.current.Load, TokenKind: kindIntro, Tokens: func(context.Context) []secret.Hash { return hashes("token") }}
		n.Raft()
	})
	return g
}

func (g *guarded) change(edit func(*secret.Access)) {
	a := *g.current.Load()
	edit(&a)
	g.current.Store(&a)
}

// The client claims to be a member, so only its proof decides which streams it gets.
func TestStreamsThatAProofOpens(t *testing.T) { simulate(t, testStreamsThatAProofOpens) }
func testStreamsThatAProofOpens(t *testing.T) {
	set := secret.Initial()
	closed, open := secret.Access{Set: set, Admins: admins("admin")}, secret.Access{Set: set, Open: true}
	unsure := secret.Access{Set: set, Open: true, Unsure: true}
	all := func(stream) bool { return true }
	none := func(stream) bool { return false }
	joining := func(s stream) bool { return s == streamIntro || s == streamGroup }
	for _, tt := range []struct {
		name           string
		server, client secret.Access
		want           func(stream) bool
	}{
		{"the secret", closed, secret.Access{Set: set}, all},
		{"nothing", closed, secret.Access{}, none},
		{"another secret", closed, secret.Access{Secrets: []secret.Secret{secret.New(1)}}, none},
		{"the password", closed, secret.Access{JoinPassword: "admin"}, joining},
		{"another password", closed, secret.Access{JoinPassword: "app"}, none},
		{"the password's hash", closed, secret.Access{Admins: admins("admin")}, none},
		{"a token", closed, secret.Access{Empty: true, Token: "token"}, func(s stream) bool { return s == streamIntro }},
		{"nothing, without a login", open, secret.Access{}, joining},
		{"nothing, before the users are known", unsure, secret.Access{}, none},
		{"nothing, before the cluster has a secret", secret.Access{Admins: admins("admin")}, secret.Access{}, all},
	} {
		b := newBook()
		server := startGuarded(t, b, Identity{"node1", "X"}, tt.server)
		tt.client.Open = true // it requires no proof itself
		client := startGuarded(t, b, Identity{"node2", "X"}, tt.client)
		for s := streamRaft; s <= streamTunnel; s++ {
			l, err := client.dial(callCtx(t), dialRequest{addr: server.Addr(), stream: s, receiver: "node1", options: secret.DialOptions{Outsider: true}})
			if err == nil {
				l.Close()
			}
			if got := err == nil; got != tt.want(s) {
				t.Errorf("%s, stream %d: accepted is %t (%v), want %t", tt.name, s, got, err, tt.want(s))
			}
			if refused, ok := errors.AsType[*HandshakeError](err); ok && !tt.want(streamIntro) && refused.Peer != (Peer{}) {
				t.Errorf("%s, stream %d: the refusal reveals %+v", tt.name, s, refused.Peer)
			}
		}
	}
}

// Whoever listens at a member's address gets nothing without a proof of its own.
func TestServerMustProveToo(t *testing.T) { simulate(t, testServerMustProveToo) }
func testServerMustProveToo(t *testing.T) {
	b := newBook()
	impostor := startGuarded(t, b, Identity{"node1", "X"}, secret.Access{Open: true, Admins: admins("admin")})
	member := startGuarded(t, b, Identity{"node2", "X"}, secret.Access{Set: secret.Initial(), Admins: admins("admin"), Passwords: []string{"admin"}})
	for s := streamRaft; s <= streamTunnel; s++ {
		if _, err := member.dial(callCtx(t), dialRequest{addr: impostor.Addr(), stream: s, receiver: "node1"}); err == nil {
			t.Errorf("a member has opened stream %d to a server without the secret", s)
		}
	}
	joiner := startGuarded(t, b, Identity{ID: "node3"}, secret.Access{Required: true, Empty: true, JoinPassword: "other"})
	_, _, err := joiner.CallAddr(callCtx(t), impostor.Addr(), kindIntro, nil)
	wantRefusal(t, err, RefusedUnproved)
}

func TestProofIsCheckedForEachCall(t *testing.T) { simulate(t, testProofIsCheckedForEachCall) }
func testProofIsCheckedForEachCall(t *testing.T) {
	for _, tt := range []struct {
		name           string
		server, client secret.Access
		change         func(*secret.Access)
	}{
		{"a login has become necessary", secret.Access{Open: true}, secret.Access{}, func(a *secret.Access) { a.Open = false }},
		{"the password was revoked", secret.Access{Admins: admins("old")}, secret.Access{JoinPassword: "old"}, func(a *secret.Access) { a.Admins = admins("new") }},
	} {
		b := newBook()
		tt.server.Set, tt.client.Empty = secret.Initial(), true
		server, client := startGuarded(t, b, Identity{"node1", "X"}, tt.server), startGuarded(t, b, Identity{ID: "node2"}, tt.client)
		l, _, err := client.dialIntro(callCtx(t), server.Addr())
		if err != nil {
			t.Fatal(err)
		}
		c, _ := newCaller(l)
		if _, err := c.call(callCtx(t), kindIntro, nil); err != nil {
			t.Errorf("%s: before: %v", tt.name, err)
		}
		server.change(tt.change)
		if _, err := c.call(callCtx(t), kindIntro, nil); err == nil {
			t.Errorf("%s: the open connection is still served", tt.name)
		}
	}
}

func TestTokenOpensOneKind(t *testing.T) { simulate(t, testTokenOpensOneKind) }
func testTokenOpensOneKind(t *testing.T) {
	b := newBook()
	server := startGuarded(t, b, Identity{"node1", "X"}, secret.Access{Set: secret.Initial()})
	client := startGuarded(t, b, Identity{ID: "node2"}, secret.Access{Empty: true, Token: "token"})
	for k := range 256 {
		if Kind(k) != kindIntro {
			server.Handle(Kind(k), true, func(context.Context, Peer, []byte) ([]byte, error) { return nil, nil })
		}
		if _, _, err := client.CallAddr(callCtx(t), server.Addr(), Kind(k), nil); (err == nil) != (Kind(k) == kindIntro) {
			t.Errorf("kind %d: %v", k, err)
		}
	}
}

// A rotation keeps the connections of nodes that have the new secret, and closes all others.
func TestRenew(t *testing.T) { simulate(t, testRenew) }
func testRenew(t *testing.T) {
	for name, old := range map[string]secret.Set{"rotation": secret.Initial(), "first secret": {}} {
		b, next := newBook(), secret.Update{Secrets: []secret.Secret{secret.New(2)}}
		var nodes []*guarded
		for _, id := range []string{"node1", "node2", "removed"} {
			nodes = append(nodes, startGuarded(t, b, Identity{id, "X"}, secret.Access{Set: old}))
		}
		member, removed := nodes[1], nodes[2]
		mustEcho(t, member.Transport, "node1")
		mustEcho(t, removed.Transport, "node1")
		before := member.calls.openCaller("node1")
		for _, next.Step = range []secret.Step{secret.Add, secret.Renew, secret.Retire} {
			for _, n := range nodes[:2] {
				n.change(func(a *secret.Access) { a.Set, _ = a.With(next) })
				n.CloseUnproved()
			}
			for _, n := range nodes {
				if next.Step == secret.Renew {
					n.Renew(callCtx(t))
				}
			}
		}
		if mustEcho(t, member.Transport, "node1"); member.calls.openCaller("node1") != before {
			t.Errorf("%s: the member's connection was closed", name)
		}
		if _, err := removed.Call(callCtx(t), "node1", kindEcho, nil); err == nil {
			t.Errorf("%s: a node without the new secret is still served", name)
		}
	}
}

// relay forwards connections to addr, as someone could who has taken over a member's address. It returns its own
// address, and a function that returns the bytes that have passed.
func relay(t *testing.T, addr string) (string, func() []byte) {
	ln, err := testListen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	seen := new(lockedBuffer)
	pipe := func(to, from net.Conn) {
		io.Copy(to, io.TeeReader(from, seen))
		to.Close()
	}
	go func() {
		for in, err := ln.Accept(); err == nil; in, err = ln.Accept() {
			if out, err := testDial(t.Context(), "tcp", addr); err == nil {
				go pipe(in, out)
				go pipe(out, in)
			}
		}
	}()
	return ln.Addr().String(), seen.bytes
}

type lockedBuffer struct {
	mu   sync.Mutex
	data []byte
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = append(b.data, p...)
	return len(p), nil
}

func (b *lockedBuffer) bytes() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return bytes.Clone(b.data)
}

// Encryption costs CPU time for as long as the connection lasts, so a brief doubt about the users must not start it.
func TestNoEncryptionWithoutALogin(t *testing.T) { simulate(t, testNoEncryptionWithoutALogin) }
func testNoEncryptionWithoutALogin(t *testing.T) {
	b, unsure := newBook(), secret.Access{Set: secret.Initial(), Open: true, Unsure: true}
	startGuarded(t, b, Identity{"node1", "X"}, unsure)
	client := startGuarded(t, b, Identity{"node2", "X"}, unsure)
	mustEcho(t, client.Transport, "node1")
	if got, want := isEncrypted(client.calls.openCaller("node1").link.Conn), client.cfg.TLS != nil; got != want {
		t.Errorf("encrypted is %t, want %t", got, want)
	}
}

func TestRelaySeesNothing(t *testing.T) { simulate(t, testRelaySeesNothing) }
func testRelaySeesNothing(t *testing.T) {
	set, request := secret.Initial(), []byte("a request")
	for name, tt := range map[string]struct {
		access secret.Access
		ctx    context.Context
	}{
		"with a login":   {secret.Access{Set: set}, callCtx(t)},
		"a private call": {secret.Access{Set: set, Open: true}, secret.Private(callCtx(t))},
	} {
		b := newBook()
		server, client := startGuarded(t, b, Identity{"node1", "X"}, tt.access), startGuarded(t, b, Identity{"node2", "X"}, tt.access)
		addr, seen := relay(t, server.Addr())
		b.set("node1", addr)
		if got, err := client.CallFresh(tt.ctx, "node1", kindEcho, request); err != nil || !bytes.Equal(got, request) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		if len(seen()) == 0 || bytes.Contains(seen(), request) || bytes.Contains(seen(), set.Newest().Key) {
			t.Errorf("%s: the relay has seen %q", name, seen())
		}
	}
}

// Someone who ends the encryption on both sides cannot pass a proof from one session to the other.
func TestProofIsBoundToItsSession(t *testing.T) { simulate(t, testProofIsBoundToItsSession) }
func testProofIsBoundToItsSession(t *testing.T) {
	b, access := newBook(), secret.Access{Set: secret.Initial()}
	server, client := startGuarded(t, b, Identity{"node1", "X"}, access), startGuarded(t, b, Identity{"node2", "X"}, access)
	ln, err := testListen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	b.set("node1", ln.Addr().String())
	go func() {
		in, _ := ln.Accept()
		out, _ := testDial(t.Context(), "tcp", server.Addr())
		in, _ = server.tls.server(in) // with the operator's TLS, the attacker has certificates
		out, _ = client.tls.client(out, dialRequest{addr: server.Addr()}, client.Identity)
		readHello(io.TeeReader(in, out))
		readHelloReply(io.TeeReader(out, in))
		in, _ = server.tls.encrypt(in, false)
		out, _ = client.tls.encrypt(out, true)
		secret.ReadClaims(io.TeeReader(in, out))
		readHelloReply(io.TeeReader(out, in))
		in.Close()
		out.Close()
	}()
	_, err = client.Call(callCtx(t), "node1", kindEcho, nil)
	wantRefusal(t, err, RefusedSecret)
}
