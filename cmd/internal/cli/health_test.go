package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestHealthFlagsSelectTheEndpoint(t *testing.T) {
	for _, tt := range []struct{ flag, uri, status string }{
		{"", "/healthz", "ok"},
		{"--ready", "/readyz", "ready"},
		{"--voter", "/readyz?voter", "ready"},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.RequestURI != tt.uri {
				t.Errorf("health %s: got a request for %s, want %s", tt.flag, r.RequestURI, tt.uri)
			}
			fmt.Fprintf(w, `{"status":%q}`, tt.status)
		}))
		wantOutput(t, fmt.Sprintf("health %s --wait %v --http-addr %s", tt.flag, waitTimeout, node.Listener.Addr()), exitOK, tt.status)
		node.Close()
	}
}
