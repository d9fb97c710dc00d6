//go:build integration

package security

import (
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	byStranger = "no password"
	wrongPass  = "-WRONGPASS invalid username-password pair or user is disabled.\r\n"
	noAuth     = "-NOAUTH Authentication required.\r\n"
)

// startWithPassword starts three nodes with a password in their environment.
func startWithPassword(t *testing.T, flags ...string) *proc.Cluster {
	t.Helper()
	var nodes []*proc.Node
	for _, id := range []string{"node1", "node2", "node3"} {
		n := proc.NewNode(t, id, flags...)
		n.Env = append(n.Env, "RAFTKV_REQUIREPASS="+password)
		n.Password = password
		nodes = append(nodes, n)
	}
	return proc.StartClusterOf(t, nodes...)
}

// unauthenticatedRequests checks that only the two health probes respond over HTTP, and in
// particular not pprof.
func (w *observer) unauthenticatedRequests(t *testing.T) {
	w.attack(t, byStranger, "every HTTP path, pprof", func(t *testing.T) (string, string) {
		paths := []string{
			"/", "/key/key1", "/key/", "/join", "/leave", "/status", "/metrics", "/debug/pprof/", "/debug/pprof/heap", "/debug/pprof/cmdline", "/debug/vars", "/debug/requests", "/admin", "/config",
			"/healthz/../status", "/healthz/", "/readyz/../metrics", "//status", "/%73tatus", "/STATUS",
		}
		for _, n := range entryNodes(w) {
			for _, path := range paths {
				for _, method := range []string{"GET", "PUT", "POST", "DELETE", "HEAD", "OPTIONS", "TRACE", "PATCH"} {
					if code, body := httpDo(t, n, method, path, "", "", ""); code != http.StatusUnauthorized && !(method == "TRACE" && code == http.StatusMethodNotAllowed) {
						t.Errorf("%s %s at %s: %d %s", method, path, n.ID, code, body)
					}
				}
			}
			// pprof is unavailable even with the password.
			for _, path := range []string{"/debug/pprof/", "/debug/vars", "/admin"} {
				if code, body := httpDo(t, n, "GET", path, "", "default", password); code != http.StatusNotFound {
					t.Errorf("GET %s with the password: %d %s", path, code, body)
				}
			}
			for _, path := range []string{"/healthz", "/readyz"} {
				if code, body := httpDo(t, n, "GET", path, "", "", ""); code != http.StatusOK || strings.Contains(body, "node") {
					t.Errorf("GET %s: %d %s", path, code, body)
				}
			}
		}
		return fmt.Sprintf("%d paths, 8 methods, leader and follower", len(paths)), "401; /healthz and /readyz answer, and say one word; there is no pprof (404 with the password)"
	})
}

// wrongUsers checks that the reply does not reveal whether the name or the password was wrong.
func (w *observer) wrongUsers(t *testing.T) {
	w.leader.MustDo("ACL", "SETUSER", "known", "on", ">pw", "allkeys", "+@all")
	w.leader.MustDo("ACL", "SETUSER", "off", "off", ">pw", "allkeys", "+@all")
	pairs := [][2]string{
		{"default", ""}, {"default", password + "x"}, {"default", password[:len(password)-1]}, {"DEFAULT", password}, {"nobody", password}, {"nobody", ""}, {"known", "pW"}, {"known", ""}, {"known", "pw\x00"},
		{"known ", "pw"}, {"off", "pw"}, {"", password},
	}
	w.attack(t, byStranger, "wrong users and passwords, AUTH and HELLO", func(t *testing.T) (string, string) {
		for _, n := range entryNodes(w) {
			c := dialUnauthenticated(t, n)
			c.ask, c.end = line("PING"), noAuth
			for _, p := range pairs {
				for _, l := range []string{line("AUTH", p[0], p[1]), line("HELLO", "3", "AUTH", p[0], p[1])} {
					if got := c.send(l); got != wrongPass {
						t.Errorf("%q at %s: %q", l, n.ID, got)
					}
				}
			}
		}
		return fmt.Sprintf("%d pairs: no such user, case, empty, right prefix, one too many, a user that is off", len(pairs)), "one answer: WRONGPASS"
	})
	w.attack(t, byStranger, "wrong users and passwords, HTTP", func(t *testing.T) (string, string) {
		for _, n := range entryNodes(w) {
			_, want := httpDo(t, n, "GET", "/key/key1", "", "", "")
			for _, p := range pairs {
				if p[0] == "" {
					continue // over HTTP, an empty name means the default user
				}
				if code, body := httpDo(t, n, "GET", "/key/key1", "", p[0], p[1]); code != http.StatusUnauthorized || body != want {
					t.Errorf("%q at %s: %d %s", p, n.ID, code, body)
				}
			}
			for _, header := range []string{
				"Bearer ", "Bearer wrong", "Bearer known:", "Bearer known:pW", "Bearer nobody:" + password, "Bearer off:pw", "Bearer : " + password, "Basic", "Basic !", "Digest username=default",
				"Basic " + base64.StdEncoding.EncodeToString([]byte("known")), "bearer\t" + password, password,
			} {
				got := sendRaw(t, n.HTTP, "GET /key/key1 HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: "+header+"\r\n\r\n")
				if !strings.HasPrefix(got, "HTTP/1.1 401 ") || !strings.HasSuffix(got, want) {
					t.Errorf("%q at %s: %q", header, n.ID, got)
				}
			}
			// Only the first Authorization header counts, so a second header cannot switch users.
			got := sendRaw(t, n.HTTP, "GET /key/key1 HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: Bearer wrong\r\nAuthorization: Bearer "+password+"\r\n\r\n")
			if !strings.HasPrefix(got, "HTTP/1.1 401 ") {
				t.Errorf("two headers at %s: %q", n.ID, got)
			}
		}
		return "the same pairs as Basic; Bearer, other schemes, half a header, two headers", "one answer: 401 with the same body"
	})
}

