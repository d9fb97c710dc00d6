package security

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// The metrics port needs no client certificate, still needs the password, and serves nothing else.
func TestMetricsPort(t *testing.T) {
	t.Parallel()
	a, addr := certs(t), ports.Free(t)
	n := a.node(t, "node1", "--metrics-addr", addr, "--requirepass", "secret")
	n.Password = "secret"
	n.Start().WaitReady(proc.Timeout)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: a.client(t)}}
	defer client.CloseIdleConnections()
	for _, tt := range []struct {
		method, path, password string
		status                 int
		body                   string
	}{
		{"GET", "/healthz", "", 200, "ok"},
		{"GET", "/readyz", "", 200, "ready"},
		{"GET", "/metrics", "", 401, "password"},
		{"GET", "/metrics", "secret", 200, `raftkv_tls_certificate_expiry_timestamp_seconds{port="client"} `},
		{"GET", "/metrics", "secret", 200, `raftkv_tls_ca_expiry_timestamp_seconds{port="client"} `},
		{"GET", "/key/k", "secret", 404, "serves only"},
		{"GET", "/metrics/../backup", "secret", 404, "serves only"},
		{"GET", "/status", "secret", 404, "serves only"},
		{"POST", "/leave", "secret", 404, "serves only"},
	} {
		req, err := http.NewRequest(tt.method, "https://"+addr+tt.path, nil)
		proc.Must(t, err)
		if tt.password != "" {
			req.SetBasicAuth("default", tt.password)
		}
		res, err := client.Do(req)
		proc.Must(t, err)
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		if err != nil || res.StatusCode != tt.status || !strings.Contains(string(body), tt.body) {
			t.Errorf("%s %s: got %d %.200q (%v), want %d with %q", tt.method, tt.path, res.StatusCode, body, err, tt.status, tt.body)
		}
	}
	if res, err := client.Get(n.URL("/healthz")); err == nil {
		res.Body.Close()
		t.Error("the main HTTP port accepted a client without a certificate")
	}
	n.Term() // with the scraper's connection open
}
