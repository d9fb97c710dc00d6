package httpapi

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestKeyLifecycle(t *testing.T) {
	url := start(t, &node{})
	expect(t, "PUT", url+"/key/mykey", `{"value": "myvalue"}`, 200, `{"key":"mykey"}`, "Content-Type: application/json")
	expect(t, "GET", url+"/key/mykey", "", 200, `{"key":"mykey","value":"myvalue"}`)
	expect(t, "DELETE", url+"/key/mykey", "", 200, `{"key":"mykey","deleted":true}`)
	expect(t, "DELETE", url+"/key/mykey", "", 200, `{"key":"mykey","deleted":false}`)
	res := expect(t, "GET", url+"/key/mykey", "", 404, `{"error":"no such key","key":"mykey"}`)
	if got := res.Header.Get("Content-Type"); got != "application/json" {
		t.Errorf("Content-Type %q of a 404", got)
	}
}

func TestValues(t *testing.T) {
	n := &node{}
	url := start(t, n)
	for _, tt := range []struct{ body, stored, shown string }{
		{`{"value":"plain"}`, "plain", `{"key":"k","value":"plain"}`},
		{`{"value":""}`, "", `{"key":"k","value":""}`},
		{`{"value":"<é\u00e9\ud83d\ude00>"}`, "<éé😀>", `{"key":"k","value":"<éé😀>"}`},
		{`{"value": 1.50 }`, "1.50", `{"key":"k","value":"1.50"}`},
		{`{"value": null}`, "null", `{"key":"k","value":"null"}`},
		{`{"value": {"a" : [1, 2,
			true]}}`, `{"a":[1,2,true]}`, `{"key":"k","value":"{\"a\":[1,2,true]}"}`},
		{`{"value":"/wAB","encoding":"base64"}`, "\xff\x00\x01", `{"key":"k","value":"/wAB","encoding":"base64"}`},
	} {
		for _, kind := range []string{"application/json", "application/json; charset=utf-8", "application/json; charset", "application/x-www-form-urlencoded", ""} {
			expect(t, "PUT", url+"/key/k", tt.body, 200, `{"key":"k"}`, "Content-Type: "+kind)
		}
		if got := n.keys["k"]; got != tt.stored {
			t.Errorf("%s: stored %q, want %q", tt.body, got, tt.stored)
		}
		expect(t, "GET", url+"/key/k", "", 200, tt.shown)
		expect(t, "GET", url+"/key/k", "", 200, tt.stored, "Accept: text/html, application/octet-stream;q=0.5")
	}
}

func TestRawBytes(t *testing.T) {
	n := &node{}
	url := start(t, n)
	var all []byte
	for i := range 256 {
		all = append(all, byte(i))
	}
	expect(t, "PUT", url+"/key/k", string(all), 200, `{"key":"k"}`, "Content-Type: application/octet-stream")
	if n.keys["k"] != string(all) {
		t.Errorf("stored %q", n.keys["k"])
	}
	res, got := call(t, "GET", url+"/key/k", "", "Accept: application/octet-stream")
	if got != string(all) || res.Header.Get("Content-Type") != "application/octet-stream" {
		t.Errorf("got %q as %s", got, res.Header.Get("Content-Type"))
	}
	expect(t, "GET", url+"/key/k", "", 200, `{"key":"k","value":"`+base64.StdEncoding.EncodeToString(all)+`","encoding":"base64"}`)
	expect(t, "GET", url+"/key/none", "", 404, `{"error":"no such key","key":"none"}`, "Accept: application/octet-stream")
}

