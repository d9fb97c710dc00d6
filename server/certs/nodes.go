package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// A certificate identifies its node by the URI raftkv:node:ID.
const (
	nodeScheme = "raftkv"
	nodePrefix = "node:"
)

// NodeOf returns the node ID in c, or "". A certificate with a node ID is valid only for that node,
// at any address.
func NodeOf(c *x509.Certificate) string {
	for _, u := range c.URIs {
		if id, ok := strings.CutPrefix(u.Opaque, nodePrefix); ok && u.Scheme == nodeScheme {
			return id
		}
	}
	return ""
}

func nodeURI(id string) *url.URL { return &url.URL{Scheme: nodeScheme, Opaque: nodePrefix + id} }

// CheckNode returns a single-line error if peers would reject this node's certificate, so that the
// operator sees the cause locally. From then on, reloaded files must pass the same check.
func (s *Store) CheckNode(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodeID = id
	return s.checkNode(s.current.Load(), id)
}

func (s *Store) checkNode(l *bundle, id string) error {
	if named := NodeOf(l.cert.Leaf); named != "" && named != id {
		return fmt.Errorf("%s is the certificate of node %q, but this node is %q", s.files.Cert, named, id)
	}
	if err := l.verifyBundle(l); err != nil {
		return fmt.Errorf("other nodes would reject the certificate in %s: %w", s.files.Cert, err)
	}
	return nil
}

// verifyBundle verifies the certificate in other against the CAs in l.
func (l *bundle) verifyBundle(other *bundle) error {
	chain, err := x509.ParseCertificates(slices.Concat(other.cert.Certificate...))
	if err != nil {
		return err
	}
	return l.verifyNode(chain, "")
}

// AcceptNode returns the TLS configuration for connections from peers.
func (s *Store) AcceptNode() *tls.Config {
	c := s.get().acceptConfig()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if l := s.pending.Load(); l != nil && slices.Contains(hello.SupportedProtos, pendingProto) {
			return l.acceptConfig(), nil
		}
		return nil, nil // keep the default configuration, c
	}
	return c
}

func (l *bundle) acceptConfig() *tls.Config {
	c := l.nodeConfig("")
	c.ClientAuth = tls.RequireAnyClientCert // verified by verifyNode
	return c
}

// DialNode returns the TLS configuration for dialing the peer at host.
func (s *Store) DialNode(host string) *tls.Config { return s.get().dialConfig(host) }

func (l *bundle) dialConfig(host string) *tls.Config {
	c := l.nodeConfig(host)
	c.ServerName = host
	c.InsecureSkipVerify = true // verified by verifyNode
	return c
}

func (l *bundle) nodeConfig(host string) *tls.Config {
	c := l.config()
	// Without resumption every connection presents a certificate, and no session ticket arrives
	// after the handshake to be mistaken for a response.
	c.SessionTicketsDisabled = true
	c.VerifyConnection = func(cs tls.ConnectionState) error { return l.verifyNode(cs.PeerCertificates, host) }
	return c
}

// verifyNode verifies a peer's certificate chain, leaf first. The leaf must allow both server and
// client authentication, so that a client certificate cannot access the log. If the leaf has a node
// ID, the caller must compare it with the ID in the transport handshake; otherwise the leaf must be
// valid for host.
func (l *bundle) verifyNode(chain []*x509.Certificate, host string) error {
	if len(chain) == 0 {
		return errors.New("no certificate")
	}
	if l.roots == nil {
		return errors.New("no CA is configured to verify the certificate")
	}
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		_, err := chain[0].Verify(x509.VerifyOptions{Roots: l.roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{usage}})
		var invalid x509.CertificateInvalidError
		if errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage {
			return errors.New("a node's certificate must be valid for both servers and clients (extended key usage)")
		}
		if err != nil {
			return err
		}
	}
	if host != "" && NodeOf(chain[0]) == "" {
		return chain[0].VerifyHostname(host)
	}
	return nil
}
