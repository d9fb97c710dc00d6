package security

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// token creates a join token on n.
func token(t *testing.T, n *proc.Node, args ...any) string {
	t.Helper()
	got, ok := n.MustDo(append([]any{"RAFT.TOKEN", "CREATE"}, args...)...).(string)
	if !ok || len(got) < 30 {
		t.Fatalf("RAFT.TOKEN CREATE returned %v", got)
	}
	return got
}

// joiner returns a node that joins with token, which may be empty.
func joiner(t *testing.T, id, at, token string) *proc.Node {
	t.Helper()
	n := proc.NewNode(t, id, "--join", at)
	if token != "" {
		n.Env = append(n.Env, "RAFTKV_JOIN_TOKEN="+token)
	}
	return n
}

// refused starts a node that must exit with one line containing all words, and returns the last
// word.
func refused(t *testing.T, n *proc.Node, words ...string) string {
	t.Helper()
	n.Start()
	if err := n.Wait(proc.Timeout); err == nil {
		t.Errorf("%s exited with status 0", n.ID)
	}
	line := n.LogTail(1)
	for _, word := range append([]string{"raftkv: ", "rejected the join request"}, words...) {
		if !strings.Contains(line, word) {
			t.Errorf("%s exited with %q, want %q", n.ID, line, word)
		}
	}
	return "the joiner ends: rejected the join request … " + words[len(words)-1]
}

// noSecrets checks that no token appears in logs or replies.
func noSecrets(t *testing.T, c *proc.Cluster, tokens ...string) {
	t.Helper()
	for _, n := range c.Nodes {
		text, err := os.ReadFile(n.LogPath)
		proc.Must(t, err)
		logText := string(text)
		for _, ask := range [][]any{{"INFO", "everything"}, {"CONFIG", "GET", "*"}, {"SLOWLOG", "GET", "-1"}, {"RAFT.STATUS"}, {"RAFT.TOKEN", "LIST"}} {
			logText += fmt.Sprint(n.MustDo(ask...))
		}
		if at := slices.IndexFunc(tokens, func(token string) bool { return strings.Contains(logText, token) }); at >= 0 {
			t.Errorf("%s leaks token %d", n.ID, at+1)
		}
	}
}

// TestTokenOnFreshNode checks that creating a token can be a cluster's first write.
func TestTokenOnFreshNode(t *testing.T) {
	t.Parallel()
	n1 := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	none := n1.MustDo("RAFT.TOKEN", "LIST").(map[any]any)
	if none["required"] != "no" || len(none["tokens"].([]any)) != 0 {
		t.Errorf("RAFT.TOKEN LIST at first: %v", none)
	}
	secret := token(t, n1)
	refused(t, joiner(t, "node2", n1.Raft, ""), "a join token is needed")
	// A node with a pending join must not create a token, because that would bootstrap a new
	// cluster.
	waits := joiner(t, "node3", ports.Free(t), "").Start("--leader-wait", "1s")
	proc.Eventually(t, proc.Timeout, "node3 refuses to make a token", func() error {
		_, err := waits.Do("RAFT.TOKEN", "CREATE")
		if err == nil || !strings.Contains(err.Error(), "waiting to join") {
			return fmt.Errorf("it answers %v", err)
		}
		return nil
	})
	n2 := joiner(t, "node2", n1.Raft, secret).Start()
	c := proc.ClusterOf(t, n1, n2)
	proc.Eventually(t, proc.Timeout, "two voters", func() error {
		s, err := n1.Status()
		if err == nil && s.Voters() != 2 {
			err = fmt.Errorf("%d voters", s.Voters())
		}
		return err
	})
	noSecrets(t, c, secret)
}
