//go:build integration

package security

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// httpDo sends a request with a verbatim path and returns the status and body. An empty user means
// no authentication. It does not follow redirects.
func httpDo(t *testing.T, n *proc.Node, method, path, body, user, password string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(ctx, method, n.URL("/"), strings.NewReader(body))
	proc.Must(t, err)
	r.URL = &url.URL{Scheme: r.URL.Scheme, Host: r.URL.Host, Opaque: path}
	if user != "" {
		r.SetBasicAuth(user, password)
	}
	c := &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     &http.Transport{TLSClientConfig: n.TLS, DisableKeepAlives: true},
	}
	res, err := c.Do(r)
	proc.Must(t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	proc.Must(t, err)
	return res.StatusCode, string(text)
}

// restrictedHTTP checks that the ACL of user app also applies over HTTP.
func (w *observer) restrictedHTTP(t *testing.T) {
	follower := w.c.Follower()
	requests := []struct{ method, path, body string }{
		{"GET", "/key/key1", ""}, {"HEAD", "/key/key1", ""}, {"PUT", "/key/key1", `{"value":"v"}`}, {"PUT", "/key/key1", "v"}, {"DELETE", "/key/key1", ""},
		{"GET", "/key/%6bey1", ""}, {"DELETE", "/key/%6B%65%79%31", ""}, {"GET", "/key//app:1", ""}, {"GET", "/key/./app:1", ""}, {"GET", "/key/APP:1", ""},
		{"GET", "/key/wo:1", ""}, {"PUT", "/key/ro:1", "v"}, {"DELETE", "/key/ro:1", ""},
		{"POST", "/join", `{"node_id":"nodeX","raft_address":"127.0.0.1:1"}`}, {"POST", "/leave", fmt.Sprintf(`{"node_id":%q}`, follower.ID)}, {"POST", "/leave", ""},
		{"GET", "/status", ""}, {"GET", "/metrics", ""},
	}
	w.attack(t, byHTTP, "keys and paths that it may not", func(t *testing.T) (string, string) {
		for _, n := range entryNodes(w) {
			for _, r := range requests {
				if code, body := httpDo(t, n, r.method, r.path, r.body, "app", "pw"); code != http.StatusForbidden || strings.Contains(body, "value1") {
					t.Errorf("%s %s at %s: %d %s", r.method, r.path, n.ID, code, body)
				}
			}
		}
		// A key that looks like path traversal is an ordinary key.
		if code, body := httpDo(t, w.leader, "PUT", "/key/app:1/../../key1", "v", "app", "pw"); code != http.StatusOK {
			t.Errorf("%d %s", code, body)
		}
		if got := w.leader.MustDo("GETDEL", "app:1/../../key1"); got != "v" {
			t.Errorf("the key with dots in it is %v", got)
		}
		return fmt.Sprintf("GET, HEAD, PUT, DELETE, percent-encoded, /join, /leave, /status, /metrics; leader and follower: %d requests", 2*len(requests)), "403 each time; /key/app:1/../../key1 is a key of that name"
	})
}
