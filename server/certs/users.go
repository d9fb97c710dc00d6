package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"net"
	"slices"
)

// ClientCertificate waits for the handshake, and returns the client's verified certificate or nil.
func (c *Conn) ClientCertificate() *x509.Certificate {
	if c.handshake() != nil {
		return nil
	}
	if chains := c.ConnectionState().VerifiedChains; len(chains) > 0 {
		return chains[0][0]
	}
	return nil
}

// IsNode reports whether c is a node's certificate: it has a node ID, or a server at one of the given Raft addresses could
// present it.
func IsNode(c *x509.Certificate, raftAddrs []string) bool {
	if NodeOf(c) != "" {
		return true
	}
	if len(c.ExtKeyUsage) > 0 && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny) {
		return false
	}
	return slices.ContainsFunc(raftAddrs, func(addr string) bool {
		host, _, err := net.SplitHostPort(addr)
		return err == nil && c.VerifyHostname(host) == nil
	})
}

var oidCommonName = asn1.ObjectIdentifier{2, 5, 4, 3}

// UserNames returns the values of a certificate's field, which is "CN" or "URI". As in Redis, only the first common name
// counts, whereas Subject.CommonName holds the last.
func UserNames(c *x509.Certificate, field string) (names []string) {
	if field == "URI" {
		for _, u := range c.URIs {
			names = append(names, u.String())
		}
		return names
	}
	for _, attribute := range c.Subject.Names {
		if name, _ := attribute.Value.(string); attribute.Type.Equal(oidCommonName) && name != "" {
			return []string{name}
		}
	}
	return nil
}
