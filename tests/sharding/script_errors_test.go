//go:build integration

package sharding

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// postJSON sends a command, or a list of commands, over HTTP. It returns the status and the body, separated by a space.
func postJSON(t *testing.T, n *proc.Node, path string, body ...any) string {
	t.Helper()
	encoded, err := json.Marshal(body)
	proc.Must(t, err)
	response, err := http.Post(n.URL(path), "application/json", bytes.NewReader(encoded))
	proc.Must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	proc.Must(t, err)
	return fmt.Sprint(response.StatusCode, " ", string(text))
}

func wantPosted(t *testing.T, n *proc.Node, want, path string, body ...any) {
	t.Helper()
	if got := postJSON(t, n, path, body...); !strings.HasPrefix(got, want) {
		t.Errorf("%s %s %.150s: got %s, want %s", n.ID, path, strings.TrimSpace(fmt.Sprintln(body...)), got, want)
	}
}

// errorsTotal returns the node's metric of the error replies with a code.
func errorsTotal(t *testing.T, n *proc.Node, code string) string {
	t.Helper()
	response, err := http.Get(n.URL("/metrics"))
	proc.Must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	proc.Must(t, err)
	match := regexp.MustCompile(`(?m)^raftkv_errors_total\{.*code="` + code + `".*\} (\d+)$`).FindSubmatch(text)
	if match == nil {
		t.Fatalf("the metrics of %s lack the code %s", n.ID, code)
	}
	return string(match[1])
}

// A script can return any error after it has written. Its text must not pass for a refusal, and a real refusal of a
// script must not pass for the script's own error.
func testScriptErrorsAreNoRefusals(t *testing.T, r *routed) {
	const (
		returns = "redis.call('INCR', KEYS[1]) return {err = ARGV[1]}"
		raises  = "redis.call('INCR', KEYS[1]) error({err = ARGV[1]})"
		reads   = "return {err = ARGV[1]}"
		library = "#!lua name=lib\nredis.register_function('fail', function(keys, args) redis.call('INCR', keys[1]) return {err = args[1]} end)"
	)
	r.Admin("FUNCTION", "LOAD", "REPLACE", library)
	// Each node runs the commands for one tag, as the leader or by forwarding them, and routes those for the other.
	everywhere := func(test func(n *proc.Node, key string)) {
		for _, n := range r.Home.Nodes {
			for _, tag := range r.tags {
				test(n, tag+n.ID)
			}
		}
	}

	t.Run("own errors", func(t *testing.T) {
		everywhere(func(n *proc.Node, key string) {
			texts := []string{
				"TRYAGAIN x", "CLUSTERDOWN x", "LOADING x", "UNKNOWN x", "NOAUTH x", "NOPERM x", "MISCONF x", "MOVED 1 g2",
				"OOM command not allowed when used memory > 'maxmemory'.", "EXECABORT Transaction discarded because of: TRYAGAIN x",
			}
			for _, text := range texts {
				own := `{"error":"` + text
				wantPosted(t, n, "400 "+own, "/", "EVAL", returns, 1, key, text)
				wantPosted(t, n, "400 "+own, "/", "EVAL", raises, 1, key, text)
				wantPosted(t, n, "400 "+own, "/", "FCALL", "fail", 1, key, text)
				wantPosted(t, n, "400 "+own, "/", "EVAL_RO", reads, 1, key, text)
				wantPosted(t, n, "200 ["+own, "/pipeline", []any{"EVAL", returns, 1, key, text})
				wantPosted(t, n, "200 ["+own, "/multi-exec", []any{"EVAL", returns, 1, key, text})
			}
			wantPosted(t, n, fmt.Sprintf(`200 {"result":"%d"}`, 5*len(texts)), "/", "GET", key)
		})
	})
	t.Run("stored replies", func(t *testing.T) {
		everywhere(func(n *proc.Node, key string) {
			session := r.Home.Leader().MustDo("RAFT.SESSION")
			for range 2 {
				wantPosted(t, n, `400 {"error":"TRYAGAIN x"}`, "/", "RAFT.ONCE", session, 1, "EVAL", returns, 1, key+"once", "TRYAGAIN x")
			}
			wantPosted(t, n, `200 {"result":"1"}`, "/", "GET", key+"once")
		})
	})
	t.Run("a command of several log entries", func(t *testing.T) {
		large := strings.Repeat("x", 17<<20)
		wantPosted(t, r.Home.Follower(), `400 {"error":"TRYAGAIN x"}`, "/", "EVAL", returns, 1, r.tags["home"], "TRYAGAIN x", large)
	})
	t.Run("statistics", func(t *testing.T) {
		c := dialPlain(t, r.Home.Follower())
		c.do("CLIENT CAPA redirect; EVAL return{err='OOM'} 0", "OK; OOM") // the leader runs it for the follower
		for _, n := range r.Home.Nodes {
			if got := errorsTotal(t, n, "OOM"); got != "0" {
				t.Errorf("%s has counted %s errors as OOM, want 0", n.ID, got)
			}
			if info := fmt.Sprint(n.MustDo("INFO", "errorstats")); !strings.Contains(info, "errorstat_OOM:") {
				t.Errorf("INFO of %s lacks the scripts' code, which Redis counts:\n%s", n.ID, info)
			}
		}
	})
	t.Run("refusals", func(t *testing.T) {
		const set = "redis.call('SET', KEYS[1], 'v')"
		everywhere(func(n *proc.Node, key string) { n.MustDo("SET", key, "v") })
		r.Admin("CONFIG", "SET", "maxmemory", "1")
		everywhere(func(n *proc.Node, key string) {
			wantPosted(t, n, `507 {"error":"OOM `, "/", "EVAL", set, 1, key)
			wantPosted(t, n, `507 {"error":"OOM `, "/", "EVAL", "#!lua\n"+set, 1, key)
			wantPosted(t, n, `507 {"error":"OOM `, "/", "EVAL", "return redis.pcall('SET', KEYS[1], 'v')", 1, key)
			const deletes = "local refusal = redis.pcall('SET', KEYS[1], 'v') redis.call('DEL', KEYS[1]) return refusal"
			wantPosted(t, n, `400 {"error":"OOM `, "/", "EVAL", deletes, 1, key+"other")
			dialPlain(t, n).do("EVAL redis.call('SET',KEYS[1],1) 1 "+key+"; DEL "+key+"; EXISTS "+key, "OOM …; 1; 0")
		})
	})
}
