//go:build integration

package regions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The whole cycle, with a password, join tokens, encryption and a restart of every node.
func TestPromoteAndFailBack(t *testing.T) {
	t.Parallel()
	const key = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX\n"
	keyFile := filepath.Join(t.TempDir(), "key")
	proc.Must(t, os.WriteFile(keyFile, []byte(key), 0o600))
	old := proc.StartCluster(t, 3, "--encryption-key-file", keyFile)
	east, west := old.Nodes, addLearners(t, old, 3, "--encryption-key-file", keyFile)
	leader := old.Leader()
	leader.MustDo("SET", "kept", "plaintext marker", "EX", 3600)
	leader.MustDo("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 'called' end)")
	leader.MustDo("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	leader.MustDo("RAFT.TOKEN", "CREATE")
	leader.MustDo("ACL", "SETUSER", "app", "on", ">app", "+@all", "-@admin", "~*")
	leader.MustDo("ACL", "SETUSER", "default", "resetpass", ">secret")
	for _, n := range slices.Concat(east, west) {
		n.SetPassword("secret")
	}
	awaitCopies(old, west)
	wantTool(t, 1, "the old quorum still answers", west, "promote", "--isolated")
	wantTool(t, 1, "is not a permanent learner", east, "promote", "--isolated")
	wantTool(t, 1, "NOPERM", nil, "promote", "--isolated", "redis://app:app@"+west[0].RESP)

	// Only west2 receives the next write, and no learner receives the last.
	kill(west[0], west[2])
	leader.MustDo("SET", "late", "yes")
	awaitCopies(old, west[1:2])
	kill(west[1])
	leader.MustDo("SET", "lost", "yes")
	lostToken, lostIndex := token(leader, "lock"), status(t, leader).LastLogIndex
	signal(syscall.SIGSTOP, east...)
	for _, n := range west {
		n.Start()
	}
	awaitRole(t, "learner", west...)
	wantTool(t, 1, "not confirmed", west, "promote")

	var result struct {
		Promoted bool
		Groups   []struct {
			PromotedNode  string `json:"promoted_node"`
			LastIndex     int64  `json:"last_index"`
			RecoveryPoint string `json:"recovery_point"`
			Retiring      []string
		}
	}
	proc.Must(t, os.Rename(keyFile, keyFile+".away")) // a node needs it only when its process starts
	proc.Must(t, json.Unmarshal([]byte(wantTool(t, 0, "", west, "promote", "--isolated", "--json")), &result))
	proc.Must(t, os.Rename(keyFile+".away", keyFile))
	if g := result.Groups[0]; !result.Promoted || g.PromotedNode != "west2" || g.LastIndex >= lostIndex || len(g.Retiring) != 3 {
		t.Fatalf("got %+v, want west2 with an index below %d", result, lostIndex)
	}
	promoted := proc.ClusterOf(t, west...)
	leader = promoted.Leader()
	wantReply(t, leader, "[plaintext marker yes <nil>]", "MGET", "kept", "late", "lost")
	wantReply(t, leader, "called", "FCALL", "f", 0)
	wantReply(t, leader, "allkeys-lru", "CONFIG", "GET", "maxmemory-policy")
	wantReply(t, leader, "app", "ACL", "USERS")
	if got, index := token(leader, "lock"), status(t, leader).SnapshotIndex; got <= lostToken || index <= lostIndex {
		t.Errorf("got token %d and first index %d, want more than %d and %d", got, index, lostToken, lostIndex)
	}
	wantTool(t, 0, "is promoted already", west, "promote", "--isolated")

	// The notice survives a restart and the loss of the promoted node.
	kill(west...)
	west[0].Start()
	west[2].Start()
	wantReply(t, promoted.Leader(), "not-retired", "RAFT.DOCTOR", "JSON")
	signal(syscall.SIGCONT, east...)
	awaitRole(t, "retired", east...)
	proc.Eventually(t, proc.Timeout, "the acknowledgments", func() error {
		if state := promoted.Leader().MustDo("RAFT.PROMOTE", "STATE").(string); strings.Contains(state, "Pending") {
			return errors.New(state)
		}
		return nil
	})
	west[1].Start()
	east[0].Kill()
	awaitRole(t, "retired", east[0].Start())
	for _, n := range east {
		wantReply(t, n, "CLUSTERDOWN This node is retired", "SET", "a", 1)
		wantReply(t, n, "CLUSTERDOWN This node is retired", "GET", "kept")
		wantReply(t, n, "CLUSTERDOWN This node is retired", "RAFT.READ", "LOCAL", "GET", "kept")
		wantReply(t, n, "node-retired", "RAFT.DOCTOR", "JSON")
	}

	// No acknowledged write is lost during the failback.
	ctx, stop := context.WithCancel(t.Context())
	client, acknowledged := promoted.Client(), 0
	var writer sync.WaitGroup
	writer.Go(func() {
		for ctx.Err() == nil {
			if client.SAdd(t.Context(), "writes", acknowledged).Err() == nil {
				acknowledged++
			}
		}
	})
	out, code := tool(t, east, "failback", "--wait", "1m")
	stop()
	if writer.Wait(); code != 0 || !strings.Contains(out, "the voters are node1, node2, node3") {
		t.Fatalf("failback: got status %d", code)
	}
	awaitRole(t, "learner", west...)
	if got := old.Leader().MustDo("SCARD", "writes").(int64); got < int64(acknowledged) || acknowledged == 0 {
		t.Errorf("got %d writes, want %d", got, acknowledged)
	}
	wantTool(t, 0, "the voters are node1, node2, node3", east, "failback", "--wait", "1m")
	archives, _ := filepath.Glob(filepath.Join(old.Leader().Dir, "before-recover-*"))
	wantTool(t, 0, "", nil, "check", "--data-dir", archives[0], "--encryption-key-file", keyFile)
	for _, n := range slices.Concat(east, west) {
		wantEncrypted(t, n.Dir, "plaintext marker")
	}

	// The standby region is ready for the next loss.
	lostToken = token(old.Leader(), "lock")
	awaitCopies(old, west)
	kill(east...)
	wantTool(t, 0, "The recovery point is 20", west, "promote", "--isolated")
	if got := token(promoted.Leader(), "lock"); got <= lostToken {
		t.Errorf("got token %d, want more than %d", got, lostToken)
	}
}

func wantEncrypted(t *testing.T, dir, marker string) {
	t.Helper()
	_ = filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error { // files come and go
		if data, _ := os.ReadFile(path); strings.Contains(string(data), marker) {
			t.Errorf("%s contains plaintext", path)
		}
		return nil
	})
}