// The key is everything after /key/, percent-decoded once and not normalized.
func TestKeys(t *testing.T) {
	n := &node{}
	url := start(t, n)
	for _, tt := range []struct{ path, key, shown string }{
		{"/key/", "", `"key":""`},
		{"/key/a/b", "a/b", `"key":"a/b"`},
		{"/key/a%2Fb", "a/b", `"key":"a/b"`},
		{"/key//a//b/", "/a//b/", `"key":"/a//b/"`},
		{"/key/a/../b/./c", "a/../b/./c", `"key":"a/../b/./c"`},
		{"/key/%2E%2e", "..", `"key":".."`},
		{"/key/a+b%20c%2520", "a+b c%20", `"key":"a+b c%20"`},
		{"/key/%3Fx%23y", "?x#y", `"key":"?x#y"`},
		{"/key/%C3%A9", "é", `"key":"é"`},
		{"/key/%00%ff%0d%0a", "\x00\xff\r\n", `"key":"AP8NCg==","key_encoding":"base64"`},
	} {
		res := rawRequest(t, url, "PUT "+tt.path+" HTTP/1.1\r\nHost: x\r\nContent-Length: 11\r\n\r\n"+`{"value":1}`)
		if res.StatusCode != 200 || n.keys[tt.key] != "1" || len(n.keys) != 1 {
			t.Errorf("PUT %s: status %d, keys %q, want %q", tt.path, res.StatusCode, n.keys, tt.key)
		}
		res = rawRequest(t, url, "GET "+tt.path+" HTTP/1.1\r\nHost: x\r\n\r\n")
		body, _ := io.ReadAll(res.Body)
		if want := "{" + tt.shown + `,"value":"1"}`; strings.TrimSpace(string(body)) != want {
			t.Errorf("GET %s: got %s, want %s", tt.path, body, want)
		}
		n.keys = make(map[string]string)
	}
}

func TestBadRequests(t *testing.T) {
	n := &node{maxValue: 101} // leaves 100 bytes with a one-byte key
	url := start(t, n)
	const isJSON, isForm = "application/json", "application/x-www-form-urlencoded"
	large := strings.Repeat("x", 101)
	const tooLarge = `{"error":"the value is too large: at most 100 bytes fit under this key"}`
	for _, tt := range []struct {
		method, path, body, kind string
		status                   int
		want                     string
	}{
		{"PUT", "/key/k", "hello", isJSON, 400, `{"error":"the body is not valid JSON…`},
		{"PUT", "/key/k", "name=x", isForm, 400, `{"error":"the body is not valid JSON…`},
		{"PUT", "/key/k", "", isForm, 400, `{"error":"…`},
		{"PUT", "/key/k", "x", "multipart/form-data; boundary=x", 415, `{"error":"forms are not supported…`},
		{"PUT", "/key/k", `{"value":"x","encoding":"rot13"}`, "", 400, `{"error":"\"encoding\" must be…`},
		{"PUT", "/key/k", `{"value":"x","encoding":"rot13"}`, isJSON, 400, `{"error":"\"encoding\" must be…`},
		{"PUT", "/key/k", `{"value":"x","encoding":"base64"}`, isJSON, 400, `{"error":"\"value\" is not valid base64…`},
		{"PUT", "/key/k", `{"value":1,"encoding":"base64"}`, isJSON, 400, `{"error":"\"encoding\" is allowed only…`},
		{"PUT", "/key/k", large, "application/octet-stream", 413, tooLarge},
		{"PUT", "/key/k", large, "", 413, tooLarge},
		{"PUT", "/key/k", `{"value":"` + large + `"}`, isJSON, 413, tooLarge},
		{"PUT", "/key/k", `{"value":"` + strings.Repeat("x", 5000) + `"}`, isForm, 413, tooLarge},
		{"GET", "/key/k?x=1", "", "", 400, `{"error":"query parameters are not allowed…`},
		{"GET", "/key/k?", "", "", 400, `{"error":"query parameters are not allowed…`},
		{"POST", "/leave?node_id=n2", "", "", 400, `{"error":"query parameters are not allowed…`},
		{"POST", "/join?node_id=n2", "{}", "", 400, `{"error":"query parameters are not allowed…`},
		{"GET", "/", "", "", 404, `{"error":"no such path: the paths are /key/{key}, /join, /leave, /status, /backup, /changes, /healthz, /readyz, /safe-to-stop and /metrics"}`},
		{"GET", "/key", "", "", 404, `{"error":"no such path…`},
		{"POST", "/join", "x", "", 400, `{"error":"the body is not valid JSON…`},
		{"POST", "/join", `{"node_id":"n2"}`, "", 400, `{"error":"\"node_id\" and…`},
		{"POST", "/join", `{"node_id":2,"raft_address":"h:1"}`, "", 400, `{"error":"\"node_id\" must be a string, not a number"}`},
		{"POST", "/join", `{"node_id":"n 2","raft_address":"h:1"}`, "", 400, `{"error":"\"node_id\": \"n 2\" cannot be"}`},
		{"POST", "/join", `{"node_id":"n2","raft_address":"nonsense"}`, "", 400, `{"error":"\"raft_address\": \"nonsense\" cannot be"}`},
		{"POST", "/join", `{"node_id":"n2","raft_address":"h:1","learner":"yes"}`, "", 400, `{"error":"\"learner\" must be true or false…`},
		{"POST", "/leave", "x", "", 400, `{"error":"the body is not valid JSON…`},
		{"POST", "/leave", "{}", "", 400, `{"error":"\"node_id\" is missing…`},
		{"POST", "/leave", `{"node_id":["n2"]}`, "", 400, `{"error":"\"node_id\" must be a string, not an array"}`},
		{"POST", "/leave", strings.Repeat(" ", maxMemberRequestBytes+1), "", 413, `{"error":"the body is too large: at most 65536 bytes are allowed"}`},
	} {
		res := expect(t, tt.method, url+tt.path, tt.body, tt.status, tt.want, "Content-Type: "+tt.kind)
		if got := res.Header.Get("Content-Type"); got != "application/json" {
			t.Errorf("%s %s: error as %q", tt.method, tt.path, got)
		}
	}
	if len(n.keys) != 0 || len(n.left) != 0 || n.joined.ID != "" {
		t.Errorf("something was done: keys %q, left %q, joined %q", n.keys, n.left, n.joined.ID)
	}
}

