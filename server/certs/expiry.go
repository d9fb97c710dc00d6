package certs

import (
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"
)

// Expiry returns when the certificates in use stop being valid. cert covers the certificate and its
// intermediates. ca is for the trusted CA that issued them, or else for the longest-lived trusted
// CA, so a CA that is being phased out does not count. It is zero without a CA file.
func (s *Store) Expiry() (cert, ca time.Time) {
	l := s.get()
	chain := []*x509.Certificate{l.cert.Leaf}
	for _, der := range l.cert.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
		}
	}
	cas := slices.DeleteFunc(slices.Clone(l.cas), func(ca *x509.Certificate) bool {
		return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil })
	})
	if len(cas) == 0 {
		cas = l.cas
	}
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	if len(cas) > 0 {
		ca = slices.MaxFunc(cas, byExpiry).NotAfter
	}
	return slices.MinFunc(chain, byExpiry).NotAfter, ca
}

// parseCertificates returns the valid certificates in PEM text.
func parseCertificates(text []byte) (all []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
			all = append(all, c)
		}
	}
	return all
}