// Runs that overlap, or that name different learners, yield one cluster.
func TestOneClusterOnly(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	west := addLearners(t, old, 3)
	old.Leader().MustDo("SET", "kept", "yes")
	awaitCopies(old, west)
	kill(old.Nodes...)
	wantTool(t, 1, "is running, so it must take part", west[:1], "promote", "--isolated", "--without", "west2,west3")
	kill(west[2])
	wantTool(t, 1, "confirm with --without", west[:2], "promote", "--isolated")
	wantTool(t, 0, "Nothing was changed", west[:2], "promote", "--dry-run", "--without", "west3")

	// A later attempt cancels an earlier one, and its choice cannot be declared gone.
	west[0].MustDo("RAFT.PROMOTE", "PREPARE", "first", "west1")
	west[0].MustDo("RAFT.PROMOTE", "PREPARE", "second", "west3")
	wantTool(t, 1, "another run has chosen the learner west3", west[:2], "promote", "--isolated", "--without", "west3")
	wantReply(t, west[0], "which this run leaves out", "RAFT.PROMOTE", "PREPARE", "planned-earlier", "west1", "west3")
	west[0].MustDo("RAFT.PROMOTE", "PREPARE", "third", "west1")
	request := fmt.Sprintf(`{"Attempt":"first","Cluster":%q,"Learners":[{"ID":"west2","Raft":%q}],"Without":["west3"]}`, status(t, west[0]).ClusterID, west[1].Raft)
	wantReply(t, west[0], "another run", "RAFT.PROMOTE", "COMMIT", request)
	wantReply(t, west[0], "must be JSON", "RAFT.PROMOTE", "COMMIT", "{")
	wantReply(t, west[0], "is not retired", "RAFT.PROMOTE", "REJOIN", "x", "y")

	// A learner that cannot rewrite its directory says why, and stays a learner.
	obstacle := filepath.Join(west[0].Dir, "before-recover-"+status(t, west[0]).ClusterID)
	proc.Must(t, os.Mkdir(obstacle, 0o700))
	wantTool(t, 1, "west1 is still a learner: "+obstacle, west[:2], "promote", "--isolated", "--without", "west3")
	proc.Must(t, os.Remove(obstacle))

	var runs sync.WaitGroup
	for range 3 {
		runs.Go(func() { tool(t, west[:2], "promote", "--isolated", "--without", "west3", "--wait", "1m") })
	}
	runs.Wait()
	wantTool(t, 0, "is replaced by", west[:2], "promote", "--isolated", "--without", "west3", "--wait", "1m")
	promoted := proc.ClusterOf(t, west[:2]...)
	if a, b := status(t, west[0]).ClusterID, status(t, west[1]).ClusterID; a != b {
		t.Fatalf("got the clusters %s and %s", a, b)
	}

	// The learner that was left behind retires, and can be added again.
	awaitRole(t, "retired", west[2].Start())
	wantTool(t, 1, "left out of an earlier promotion", west, "promote", "--isolated")
	wantTool(t, 0, "have the data: west3", west[2:], "failback", "--learners-only", "--wait", "1m")
	awaitRole(t, "learner", west[2])
	awaitReply(t, west[2], "yes", "RAFT.READ", "LOCAL", "GET", "kept")

	wantReply(t, promoted.Follower(), "OK", "RAFT.PROMOTE", "FORGET", "node1")
	wantReply(t, promoted.Leader(), "has yet to retire", "RAFT.PROMOTE", "FORGET", "node1")
	wantReply(t, promoted.Leader(), "transfer leadership first", "RAFT.DEMOTE", promoted.Leader().ID)
	follower := promoted.Follower()
	wantTool(t, 0, follower.ID+" is a learner", nil, "members", "demote", follower.ID, "--node", follower.RESP)
}

