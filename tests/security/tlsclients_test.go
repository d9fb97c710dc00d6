//go:build integration

package security

import (
	"crypto/tls"
	"net/http"
	"testing"
)

// clientsWithoutCertificate checks that clients without a certificate from the CA are always
// refused.
func (w *observer) clientsWithoutCertificate(t *testing.T, a, foreign authority) {
	for _, try := range []struct {
		name   string
		config *tls.Config
	}{
		{"no certificate", a.client(t)},
		{"a certificate of another CA", mixedCAConfig(t, a, foreign)},
		{"an expired certificate", a.client(t, "late")},
		{"TLS 1.1, a good certificate", oldTLSConfig(t, a)},
	} {
		w.attack(t, withTLS, try.name, func(t *testing.T) (string, string) {
			if err := clientOf(t, w.leader.RESP, try.config).Ping(ctx).Err(); err == nil {
				t.Error("PONG")
			}
			web := &http.Client{Transport: &http.Transport{TLSClientConfig: try.config}}
			if res, err := web.Get(w.leader.URL("/healthz")); err == nil {
				res.Body.Close()
				t.Errorf("HTTP %s", res.Status)
			}
			web.CloseIdleConnections()
			w.leader.AwaitLog(t, "client TLS handshake failed", "port=resp")
			w.leader.AwaitLog(t, "client TLS handshake failed", "port=http")
			return "PING, and GET /healthz over HTTPS", "no handshake; logs: client TLS handshake failed"
		})
	}
}

// oldTLSConfig returns a configuration with a valid certificate and an obsolete TLS version.
func oldTLSConfig(t *testing.T, a authority) *tls.Config {
	c := a.client(t, "client-app")
	c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	return c
}

// mixedCAConfig returns a configuration that trusts one CA and presents a certificate from another.
func mixedCAConfig(t *testing.T, a, foreign authority) *tls.Config {
	c := a.client(t)
	c.GetClientCertificate = foreign.client(t, "client-app").GetClientCertificate
	return c
}
