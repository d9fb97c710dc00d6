package certs

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestExpiry(t *testing.T) {
	dir, end := newCertDir(t), time.Now().Add(time.Hour).Truncate(time.Second)
	files := signed(t, dir, "short", func(c *x509.Certificate) { c.NotAfter = end })
	s := open(t, files, AuthYes, new(logBuffer))
	issuer := s.get().cas[0]
	other := open(t, filesOf(newCertDir(t), "node1"), AuthYes, new(logBuffer)).get().cas[0]
	other.NotAfter = issuer.NotAfter.Add(time.Hour)
	for _, tt := range []struct {
		name string
		cas  []*x509.Certificate
		want time.Time
	}{
		{"during a rotation", []*x509.Certificate{other, issuer}, issuer.NotAfter},
		{"issued by another CA", []*x509.Certificate{other}, other.NotAfter},
		{"no CA", nil, time.Time{}},
	} {
		s.get().cas = tt.cas
		if cert, ca := s.Expiry(); !cert.Equal(end) || !ca.Equal(tt.want) {
			t.Errorf("%s: got %v and %v, want %v and %v", tt.name, cert, ca, end, tt.want)
		}
	}
}
