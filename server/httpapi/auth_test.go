package httpapi

import (
	"encoding/base64"
	"net"
	"testing"
)

// Clients denied by protected mode can use only the probes.
func TestProtectedMode(t *testing.T) {
	var asked string
	n := &node{denied: func(client string) bool { asked = client; return true }}
	url := start(t, n)
	for _, path := range []string{"/key/k", "/status", "/metrics", "/join", "/leave", "/nonsense"} {
		expect(t, "GET", url+path, "", 403, `{"error":"this node is in protected mode: no password is set, …`)
	}
	expect(t, "PUT", url+"/key/k", `{"value":"v"}`, 403, `…`)
	if host, _, err := net.SplitHostPort(asked); err != nil || host != "127.0.0.1" || len(n.keys) != 0 {
		t.Errorf("asked about %q, keys %v", asked, n.keys)
	}
	expect(t, "GET", url+"/healthz", "", 200, `{"status":"ok"}`)
	n.denied = nil
	expect(t, "PUT", url+"/key/k", `{"value":"v"}`, 200, `{"key":"k"}`)
}

func TestPassword(t *testing.T) {
	n := &node{password: "s3cret"}
	url := start(t, n)
	basic := func(user, pass string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+pass))
	}
	for _, path := range []string{"/key/k", "/status", "/metrics", "/join", "/nonsense"} {
		res := expect(t, "GET", url+path, "", 401, `{"error":"user and password are required…`)
		if res.Header.Get("WWW-Authenticate") == "" {
			t.Errorf("%s: no WWW-Authenticate", path)
		}
	}
	for _, bad := range []string{basic("", "wrong"), basic("", ""), basic("root", "s3cret"), "Authorization: Bearer x", "Authorization: s3cret", "Authorization: Basic !"} {
		expect(t, "GET", url+"/metrics", "", 401, `…`, bad)
	}
	for _, good := range []string{basic("", "s3cret"), basic("default", "s3cret"), "Authorization: Bearer s3cret", "Authorization: bearer s3cret"} {
		expect(t, "GET", url+"/metrics", "", 200, "metrics here", good)
	}
	n.password = "" // CONFIG SET takes effect at once
	expect(t, "GET", url+"/metrics", "", 200, "metrics here")
}

// Every route checks the permission for its equivalent Redis command.
func TestUsers(t *testing.T) {
	n := &node{password: "s3cret", users: map[string]user{
		"reader": {"pa:ss", []string{"GET"}}, "boss": {"b", []string{"RAFT.JOIN", "RAFT.LEAVE", "RAFT.STATUS", "INFO"}},
	}}
	url := start(t, n)
	n.keys["k"] = "v"
	basic := func(user, pass string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+pass))
	}
	const join = `{"node_id":"n2","raft_address":"h:1"}`
	for _, tt := range []struct {
		method, path, body string
		reader, boss       int
	}{
		{"GET", "/key/k", "", 200, 403},
		{"PUT", "/key/k", `{"value":"v"}`, 403, 403},
		{"DELETE", "/key/k", "", 403, 403},
		{"GET", "/status", "", 403, 200},
		{"GET", "/metrics", "", 403, 200},
		{"POST", "/join", join, 403, 200},
		{"POST", "/leave", `{"node_id":"n2"}`, 403, 200},
		{"GET", "/healthz", "", 200, 200},
	} {
		expect(t, tt.method, url+tt.path, tt.body, tt.reader, `…`, basic("reader", "pa:ss"))
		expect(t, tt.method, url+tt.path, tt.body, tt.reader, `…`, "Authorization: Bearer reader:pa:ss")
		expect(t, tt.method, url+tt.path, tt.body, tt.boss, `…`, "Authorization: Bearer boss:b")
	}
	expect(t, "PUT", url+"/key/k", `{"value":"v"}`, 403, `{"error":"NOPERM no SET"}`, basic("reader", "pa:ss"))
	for _, bad := range []string{basic("reader", "b"), basic("nobody", "b"), "Authorization: Bearer reader", "Authorization: Bearer reader:", "Authorization: Bearer b"} {
		expect(t, "GET", url+"/key/k", "", 401, `{"error":"user and password are required…`, bad)
	}
}

// Cross-origin requests cannot change anything.
func TestCrossOriginRequests(t *testing.T) {
	n := &node{}
	url := start(t, n)
	expect(t, "POST", url+"/leave", "", 403, `…`, "Sec-Fetch-Site: cross-site")
	expect(t, "POST", url+"/leave", "", 403, `{"error":"web pages from another origin…`, "Origin: http://evil.example")
	if len(n.left) != 0 {
		t.Error("a foreign page removed the node")
	}
}
