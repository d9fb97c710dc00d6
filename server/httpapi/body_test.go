package httpapi

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"unicode/utf8"
)

// A body without a Content-Type is parsed as JSON only if it is exactly the object that PUT
// accepts. Otherwise it is the raw value.
func TestBodyWithoutType(t *testing.T) {
	n := &node{}
	url := start(t, n)
	for _, tt := range []struct{ body, kind, stored string }{
		{`{"value":"x"}`, "", "x"},
		{" {\n\"value\": [1, 2]}\n", "", "[1,2]"},
		{"hello\n", "", "hello\n"},
		{"", "", ""},
		{`{"value":"x"`, "", `{"value":"x"`},
		{`{"valeu":"x"}`, "", `{"valeu":"x"}`},
		{`{"value":"x","name":"y"}`, "", `{"value":"x","name":"y"}`},
		{`{"Value":"x"}`, "", `{"Value":"x"}`},
		{`["x"]`, "", `["x"]`},
		{"{\"value\":\"\xff\"}", "", "{\"value\":\"\xff\"}"},
		{`{"value":"x"}`, "text/plain", `{"value":"x"}`},
		{`{"value":"x"}`, "application/octet-stream", `{"value":"x"}`},
		{`{"value":"x"}`, "application/ld+json", `{"value":"x"}`},
		{`{"value":"x"}`, "no media type", "x"},
	} {
		n.keys = make(map[string]string)
		expect(t, "PUT", url+"/key/k", tt.body, 200, `{"key":"k"}`, "Content-Type: "+tt.kind)
		if got, ok := n.keys["k"]; !ok || got != tt.stored {
			t.Errorf("%q as %q: stored %q, want %q", tt.body, tt.kind, got, tt.stored)
		}
	}
}

// A PUT without a body is rejected, but an empty value is accepted.
func TestNoBody(t *testing.T) {
	n := &node{}
	url := start(t, n)
	for _, tt := range []struct {
		headers string
		status  int
	}{
		{"", 400}, {"Content-Type: application/octet-stream\r\n", 400}, {"Content-Length: 0\r\n", 200},
	} {
		if res := rawRequest(t, url, "PUT /key/k HTTP/1.1\r\nHost: x\r\n"+tt.headers+"\r\n"); res.StatusCode != tt.status {
			t.Errorf("%q: status %d, want %d", tt.headers, res.StatusCode, tt.status)
		}
	}
}

func TestInvalidJSON(t *testing.T) {
	url := start(t, &node{})
	for _, tt := range []struct{ body, want string }{
		{"", "the body is empty"}, {" ", "the body is empty"}, {"[1]", "the body is an array"}, {"7", "the body is a number"}, {"null", "the body is null"},
		{`"x"`, "the body is a string"}, {"true", "the body is true or false"}, {"hello", "not valid JSON: there is an error at byte 1"},
		{`{"value":"x"`, "not valid JSON, or it is incomplete"}, {`{"value":"x"} {}`, "not valid JSON: there is an error at byte 15"},
		{`{"value":x}`, "not valid JSON: there is an error at byte 10"}, {"{\"value\":\"\xff\"}", "the body is not valid UTF-8"},
		{`{"valeu":1}`, `unknown field "valeu": the fields are value, encoding`},
		{`{"value":1,"value":2}`, `the field "value" occurs twice`},
		{`{}`, `"value" is missing`}, {`{"encoding":"base64"}`, `"value" is missing`},
		{`{"value":"x","encoding":7}`, `"encoding" must be a string, not a number`},
		{`{"value":"\ud800"}`, `"value" holds half of a surrogate pair`},
		{`{"value":"\ud83d\u0041"}`, `"value" holds half`}, {`{"value":"\udc00\ud800"}`, `"value" holds half`}, {`{"value":"\ud83dx"}`, `"value" holds half`},
	} {
		res, body := call(t, "PUT", url+"/key/k", tt.body, "Content-Type: application/json")
		var got struct{ Error string }
		err := json.Unmarshal([]byte(body), &got)
		if err != nil || res.StatusCode != 400 || !strings.Contains(got.Error, tt.want) {
			t.Errorf("%s: got %d %s; want 400 with %q", tt.body, res.StatusCode, body, tt.want)
		}
		for _, goes := range []string{"json:", "Go ", "struct", "unmarshal", "invalid character"} {
			if strings.Contains(got.Error, goes) {
				t.Errorf("%s: Go's words: %s", tt.body, got.Error)
			}
		}
	}
}

