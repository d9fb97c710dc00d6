//go:build integration

package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// logLine is a parsed line of a node's log.
type logLine struct{ Level, Msg, Member string }

// linesOf parses n's log. It fails the test on duplicate keys or values that are not plain text.
func linesOf(t *testing.T, n *proc.Node) (lines []logLine) {
	t.Helper()
	for text := range strings.Lines(n.LogTail(1000)) {
		if !strings.HasPrefix(text, "{") {
			continue
		}
		seen := map[string]bool{}
		tokens := json.NewDecoder(strings.NewReader(text))
		_, err := tokens.Token()
		for tokens.More() {
			key, keyErr := tokens.Token()
			value, valueErr := tokens.Token()
			if proc.Must(t, errors.Join(err, keyErr, valueErr)); seen[key.(string)] {
				t.Errorf("%s: duplicate key %v: %s", n.ID, key, text)
			}
			if _, opens := value.(json.Delim); opens {
				t.Fatalf("%s: %v is no plain value: %s", n.ID, key, text)
			}
			seen[key.(string)] = true
		}
		var l logLine
		proc.Must(t, json.Unmarshal([]byte(text), &l))
		lines = append(lines, l)
	}
	return lines
}

func testRoutineOperationsLogNoWarnings(t *testing.T, lim limits) {
	c := proc.StartCluster(t, 4, lim.flags("--log-format", "json")...)
	for range 3 {
		proc.Eventually(t, proc.Timeout, "another leader", func() error {
			_, err := c.Leader().Do("RAFT.TRANSFER")
			return err
		})
	}
	for _, n := range c.Nodes {
		n.Term()
		n.Start()
		c.WaitVoters(4)
	}
	for _, n := range c.Nodes {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range c.Nodes {
		proc.Must(t, n.Wait(proc.Timeout))
		n.Start()
	}
	c.WaitVoters(4)
	leaves := c.Follower()
	c.Leader().MustDo("RAFT.LEAVE", leaves.ID)
	leaves.Term()
	c.WaitVoters(3)
	for _, n := range c.Nodes {
		lines := linesOf(t, n)
		for _, l := range lines {
			if (l.Level == "WARN" || l.Level == "ERROR") && n != leaves && !lim.excuses(l.Msg) {
				t.Errorf("%s: %+v", n.ID, l)
			}
		}
		if len(lines) < 5 || len(lines) > 60 {
			t.Errorf("%s wrote %d lines", n.ID, len(lines))
		}
	}
}

// A member's failure and recovery are each logged once, and all member listings agree.
func testDeadMemberIsLoggedOnce(t *testing.T, c *proc.Cluster) {
	leader, dead := c.Leader(), c.Follower()
	dead.Kill()
	count := func(level, word string) (n int) {
		for _, l := range linesOf(t, leader) {
			if l.Level == level && strings.Contains(l.Msg, word) && l.Member == dead.ID {
				n++
			}
		}
		return n
	}
	proc.Eventually(t, proc.Timeout, "a warning", func() error { return want(1, count("WARN", "member is not responding")) })
	for _, ask := range []struct{ command, has, lacks string }{
		{"ROLE", "master", portOf(dead.RESP)},
		{"CLUSTER NODES", "slave,fail ", ""},
		{"CLUSTER SHARDS", "health:fail", "health:failed"},
		{"INFO replication", "connected_slaves:1", portOf(dead.RESP)},
		{"RAFT.STATUS", "role:down", ""},
	} {
		got := strings.ReplaceAll(fmt.Sprint(leader.MustDo(words(ask.command)...)), "health failed", "health:failed")
		if !strings.Contains(got, ask.has) || ask.lacks != "" && strings.Contains(got, ask.lacks) {
			t.Errorf("%s: %s; want %q and not %q", ask.command, got, ask.has, ask.lacks)
		}
	}
	res, err := http.Get(leader.URL("/status"))
	proc.Must(t, err)
	body, err := io.ReadAll(res.Body)
	res.Body.Close()
	if proc.Must(t, err); !strings.Contains(string(body), fmt.Sprintf(`{"id":%q,"role":"down"`, dead.ID)) {
		t.Errorf("/status: %s", body)
	}
	dead.Start()
	proc.Eventually(t, proc.Timeout, "its return", func() error { return want(1, count("INFO", "member is responding again")) })
	if n := count("WARN", ""); n != 1 {
		t.Errorf("%d warnings, want 1", n)
	}
}

func want(n, got int) error {
	if got != n {
		return fmt.Errorf("%d lines, want %d", got, n)
	}
	return nil
}

// excuses reports whether a log line only reports a delay, which a busy machine can cause in a
// healthy cluster. The timing tier excuses nothing.
func (l limits) excuses(line string) bool {
	delays := []string{"member is not responding", "member is responding again", "not admitted to a cluster yet", "disk is not responding", "disk is responding again"}
	return l == relaxed && slices.ContainsFunc(delays, func(text string) bool { return strings.Contains(line, text) })
}
