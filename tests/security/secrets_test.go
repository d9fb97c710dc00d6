//go:build integration

package security

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	inOutputs = "secrets"
	// secret is in every password and token of this test, and in nothing else.
	secret = "hush"
)

// TestPasswordsDoNotLeak sends valid and invalid passwords in every possible way to a cluster with
// verbose logging, then searches all readable output for them.
func TestPasswordsDoNotLeak(t *testing.T) {
	t.Parallel()
	c := startWithPassword(t, "--enable-debug-command", "yes", "--log-level", "debug", "--slowlog-log-slower-than", "0", "--slowlog-max-len", "100000")
	w := observe(t, c)
	var replies []string // replies to clients
	monitors := map[*proc.Node]*client{}
	for _, n := range c.Nodes {
		monitors[n] = dialAs(t, n, "default", password)
		monitors[n].send(line("MONITOR"))
		replies = append(replies, sendSecrets(t, n))
	}
	join := token(t, w.leader)
	for _, n := range c.Nodes {
		n.MustDo("RAFT.SNAPSHOT")
	}
	if !strings.HasPrefix(join, "raftkv-join-") {
		t.Fatalf("the token is %q", join)
	}
	places := map[string]func(*proc.Node) string{
		"the answers to those who sent them": func(n *proc.Node) string { return replies[slices.Index(c.Nodes, n)] },
		"the log, level debug":               func(n *proc.Node) string { return read(t, n.LogPath) },
		"/metrics": func(n *proc.Node) string {
			code, body := httpDo(t, n, "GET", "/metrics", "", "default", password)
			if code != 200 {
				t.Errorf("/metrics: %d", code)
			}
			return body
		},
		"/status": func(n *proc.Node) string {
			_, body := httpDo(t, n, "GET", "/status", "", "default", password)
			return body
		},
		"MONITOR":                   func(n *proc.Node) string { return watched(t, n, monitors[n]) },
		"/proc/PID/cmdline":         func(n *proc.Node) string { return read(t, fmt.Sprintf("/proc/%d/cmdline", n.PID())) },
		"the files of the data dir": func(n *proc.Node) string { return files(t, n.Dir) },
	}
	for _, words := range []string{
		"INFO everything", "CONFIG GET *", "CONFIG GET requirepass", "SLOWLOG GET -1", "ACL LOG 10000", "ACL LIST", "ACL GETUSER bob", "ACL GETUSER default", "CLIENT LIST", "CLIENT INFO", "COMMAND DOCS",
		"RAFT.STATUS", "RAFT.TOKEN LIST", "CLUSTER NODES", "ROLE", "MEMORY DOCTOR", "DEBUG JMAP", "LATENCY DOCTOR",
	} {
		places[words] = func(n *proc.Node) string {
			c := dialAs(t, n, "default", password)
			return c.send(line(strings.Fields(words)...))
		}
	}
	forms := secretForms(join)
	for _, name := range slices.Sorted(maps.Keys(places)) {
		w.attack(t, inOutputs, name, func(t *testing.T) (string, string) {
			size := 0
			for _, n := range c.Nodes {
				text := places[name](n)
				size += len(text)
				for _, f := range forms {
					if at := strings.Index(text, f); at >= 0 {
						t.Errorf("%s: …%.300q…", n.ID, text[max(0, at-200):])
						break
					}
				}
			}
			return fmt.Sprintf("%d bytes of three nodes, for %d forms of the secrets", size, len(forms)), "none" + shows(t, name, places[name](c.Nodes[0]))
		})
	}
	w.stop()
	standalone(t, inOutputs, "raftkv check", func(t *testing.T) (string, string) {
		n := c.Nodes[0]
		n.Kill()
		out, err := exec.Command(proc.Build(t), "check", "--data-dir", n.Dir).CombinedOutput()
		if err != nil || !strings.Contains(string(out), n.ID) {
			t.Errorf("%v: %s", err, out)
		}
		for _, f := range forms {
			if strings.Contains(string(out), f) {
				t.Errorf("%s", out)
			}
		}
		return "of a node after kill -9", "none"
	})
	if code := leaksInConfigErrors(t); code > 0 {
		t.Errorf("%d configuration errors leak a password", code)
	}
}