// Conditional requests and compressed bodies are rejected.
func TestConditions(t *testing.T) {
	n := &node{keys: map[string]string{"k": "old"}}
	url := start(t, n)
	for _, tt := range []struct {
		method, header string
		status         int
	}{
		{"PUT", "If-None-Match: *", 501}, {"PUT", `If-Match: "x"`, 501}, {"DELETE", `If-Match: "x"`, 501},
		{"PUT", "Content-Range: bytes 0-1/5", 501}, {"PUT", "Content-Encoding: gzip", 415},
	} {
		expect(t, tt.method, url+"/key/k", `{"value":"new"}`, tt.status, `{"error":"…`, tt.header)
	}
	if n.keys["k"] != "old" {
		t.Errorf("stored %q", n.keys["k"])
	}
	expect(t, "GET", url+"/key/k", "", 200, `{"key":"k","value":"old"}`, `If-None-Match: "x"`)
	expect(t, "PUT", url+"/key/k", `{"value":"new"}`, 200, `{"key":"k"}`, "Content-Encoding: identity")
}

func TestAccept(t *testing.T) {
	url := start(t, &node{keys: map[string]string{"k": "v"}})
	for _, tt := range []struct {
		accept string
		raw    bool
	}{
		{"", false}, {"*/*", false}, {"text/html", false}, {"application/octet-stream", true}, {"APPLICATION/Octet-Stream", true},
		{"application/octet-stream;q=0", false}, {"application/json, application/octet-stream", false},
		{"application/octet-stream, application/json", true}, {"application/json;q=0.5, application/octet-stream", true},
		{"application/octet-stream;q=0.2, application/json;q=0.3", false}, {"*/*, application/octet-stream;q=0.1", true}, {",;", false},
	} {
		want := map[bool]string{true: "v", false: `{"key":"k","value":"v"}`}[tt.raw]
		expect(t, "GET", url+"/key/k", "", 200, want, "Accept: "+tt.accept)
	}
}

// A wrong method gets 405 with Allow. HEAD gets the same headers as GET.
func TestMethods(t *testing.T) {
	value := strings.Repeat("x", 100000)
	url := start(t, &node{keys: map[string]string{"k": value}})
	for _, tt := range []struct{ method, path, allow string }{
		{"POST", "/key/k", "GET, HEAD, PUT, DELETE"}, {"PATCH", "/key/k", "GET, HEAD, PUT, DELETE"}, {"OPTIONS", "/key/k", "GET, HEAD, PUT, DELETE"},
		{"GET", "/join", "POST"}, {"HEAD", "/join", "POST"}, {"PUT", "/leave", "POST"}, {"POST", "/status", "GET, HEAD"},
		{"POST", "/metrics", "GET, HEAD"}, {"DELETE", "/healthz", "GET, HEAD"}, {"BREW", "/readyz", "GET, HEAD"},
	} {
		want := `{"error":"method ` + tt.method + ` is not allowed here; use ` + tt.allow + `"}`
		if tt.method == "HEAD" {
			want = ""
		}
		if got := expect(t, tt.method, url+tt.path, "", 405, want).Header.Get("Allow"); got != tt.allow {
			t.Errorf("%s %s: Allow %q, want %q", tt.method, tt.path, got, tt.allow)
		}
	}
	for _, accept := range []string{"application/json", "application/octet-stream"} {
		get, _ := call(t, "GET", url+"/key/k", "", "Accept: "+accept)
		head, body := call(t, "HEAD", url+"/key/k", "", "Accept: "+accept)
		if head.StatusCode != 200 || body != "" || head.ContentLength != get.ContentLength || head.ContentLength < int64(len(value)) {
			t.Errorf("HEAD as %s: %d, length %d, body %q; GET's length is %d", accept, head.StatusCode, head.ContentLength, body, get.ContentLength)
		}
	}
	if res := expect(t, "HEAD", url+"/key/none", "", 404, ""); res.Header.Get("Content-Type") != "application/json" {
		t.Errorf("HEAD of no key: %q", res.Header)
	}
	expect(t, "HEAD", url+"/nowhere", "", 404, "")
}

