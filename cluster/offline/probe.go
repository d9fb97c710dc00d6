package offline

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/transport"
)

// probeTimeout is how long a member has to answer a probe. Tests raise it.
var probeTimeout = 3 * time.Second

// probeResult describes the listener at an address.
type probeResult struct {
	transport.Peer // ID is empty if the listener did not identify itself
	// err is why identification failed. isNode is set if the listener speaks the peer protocol and
	// so may belong to this cluster.
	err    error
	isNode bool
}

// prober identifies the nodes at given addresses. Its handshake names no cluster, so peers do not
// record its address.
type prober struct {
	// transports holds a TLS transport, if certificates are configured, and a plaintext transport
	// for nodes started without them.
	transports []*transport.Transport
	access     *secret.Access // proves the node's secrets, and requires no proof
}

// probeAll probes addrs concurrently. It proves the secrets of self, and gives its node ID, which the certificates
// were issued for. The result omits addresses where nothing listens, or a node without data.
func probeAll(ctx context.Context, self datadir.Identity, tlsConfig *transport.TLS, addrs []string) (found map[string]probeResult, err error) {
	q := prober{access: &secret.Access{Secrets: self.Secrets().Secrets, Open: true}}
	defer func() {
		for _, t := range q.transports {
			err = errors.Join(err, t.Close())
		}
	}()
	if tlsConfig != nil {
		err = q.addTransport(self.NodeID, tlsConfig)
	}
	if err = errors.Join(err, q.addTransport(self.NodeID, nil)); err != nil {
		return nil, fmt.Errorf("cannot probe the other members: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	found = map[string]probeResult{}
	for _, addr := range addrs {
		wg.Go(func() {
			if result, ok := q.probe(ctx, addr); ok {
				mu.Lock()
				found[addr] = result
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return found, nil
}

func (q *prober) addTransport(id string, tlsConfig *transport.TLS) error {
	t, err := transport.New(transport.Config{
		Addr: "127.0.0.1:0", Self: transport.Identity{ID: id}, TLS: tlsConfig,
		Auth:    transport.Auth{Access: func() *secret.Access { return q.access }},
		Resolve: func(string) (string, bool) { return "", false },
	})
	if err == nil {
		q.transports = append(q.transports, t)
	}
	return err
}

// probe tries each transport until the listener identifies itself. ok is false if nothing listens, or a node that
// reveals only that it has no data.
func (q *prober) probe(ctx context.Context, addr string) (result probeResult, ok bool) {
	for _, t := range q.transports {
		peer, err := t.Identify(ctx, addr)
		if peer.ID != "" {
			return probeResult{Peer: peer}, true
		}
		if result.err == nil && noListener(err) {
			return result, false
		}
		if result.err == nil {
			result.err = err
		}
		if refused, ok := errors.AsType[*transport.HandshakeError](err); ok {
			switch refused.Reason {
			case transport.RefusedForeign, transport.RefusedPeerCert, transport.RefusedOwnCert: // any TLS server can cause these
			case transport.RefusedLoginEmpty:
				return result, false
			default:
				result.isNode = true
			}
		}
	}
	return result, true
}

// noListener reports whether err is a dial failure caused by the remote side. A local failure says
// nothing about the peer, and an immediate reset means that something is listening.
func noListener(err error) bool {
	var failed *net.OpError
	if !errors.As(err, &failed) || failed.Op != "dial" {
		return false
	}
	if name, ok := errors.AsType[*net.DNSError](err); ok {
		return name.IsNotFound
	}
	for _, localErr := range []error{syscall.ECONNRESET, syscall.ENETUNREACH, syscall.ENETDOWN, syscall.EACCES, syscall.EPERM, syscall.EMFILE, syscall.ENFILE} {
		if errors.Is(err, localErr) {
			return false
		}
	}
	return true
}
