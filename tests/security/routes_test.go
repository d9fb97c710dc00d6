//go:build integration

package security

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// An httpRequest is a method and a path, with the body that the path needs.
type httpRequest struct{ method, path, body string }

// send returns the response's status, and the start of its body. Each header has the form "Name: value".
func (r httpRequest) send(t *testing.T, transport http.RoundTripper, host string, headers ...string) (status int, body string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), r.method, "http://"+host+r.path, strings.NewReader(r.body))
	proc.Must(t, err)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}
	response, err := transport.RoundTrip(request)
	proc.Must(t, err)
	defer response.Body.Close()
	if response.ContentLength < 0 && response.StatusCode == http.StatusOK { // a stream may have no end
		return response.StatusCode, ""
	}
	text, err := io.ReadAll(response.Body)
	proc.Must(t, err)
	return response.StatusCode, string(text)
}

var plainHTTP = &http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: proc.Timeout}

// pathsIn returns the paths that a 404 response lists. The key in a path is key1.
func pathsIn(t *testing.T, n *proc.Node, unknown httpRequest, wanted string) []string {
	t.Helper()
	_, text := unknown.send(t, plainHTTP, n.HTTP, "Authorization: Bearer "+n.Password, "Console-Session: none")
	paths := regexp.MustCompile(`/[\w/-]*`).FindAllString(strings.ReplaceAll(text, "{key}", "key1"), -1)
	if !slices.Contains(paths, wanted) {
		t.Fatalf("%s is missing from %q", wanted, text)
	}
	return slices.Compact(slices.Sorted(slices.Values(paths)))
}

// apiRequests returns a valid request for each route of the HTTP API and each of its methods. The node lists them from
// their declarations.
func apiRequests(t *testing.T, n *proc.Node) (all []httpRequest) {
	t.Helper()
	for _, path := range pathsIn(t, n, httpRequest{method: "GET", path: "/nosuch"}, "/backup") {
		status, text := httpRequest{method: "TRACE", path: path}.send(t, plainHTTP, n.HTTP, "Authorization: Bearer "+n.Password)
		switch {
		case status == http.StatusMethodNotAllowed:
			for _, method := range regexp.MustCompile(`GET|HEAD|PUT|POST|PATCH|DELETE`).FindAllString(text, -1) {
				all = append(all, httpRequest{method, path, map[string]string{"PUT": `{"value":"changed"}`, "POST": `{"node_id":"nosuch"}`}[method]})
			}
		case path == "/":
			all = append(all, httpRequest{"POST", path, `["GET","key1"]`})
		default:
			all = append(all, httpRequest{"POST", path, `[["GET","key1"]]`})
		}
	}
	return all
}

// probes are the routes that run no command.
var probes = []string{"/healthz", "/readyz", "/safe-to-stop"}

// A page of another site can make a browser send requests to a node without a password, and sees whether they succeed.
func TestPagesOfOtherSites(t *testing.T) {
	t.Parallel()
	const agent = "User-Agent: Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0"
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "key1", "value1")
	linkable := append([]string{"/status", "/metrics"}, probes...)
	for _, r := range append(apiRequests(t, n), httpRequest{method: "GET", path: "/key/nosuch"}) {
		sent := [][]string{{"Sec-Fetch-Site: cross-site"}, {"Sec-Fetch-Site: same-site"}, {"Origin: http://127.0.0.1:1"}}
		if r.method == "GET" || r.method == "HEAD" { // over plain HTTP to another host than localhost
			sent = append(sent, nil, []string{"Referer: http://other.example/"}, []string{"Authorization: Basic ZGVmYXVsdDp4"})
		}
		for _, evidence := range sent {
			if got, text := r.send(t, plainHTTP, n.HTTP, append(evidence, agent)...); (got == http.StatusForbidden) == slices.Contains(linkable, r.path) {
				t.Errorf("%s %s with %q: got %d %.80q", r.method, r.path, evidence, got, text)
			}
		}
	}
	for _, headers := range [][]string{
		{}, {agent, "Sec-Fetch-Site: none"}, {agent, "Sec-Fetch-Site: same-origin"}, {agent, "Referer: http://" + n.HTTP + "/"}, {agent, "Authorization: Bearer any"},
	} {
		if got, text := (httpRequest{method: "GET", path: "/key/key1"}).send(t, plainHTTP, n.HTTP, headers...); !strings.Contains(text, "value1") {
			t.Errorf("%q: got %d %s, want the value", headers, got, text)
		}
	}
}

// With all commands disabled, every route but the probes must fail.
func TestRoutesHonorRenameCommand(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "key1", "value1")
	requests, disableAll := apiRequests(t, n), []string{}
	for _, command := range n.MustDo("COMMAND").([]any) {
		disableAll = append(disableAll, "--rename-command", command.([]any)[0].(string), "")
	}
	restart := func(flags ...string) {
		n.Term()
		n.Start(flags...).WaitReady(proc.Timeout)
	}

	restart("--rename-command", "SYNC", "unguessable")
	if got, text := (httpRequest{method: "GET", path: "/backup"}).send(t, plainHTTP, n.HTTP); got != http.StatusForbidden {
		t.Errorf("GET /backup without SYNC: got %d %s, want 403", got, text)
	}

	restart(disableAll...)
	for _, r := range slices.DeleteFunc(requests, func(r httpRequest) bool { return slices.Contains(probes, r.path) }) {
		got, text := r.send(t, plainHTTP, n.HTTP)
		runsCommands := strings.HasPrefix(r.body, "[")
		if !runsCommands && got != http.StatusForbidden || r.method != "HEAD" && !strings.Contains(text, "unknown command") {
			t.Errorf("%s %s: got %d %.80q", r.method, r.path, got, text)
		}
	}
	for method, header := range map[string]string{"GET": "Read-Level: local", "DELETE": "Idempotency-Key: k"} {
		if got, text := (httpRequest{method: method, path: "/key/key1"}).send(t, plainHTTP, n.HTTP, header); got != http.StatusForbidden {
			t.Errorf("%s with %s: got %d %s, want 403", method, header, got, text)
		}
	}
	if log := read(t, n.LogPath); strings.Contains(log, "key1") {
		t.Errorf("the log names the key: %s", log)
	}
}
