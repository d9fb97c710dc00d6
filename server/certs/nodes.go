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

// A certificate names its node by a URI: raftkv:node:ID.
const (
	nodeScheme = "raftkv"
	nodeName   = "node:"
)

// NodeOf returns the id of the node that a certificate names, or "". Such a certificate
// is valid for that node only, at any address.
func NodeOf(c *x509.Certificate) string {
	for _, u := range c.URIs {
		if id, ok := strings.CutPrefix(u.Opaque, nodeName); ok && u.Scheme == nodeScheme {
			return id
		}
	}
	return ""
}

func nodeURI(id string) *url.URL { return &url.URL{Scheme: nodeScheme, Opaque: nodeName + id} }

// CheckNode returns an error of one line if other nodes would refuse the certificate of
// this node, whose id is given. So the operator sees the reason here, and not only in the
// logs of the others. From then on, changed files must pass the same check.
func (s *Store) CheckNode(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.node = id
	return s.checkNode(s.current.Load(), id)
}

func (s *Store) checkNode(l *loaded, id string) error {
	if named := NodeOf(l.cert.Leaf); named != "" && named != id {
		return fmt.Errorf("%s is the certificate of node %q, but this node is %q", s.files.Cert, named, id)
	}
	if err := l.verifyOwn(l); err != nil {
		return fmt.Errorf("%s is not a certificate that other nodes accept: %w", s.files.Cert, err)
	}
	return nil
}

// verifyOwn checks the certificate of own against the CAs of l.
func (l *loaded) verifyOwn(own *loaded) error {
	chain, err := x509.ParseCertificates(slices.Concat(own.cert.Certificate...))
	if err != nil {
		return err
	}
	return l.verifyNode(chain, "")
}

// AcceptNode is the TLS configuration for connections from other nodes.
func (s *Store) AcceptNode() *tls.Config {
	c := s.get().acceptConfig()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if l := s.pending.Load(); l != nil && slices.Contains(hello.SupportedProtos, pendingProto) {
			return l.acceptConfig(), nil
		}
		return nil, nil // keeps c
	}
	return c
}

func (l *loaded) acceptConfig() *tls.Config {
	c := l.nodeConfig("")
	c.ClientAuth = tls.RequireAnyClientCert // verifyNode checks it
	return c
}

// DialNode is the TLS configuration for a connection to the node at that host.
func (s *Store) DialNode(host string) *tls.Config { return s.get().dialConfig(host) }

func (l *loaded) dialConfig(host string) *tls.Config {
	c := l.nodeConfig(host)
	c.ServerName = host
	c.InsecureSkipVerify = true // verifyNode checks the certificate instead
	return c
}

func (l *loaded) nodeConfig(host string) *tls.Config {
	c := l.config()
	// Sessions are not resumed, so every connection shows a certificate. Also, no session
	// ticket is sent after the handshake, where it would look like an answer.
	c.SessionTicketsDisabled = true
	c.VerifyConnection = func(cs tls.ConnectionState) error { return l.verifyNode(cs.PeerCertificates, host) }
	return c
}

// verifyNode returns nil if a chain belongs to a node of the CA. The first certificate is
// the node's own. A node is both client and server, so its certificate must be valid for
// both: a client's certificate must not give access to the log. If the certificate names a
// node, the caller compares it with the id in the handshake. Otherwise it must have host.
func (l *loaded) verifyNode(chain []*x509.Certificate, host string) error {
	if len(chain) == 0 {
		return errors.New("no certificate")
	}
	if l.roots == nil {
		return errors.New("there is no CA to check it against")
	}
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		_, err := chain[0].Verify(x509.VerifyOptions{Roots: l.roots, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{usage}})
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