// Errors that net/http sends without calling a handler are JSON too.
func TestUnreadableRequests(t *testing.T) {
	url := start(t, &node{})
	for _, tt := range []struct {
		request string
		status  int
		want    string
	}{
		{"GET /key/%zz HTTP/1.1\r\nHost: x\r\n\r\n", 400, "write a percent sign as %25"},
		{"GET /key/% HTTP/1.1\r\nHost: x\r\n\r\n", 400, "write a percent sign as %25"},
		{"GET /key/a b HTTP/1.1\r\nHost: x\r\n\r\n", 400, "a space as %20"},
		{"PING\r\n\r\n", 400, "not valid HTTP"},
		{"GET /key/k HTTP/1.1\r\n\r\n", 400, "Host"},
		{"GET /key/k HTTP/7.0\r\nHost: x\r\n\r\n", 505, "protocol version"},
		{"GET /" + strings.Repeat("x", 2<<20) + " HTTP/1.1\r\nHost: x\r\n\r\n", 431, "too long"},
		{"OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n", 404, "no such path"},
		{"PUT /key/k HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", 400, "could not be read"},
	} {
		res := rawRequest(t, url, tt.request)
		body, _ := io.ReadAll(res.Body)
		var got errorJSON
		if err := json.Unmarshal(body, &got); err != nil || res.StatusCode != tt.status || !strings.Contains(got.Error, tt.want) {
			t.Errorf("%.40q: got %d %s; want %d with %q", tt.request, res.StatusCode, body, tt.status, tt.want)
		}
	}
}

// A value that looks like a net/http error is returned unchanged, on new and reused connections.
func TestValueResemblingHTTPError(t *testing.T) {
	n := &node{keys: make(map[string]string)}
	url := start(t, n)
	refusal := "HTTP/1.1 400 Bad Request" + plainHeaders + "400 Bad Request"
	// Align the value with the end of net/http's 4096-byte buffer, so that it starts a separate
	// write.
	for pad := 3800; pad < 4096; pad++ {
		n.keys["k"] = strings.Repeat("x", pad) + refusal
		if _, got := call(t, "GET", url+"/key/k", "", "Accept: application/octet-stream"); got != n.keys["k"] {
			t.Fatalf("pad %d: got %q", pad, got[pad:])
		}
	}
}

// FuzzBody checks that readValue never panics, agrees with encoding/json, and returns raw bodies
// unchanged.
func FuzzBody(f *testing.F) {
	for _, seed := range []string{`{"value":"x"}`, `{"value":[1, 2],"encoding":null}`, `{"value":"/w==","encoding":"base64"}`,
		`{"value":"\ud83d\ude00\\u"}`, `{"value":"\ud800"}`, `{"a":1,"a":2}`, "[1]", "", "\xff", `{"value":"\"}`, `{"value":nul}`} {
		f.Add([]byte(seed), uint8(len(seed)))
	}
	f.Fuzz(func(t *testing.T, body []byte, how uint8) {
		value, err := parseValue(bodyFormat(how%3), body, how%7 == 6)
		if err != nil {
			if strings.ContainsAny(err.Error(), "\r\n") && !bytes.ContainsAny(body, "\r\n") || !utf8.ValidString(err.Error()) {
				t.Errorf("not one line of text: %q", err)
			}
			return
		}
		var in struct {
			Value    any `json:"value"`
			Encoding any `json:"encoding"`
		}
		d := json.NewDecoder(bytes.NewReader(body))
		d.DisallowUnknownFields()
		text, isText := "", false
		if d.Decode(&in) == nil {
			text, isText = in.Value.(string)
		}
		switch {
		case bytes.Equal(value, body) && bodyFormat(how%3) != asJSON:
		case bodyFormat(how%3) == asBytes:
			t.Errorf("bytes %q became %q", body, value)
		case isText && in.Encoding == nil && text != string(value):
			t.Errorf("%q: got %q, want %q", body, value, text)
		case !isText && !json.Valid(value):
			t.Errorf("%q: got %q, which is no JSON", body, value)
		}
	})
}