// A value of exactly the maximum size is accepted in every format, however JSON escapes it. One
// more byte is rejected.
func TestLargestValue(t *testing.T) {
	const largest = 10000
	n := &node{maxValue: largest + 1}
	url := start(t, n)
	for _, tt := range []struct {
		kind string
		body func(value string) string
	}{
		{"application/octet-stream", func(v string) string { return v }},
		{"", func(v string) string { return v }},
		{"", func(v string) string { return `{"value":"` + v + `"}` }},
		{"application/json", func(v string) string { return `{"value":"` + v + `"}` }},
		{"application/json", func(v string) string { return `{"value":"` + strings.Repeat(`\u0078`, len(v)) + `"}` }},
		{"application/json", func(v string) string {
			return `{"value":"` + base64.StdEncoding.EncodeToString([]byte(v)) + `","encoding":"base64"}`
		}},
	} {
		value := strings.Repeat("x", largest)
		n.keys = make(map[string]string)
		expect(t, "PUT", url+"/key/k", tt.body(value), 200, `{"key":"k"}`, "Content-Type: "+tt.kind)
		if n.keys["k"] != value {
			t.Errorf("%s: stored %d bytes", tt.kind, len(n.keys["k"]))
		}
		expect(t, "PUT", url+"/key/k", tt.body(value+"x"), 413,
			`{"error":"the value is too large: at most 10000 bytes fit under this key"}`, "Content-Type: "+tt.kind)
	}
}

// The limit also applies without a Content-Length.
func TestChunkedBodyIsBounded(t *testing.T) {
	url := start(t, &node{maxValue: 100})
	r, _ := http.NewRequest("PUT", url+"/key/k", io.MultiReader(strings.NewReader(strings.Repeat("x", 101))))
	r.Header.Set("Content-Type", octetStream)
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	if res.StatusCode != 413 {
		t.Errorf("status %d, want 413", res.StatusCode)
	}
}