// raftkv recover on a promoted node's directory drops the notices, and its fencing tokens do not repeat.
func TestRehearsalRetiresNoOne(t *testing.T) {
	t.Parallel()
	auditLog := filepath.Join(t.TempDir(), "audit.log")
	old := proc.StartCluster(t, 1, "--audit-log", auditLog)
	west := addLearners(t, old, 2, "--audit-log", auditLog)
	kill(old.Nodes...)
	wantTool(t, 0, "", west, "promote", "--isolated")
	var state struct{ Promotion struct{ Index int } }
	proc.Must(t, json.Unmarshal([]byte(west[0].MustDo("RAFT.PROMOTE", "STATE").(string)), &state))
	feed, err := http.Get(west[0].URL(fmt.Sprint("/changes?from=", state.Promotion.Index+1)))
	proc.Must(t, err)
	if feed.Body.Close(); feed.StatusCode != http.StatusGone {
		t.Errorf("a feed from a lost index: got %s, want 410", feed.Status)
	}
	kill(west[0])
	copied := proc.NewNode(t, "west1")
	proc.Must(t, os.CopyFS(copied.Dir, os.DirFS(west[0].Dir)))
	west[0].Start()
	lostToken := token(proc.ClusterOf(t, west...).Leader(), "lock")
	kill(west...)

	wantTool(t, 0, "is now the only voter", nil, "recover", "--yes", "--data-dir", copied.Dir)
	production := old.Nodes[0].Start().WaitReady(proc.Timeout)
	copied.Start().WaitReady(proc.Timeout)
	if got := token(copied, "lock"); got <= lostToken {
		t.Errorf("got token %d, want more than %d", got, lostToken)
	}
	if state := copied.MustDo("RAFT.PROMOTE", "STATE").(string); strings.Contains(state, "Pending") {
		t.Errorf("the copy has notices to send: %s", state)
	}
	wantReply(t, production, "OK", "SET", "a", 1)

	// The writes that a retired node has acknowledged can be inspected.
	west[0].Start()
	west[1].Start()
	awaitRole(t, "retired", production)
	production.Term()
	records, err := os.ReadFile(auditLog)
	proc.Must(t, err)
	for _, want := range []string{`"raft.promote|commit"`, `"event":"promote"`, `"event":"retire"`} {
		if !strings.Contains(string(records), want) {
			t.Errorf("the audit log lacks %s", want)
		}
	}
	wantTool(t, 0, "This node is retired", nil, "recover", "--yes", "--data-dir", production.Dir)
	wantReply(t, production.Start().WaitReady(proc.Timeout), "1", "GET", "a")
}
