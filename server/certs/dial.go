package certs

import (
	"crypto/tls"
	"log/slog"
)

// ClientConfig returns the TLS configuration for dialing a server. Without CAs it trusts the
// system roots. The client certificate is optional.
func ClientConfig(files Files, log *slog.Logger) (c *tls.Config, err error) {
	s := &Store{files: files, log: log}
	c = &tls.Config{MinVersion: tls.VersionTLS12}
	if files.Cert != "" {
		l, err := s.load()
		if err != nil {
			return nil, err
		}
		c.Certificates, c.RootCAs = []tls.Certificate{*l.cert}, l.roots
	} else {
		c.RootCAs, _, err = s.loadRoots()
	}
	return c, err
}
