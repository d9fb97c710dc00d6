package certs

import (
	"crypto/tls"
	"testing"
)

func TestPolicy(t *testing.T) {
	const aes256, cbc = tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA
	dir := newCertDir(t)
	for _, tt := range []struct {
		protocols, ciphers string
		version, suite     uint16 // all that the client offers
		want               bool
	}{
		{"", "", tls.VersionTLS12, cbc, true},
		{"TLSv1.3", "", tls.VersionTLS12, aes256, false},
		{"TLSv1.3", "RC4", tls.VersionTLS13, aes256, true},
		{"tlsv1.1 TLSv1.2", "", tls.VersionTLS13, aes256, false},
		{"TLSv1.1 TLSv1.2", "", tls.VersionTLS11, cbc, false},
		{"", "DEFAULT:!MEDIUM", tls.VersionTLS12, cbc, true},
		{"", "HIGH:!SHA1:AES128", tls.VersionTLS12, cbc, false},
		{"", "HIGH:-SHA1:AES128@STRENGTH", tls.VersionTLS12, cbc, true},
		{"", "EECDH+AESGCM:EDH+AESGCM", tls.VersionTLS12, cbc, false},
		{"", "EECDH+AESGCM:EDH+AESGCM", tls.VersionTLS12, aes256, true},
		{"", "ECDHE-ECDSA-AES128-GCM-SHA256", tls.VersionTLS12, aes256, false},
	} {
		var p Policy
		if err := p.SetProtocols(tt.protocols); err != nil {
			t.Fatal(err)
		}
		if err := p.SetCiphers(tt.ciphers); err != nil {
			t.Fatal(err)
		}
		s := open(t, filesOf(dir, "node1"), AuthNo, new(logBuffer))
		s.Restrict(p)
		client := trusting(t, dir)
		client.MinVersion, client.MaxVersion, client.CipherSuites = tt.version, tt.version, []uint16{tt.suite}
		for _, server := range []*tls.Config{s.Clients(), s.ServerOnly()} {
			if _, err, _ := connect(t, server, client); (err == nil) != tt.want {
				t.Errorf("%+v: handshake error %v", tt, err)
			}
		}
	}
}

func TestUnusablePolicy(t *testing.T) {
	for _, list := range []string{"TLSv1 TLSv1.1", "TLSv1.2 SSLv3"} {
		if new(Policy).SetProtocols(list) == nil {
			t.Errorf("protocols %q are accepted", list)
		}
	}
	for _, list := range []string{"RC4", "ALL:!ECDHE", ":", "!"} {
		if new(Policy).SetCiphers(list) == nil {
			t.Errorf("ciphers %q are accepted", list)
		}
	}
}