func TestErrorStatus(t *testing.T) {
	for _, tt := range []struct {
		name   string
		reply  string
		err    error
		status int
		want   string
	}{
		{"wrong type", "-WRONGTYPE Operation against\r\n", nil, 409, `{"error":"WRONGTYPE Operation against"}`},
		{"cluster down", "-CLUSTERDOWN The cluster has no leader\r\n", nil, 503, `{"error":"CLUSTERDOWN…`},
		{"no leader", "", api.ErrNoLeader, 503, `{"error":"no leader is known…`},
		{"failed install", "", api.ErrInstallFailed, 503, `{"error":"this node has failed to install…`},
		{"overloaded", "", api.ErrOverloaded, 503, `…`},
		{"unknown", "-UNKNOWN the outcome\r\n", nil, 500, `{"error":"UNKNOWN the outcome","outcome":"unknown"}`},
		{"unknown error", "", fmt.Errorf("x: %w", api.ErrUnknownOutcome), 500, `{"error":"x: outcome unknown","outcome":"unknown"}`},
		{"too late", "", context.DeadlineExceeded, 503, `{"error":"the request took too long…`},
		{"too large", "", api.ErrTooLarge, 413, `{"error":"the value is too large: at most 1048575 bytes…`},
		{"too large reply", "-ERR " + api.ErrTooLarge.Error() + "\r\n", nil, 413, `{"error":"the value is too large: at most 1048575 bytes…`},
		{"string too long", "-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n", nil, 413, `{"error":"the value is too large: at most 1048575 bytes…`},
		{"memory", "-OOM command not allowed\r\n", nil, 507, `…`},
		{"disk reply", "-MISCONF No space is left\r\n", nil, 507, `…`},
		{"other", "-ERR odd\r\n", nil, 500, `{"error":"ERR odd"}`},
		{"garbage", "*1\r\n$1\r\nx\r\n", nil, 500, `…`},
		{"cut", "$5\r\nab", nil, 500, `…`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			url := start(t, &node{answer: func([][]byte) ([]byte, error) { return []byte(tt.reply), tt.err }})
			res := expect(t, "PUT", url+"/key/k", `{"value":"x"}`, tt.status, tt.want)
			if again := res.Header.Get("Retry-After") != ""; again != (tt.status == 503) {
				t.Errorf("Retry-After %v with status %d", again, res.StatusCode)
			}
		})
	}
}

func TestNullOfRESP3(t *testing.T) {
	url := start(t, &node{answer: func([][]byte) ([]byte, error) { return []byte("_\r\n"), nil }})
	expect(t, "GET", url+"/key/k", "", 404, `{"error":"no such key","key":"k"}`)
}

// A follower redirects to the same key on the leader, and Go's client follows with the same method
// and body.
func TestRedirect(t *testing.T) {
	leader := &node{}
	leaderURL := start(t, leader)
	follower := &node{answer: moved, known: true, leader: system.Member{ID: "n1", HTTP: strings.TrimPrefix(leaderURL, "http://")}}
	url := start(t, follower)
	for _, tt := range []struct{ path, to, key string }{
		{"/key/k", "/key/k", "k"},
		{"/key/a/b%20c?", "", ""},
		{"/key/a/b%20c%3F%25", "/key/a%2Fb%20c%3F%25", "a/b c?%"},
		{"/key/%FF%00", "/key/%FF%00", "\xff\x00"},
		{"/key/%2E%2E", "/key/%2E%2E", ".."},
		{"/key/", "/key/", ""},
	} {
		if tt.to == "" {
			expect(t, "PUT", url+tt.path, `{"value":"x"}`, 400, `…`)
			continue
		}
		to := leaderURL + tt.to
		res := expect(t, "PUT", url+tt.path, `{"value":"x"}`, 307,
			`{"error":"this node is not the leader; follow the redirect to n1","leader":"n1","url":"`+to+`"}`)
		if got := res.Header.Get("Location"); got != to {
			t.Errorf("Location %s, want %s", got, to)
		}
		r, _ := http.NewRequest("PUT", url+tt.path, strings.NewReader(`{"value":"x"}`))
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != 200 || leader.keys[tt.key] != "x" {
			t.Errorf("%s: status %d, keys %q", tt.path, res.StatusCode, leader.keys)
		}
	}
	follower.answer = func([][]byte) ([]byte, error) { return nil, &api.NotLeaderError{Leader: follower.leader} }
	expect(t, "GET", url+"/key/k", "", 307, `…`)
	follower.leader.HTTP = ""
	expect(t, "GET", url+"/key/k", "", 503, `…`)
	follower.known = false
	expect(t, "GET", url+"/key/k", "", 503, `{"error":"the leader is changing; try again"}`)
}

// A node that becomes leader just after rejecting a command retries it.
func TestRetryAfterBecomingLeader(t *testing.T) {
	n := &node{known: true, self: true}
	n.answer = func(args [][]byte) ([]byte, error) {
		n.answer = nil
		return moved(args)
	}
	url := start(t, n)
	expect(t, "PUT", url+"/key/k", `{"value":"x"}`, 200, `{"key":"k"}`)
}