// shows checks for a text that must be present, proving that the test searches the right place.
func shows(t *testing.T, name, text string) string {
	t.Helper()
	hash := sha256.Sum256([]byte("hush-bob"))
	want, what := "", ""
	switch name {
	case "ACL LIST", "ACL GETUSER bob":
		want, what = hex.EncodeToString(hash[:]), "; only the SHA-256"
	case "SLOWLOG GET -1":
		want, what = "(redacted)", "; (redacted) in its place"
	case "ACL LOG 10000":
		want, what = "AUTH", "; names the command and the user"
	case "CONFIG GET requirepass":
		want, what = "(hidden)", "; (hidden)"
	case "CONFIG GET *":
		want = "maxclients"
	case "DEBUG JMAP":
		want, what = "all objects: ", "; numbers only"
	case "MONITOR":
		want = `"MULTI"`
	case "LATENCY DOCTOR":
		want = "latency-monitor-threshold"
	case "the log, level debug":
		want = "level=DEBUG"
	case "the files of the data dir":
		want = "value1"
	case "/proc/PID/cmdline":
		want, what = "--data-dir", "; it came by the environment"
	}
	if !strings.Contains(text, want) || text == "" {
		t.Errorf("%s has no %q in it: %.300q", name, want, text)
	}
	return what
}

// watched returns the MONITOR output received so far.
func watched(t *testing.T, n *proc.Node, monitor *client) string {
	last := fmt.Sprint("the-last-", marks.Add(1))
	dialAs(t, n, "default", password).send(line("ECHO", last))
	proc.Eventually(t, proc.Timeout, "MONITOR to show the last command", func() error {
		monitor.send("")
		if !strings.Contains(monitor.all.String(), last) {
			return fmt.Errorf("%.300q", monitor.all.String())
		}
		return nil
	})
	return monitor.all.String()
}

// secretForms returns the strings to search for: the word common to all passwords and a token, in
// plain text and common encodings. Base64 has three forms, depending on alignment.
func secretForms(join string) []string {
	forms := []string{}
	for _, s := range []string{secret + "-", join[len("raftkv-join-"):]} {
		forms = append(forms, s, hex.EncodeToString([]byte(s)), strings.ToUpper(hex.EncodeToString([]byte(s))))
		for shift := range 3 {
			b := base64.RawStdEncoding.EncodeToString([]byte("xxx"[:shift] + s))
			forms = append(forms, b[(shift*8+5)/6:len(b)-1])
		}
	}
	return forms
}

// sendSecrets sends passwords in all ways, and returns the replies. It creates the user bob
// with the password hush-bob.
func sendSecrets(t *testing.T, n *proc.Node) string {
	t.Helper()
	var replies strings.Builder
	s := dialUnauthenticated(t, n)
	s.ask, s.end = line("PING"), noAuth
	for _, words := range [][]string{
		{"AUTH", "hush-wrong"}, {"AUTH", "default", "hush-wrong"}, {"AUTH", "a", "hush-b", "c"}, {"HELLO", "3", "AUTH", "bob", "hush-wrong"}, {"HELLO", "3", "SETNAME", "x", "AUTH", "bob", "hush-wrong"},
		{"HELLO", "9", "AUTH", "default", "hush-wrong"}, {"auth", "hush-lower"}, {"HELLO", "3", "AUTH", "hush-alone"},
	} {
		replies.WriteString(s.send(line(words...)))
	}
	c := dialAs(t, n, "default", password)
	for _, words := range [][]string{
		{"ACL", "SETUSER", "bob", "on", ">hush-bob", "+@all", "~*"}, {"ACL", "SETUSER", "bob", "<hush-none"}, {"ACL", "SETUSER", "bob", "#hush-hash"}, {"ACL", "SETUSER", "bob", "!hush-hash"},
		{"ACL", "SETUSER", "bob", "(+get >hush-in)"}, {"ACL", "SETUSER", "bob", "(>hush-open"}, {"acl", "setuser", "bob", ">hush-second"}, {"ACL", "DRYRUN", "bob", "AUTH", "hush-dry"},
		{"ACL", "DRYRUN", "bob", "CONFIG", "SET", "requirepass", "hush-dry"}, {"CONFIG", "SET", "nosuch", "1", "requirepass", "hush-set"}, {"CONFIG", "SET", "timeout", "x", "requirepass", "hush-set"},
		{"config", "set", "requirepass", password}, {"CONFIG", "SET", "requirepass", "hush-a", "requirepass", "hush-b"}, {"CONFIG", "SET", "masterauth", "hush-master"},
		{"CONFIG", "SET", "tls-key-file-pass", "hush-key"},
		{"MIGRATE", "h", "1", "k", "0", "1", "AUTH", "hush-migrate"}, {"MIGRATE", "h", "1", "", "0", "1", "AUTH2", "u", "hush-migrate", "KEYS", "k"},
		{"AUTH", "bob", "hush-bob"}, {"AUTH", "default", password}, {"HELLO", "2", "AUTH", "default", password, "SETNAME", "x"},
		{"COMMAND", "GETKEYS", "MIGRATE", "h", "1", "k", "0", "1", "AUTH", "hush-keys"}, {"COMMAND", "GETKEYSANDFLAGS", "AUTH", "hush-keys"}, {"COMMAND", "GETKEYS", "ACL", "SETUSER", "bob", ">hush-keys"},
	} {
		for _, raw := range []string{line(words...), inline(words...), line("MULTI") + line(words...) + line("EXEC")} {
			replies.WriteString(c.send(raw))
		}
	}
	for _, p := range [][2]string{{"bob", "hush-bob"}, {"bob", "hush-wrong"}, {"nobody", "hush-wrong"}, {"default", password}} {
		_, body := httpDo(t, n, "GET", "/key/key1", "", p[0], p[1])
		replies.WriteString(body)
		_, body = httpDo(t, n, "GET", "/nosuch?password=hush-query", "", p[0], p[1])
		replies.WriteString(body)
	}
	replies.WriteString(sendRaw(t, n.HTTP, "GET /key/key1 HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: Bearer hush-wrong\r\nAuthorization hush-broken\r\n\r\n"))
	replies.WriteString(sendRaw(t, n.RESP, "*2\r\n$4\r\nAUTH\r\n$10\r\nhush-broken-framing\r\n"))
	replies.WriteString(sendRaw(t, n.RESP, "AUTH \"hush-unbalanced\r\n"))
	return replies.String()
}

