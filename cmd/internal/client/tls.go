package client

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
)

// tlsConfig returns a TLS configuration that accepts a certificate for the host of a or any of its
// Aliases.
func (a Address) tlsConfig() *tls.Config {
	if a.Aliases == (Aliases{}) || a.TLS.InsecureSkipVerify {
		return a.TLS
	}
	host, _, _ := net.SplitHostPort(a.Host)
	names := []string{a.Aliases.Announced, a.Aliases.Seed, host}
	config := a.TLS.Clone()
	for _, name := range names { // the first host name becomes the SNI
		if config.ServerName == "" && net.ParseIP(name) == nil {
			config.ServerName = name
		}
	}
	config.InsecureSkipVerify = true // crypto/tls checks only one name, so verify in VerifyConnection instead
	config.VerifyConnection = func(state tls.ConnectionState) error {
		return verify(state.PeerCertificates, config.RootCAs, names, a.Aliases.CertFile)
	}
	return config
}

// verify checks that chain leads to one of roots and that its leaf is in certFile or valid for one of names.
func verify(chain []*x509.Certificate, roots *x509.CertPool, names []string, certFile string) (err error) {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, certificate := range chain[1:] { // crypto/tls rejects an empty chain
		options.Intermediates.AddCert(certificate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	if containsCertificate(certFile, chain[0]) {
		return nil
	}
	for _, name := range names {
		if err = chain[0].VerifyHostname(name); err == nil {
			return nil
		}
	}
	return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
}

// containsCertificate reports whether the PEM file at path is readable and contains c.
func containsCertificate(path string, c *x509.Certificate) bool {
	text, _ := os.ReadFile(path)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if bytes.Equal(block.Bytes, c.Raw) {
			return true
		}
	}
	return false
}
