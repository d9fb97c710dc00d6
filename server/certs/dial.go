package certs

import (
	"crypto/tls"
	"log/slog"
)

// Dialing returns the TLS configuration of a client. Without a CA it trusts those of the machine,
// and without a certificate it shows none.
func Dialing(files Files, log *slog.Logger) (c *tls.Config, err error) {
	s := &Store{files: files, log: log}
	c = &tls.Config{MinVersion: tls.VersionTLS12}
	if files.Cert != "" {
		l, err := s.load()
		if err != nil {
			return nil, err
		}
		c.Certificates, c.RootCAs = []tls.Certificate{*l.cert}, l.roots
	} else if files.CA != "" {
		c.RootCAs, err = s.readRoots(files.CA)
	}
	return c, err
}