// files returns the contents of all files below a directory.
func files(t *testing.T, dir string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			text, err := os.ReadFile(path)
			if os.IsNotExist(err) {
				return nil // replaced concurrently
			}
			all.Write(text)
			return err
		}
		return err
	})
	proc.Must(t, err)
	return all.String()
}

// leaksInConfigErrors starts raftkv with invalid settings in or near a password and counts the
// errors that reveal the password.
func leaksInConfigErrors(t *testing.T) (leaks int) {
	t.Helper()
	standalone(t, inOutputs, "errors of the configuration", func(t *testing.T) (string, string) {
		tries := 0
		start := func(env []string, args ...string) {
			tries++
			late, cancel := context.WithTimeout(ctx, proc.Timeout)
			defer cancel()
			cmd := exec.CommandContext(late, proc.Build(t), append([]string{"--node-id", "node1", "--data-dir", filepath.Join(t.TempDir(), "data")}, args...)...)
			cmd.Env = append(proc.Environ(), env...)
			out, err := cmd.CombinedOutput()
			if err == nil || late.Err() != nil {
				t.Fatalf("%v %v: it started", env, args)
			}
			if strings.Contains(string(out), secret) {
				leaks++
				t.Errorf("%v %v: %s", env, args, out)
			}
		}
		for _, yaml := range []string{
			"requirepass: \"hush-open\n", "requirepass: [hush-a\n", "requirepass: {hush: a}\n", "requirepass: hush-a\nrequirepass: hush-b\n", "requirepas: hush-a\n", "requirepass hush-a\n", "requirepass: hush-a: b\n",
			"\trequirepass: hush-a\n", "requirepass: @hush-a\n", "requirepass: *hush\n", "requirepass: 'hush-a\nport: 1\n", "requirepass: hush-a\nmaxclients: x\n", "join-token: hush-token\n", "requirepass: !!int hush-a\n", "- hush-a\n", "hush-a\n", "requirepass: [[hush-a]]\n",
		} {
			path := filepath.Join(t.TempDir(), "raftkv.yml")
			proc.Must(t, os.WriteFile(path, []byte(yaml), 0o600))
			start(nil, "--config", path)
		}
		for _, env := range []string{"RAFTKV_REQUIREPAS=hush-a", "RAFTKV_JOIN_TOKEN=hush-a", "RAFTKV_PASSWORD=hush-a"} {
			start([]string{env})
		}
		start([]string{"RAFTKV_REQUIREPASS=hush-a"}, "--maxclients", "x")
		start([]string{"RAFTKV_REQUIREPASS=hush-a"}, "--raft-addr", "0.0.0.0:1")
		return fmt.Sprintf("%d files and environments with a mistake at or near the password", tries), "none: the error names the place"
	})
	return leaks
}