// crossProtocol sends HTTP to the RESP port, as a malicious web page could make a browser do.
func (w *observer) crossProtocol(t *testing.T) {
	w.attack(t, "POST and Host:", "commands in the body of an HTTP request", func(t *testing.T) (string, string) {
		n := 0
		for _, c := range []func() *client{
			func() *client { return dialUnauthenticated(t, w.leader) },
			func() *client { return dialAs(t, w.leader, "default", password) },
			func() *client { return dialAs(t, w.c.Follower(), "default", password) },
		} {
			for _, raw := range []string{
				"POST / HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 30\r\n\r\nAUTH " + password + "\r\nSET pwn 1\r\n",
				"post / HTTP/1.1\r\nAUTH " + password + "\r\nSET pwn 1\r\n",
				"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\nAUTH " + password + "\r\nSET pwn 1\r\n",
				line("POST", "/") + line("AUTH", password) + line("SET", "pwn", "1"),
				line("hOsT:", "x") + line("AUTH", password) + line("SET", "pwn", "1"),
			} {
				one := c()
				if got := one.send(raw); !one.gone || strings.Contains(got, "+OK") {
					t.Errorf("%.30q: %q, and the connection is still open: %v", raw, got, !one.gone)
				}
				n++
			}
		}
		if got := w.leader.MustDo("EXISTS", "pwn"); got != int64(0) {
			t.Error("it was written")
		}
		w.leader.AwaitLog(t, "Possible SECURITY ATTACK detected")
		return fmt.Sprintf("POST and Host: in RESP and as text, AUTH and SET behind it, with and without a password before: %d connections", n), "cut off at once, nothing behind it runs; logs: Possible SECURITY ATTACK detected"
	})
	w.attack(t, "POST and Host:", "a page of another origin, HTTP port", func(t *testing.T) (string, string) {
		auth := "Authorization: Bearer " + password + "\r\n"
		for _, from := range []string{"Origin: http://evil.example\r\n", "Sec-Fetch-Site: cross-site\r\n"} {
			for _, what := range []string{"PUT /key/key1", "DELETE /key/key1", "POST /leave", "POST /join"} {
				got := sendRaw(t, w.leader.HTTP, what+" HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nContent-Length: 0\r\n"+from+auth+"\r\n")
				if !strings.HasPrefix(got, "HTTP/1.1 403 ") {
					t.Errorf("%s, %s: %q", what, from, got)
				}
			}
		}
		return "PUT, DELETE, /leave, /join as a browser sends them for a foreign page, with the right password", "403"
	})
}

// listening returns the sorted listen addresses of a process.
func listening(t *testing.T, pid int) (addrs []string) {
	t.Helper()
	mine := map[string]bool{}
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	proc.Must(t, err)
	if len(fds) == 0 {
		t.Fatal("cannot list a process's open files on this system")
	}
	for _, fd := range fds {
		to, _ := os.Readlink(fd) // may be closed concurrently
		mine[to] = true
	}
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6", "raw"} {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table)) // some systems have no IPv6
		for l := range strings.Lines(string(text)) {
			f := strings.Fields(l)
			const listens = "0A"
			if len(f) < 10 || !mine["socket:["+f[9]+"]"] || strings.HasPrefix(table, "tcp") && f[3] != listens {
				continue
			}
			host, port, _ := strings.Cut(f[1], ":")
			number, err := strconv.ParseUint(port, 16, 16)
			proc.Must(t, err)
			if host == "0100007F" {
				host = "127.0.0.1"
			}
			addrs = append(addrs, net.JoinHostPort(host, fmt.Sprint(number)))
		}
	}
	slices.Sort(addrs)
	return addrs
}
