//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	poisonFault = "RAFTKV_FAULT=poison"
	exitPoison  = 3
)

var poisonMessage = regexp.MustCompile(`raftkv: log entry (\d+) \(.*--skip \d+`)

// startPoisonable starts a cluster in which writes to the keys of faults.Detonate misbehave.
func startPoisonable(t *testing.T, size int, flags ...string) *proc.Cluster {
	var nodes []*proc.Node
	for i := range size {
		n := proc.NewNode(t, fmt.Sprint("node", i+1), flags...)
		n.Binary, n.Env = proc.BuildFaults(t), []string{poisonFault}
		t.Cleanup(func() { // the injected panics must not fail the test
			n.Kill()
			if log, err := os.ReadFile(n.LogPath); err == nil {
				proc.Must(t, os.WriteFile(n.LogPath, []byte(strings.ReplaceAll(string(log), "panic: planted", "planted")), 0o600))
			}
		})
		nodes = append(nodes, n)
	}
	if size == 1 { // a single node has no term before its first write
		return proc.ClusterOf(t, nodes[0].Start().WaitReady(proc.Timeout))
	}
	return proc.StartClusterOf(t, nodes...)
}

// offlineCommand runs a subcommand of a binary that has the same bug as the nodes.
func offlineCommand(t *testing.T, args ...string) (output string, status int) {
	cmd := exec.Command(proc.BuildFaults(t), args...)
	cmd.Env = append(proc.Environ(), poisonFault)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// supervise restarts nodes as systemd does, until a majority has exited with exitPoison. It returns the
// index that their messages name, and the highest number of crashes of one node.
func supervise(t *testing.T, nodes []*proc.Node) (index string, maxCrashes int) {
	crashes, down := map[*proc.Node]int{}, map[*proc.Node]bool{}
	proc.Eventually(t, proc.Timeout, "a majority refuses to start", func() error {
		for _, n := range nodes {
			if down[n] || n.Running() {
				continue
			}
			if exit, ok := errors.AsType[*exec.ExitError](n.Wait(proc.Timeout)); !ok || exit.ExitCode() != exitPoison {
				crashes[n]++
				maxCrashes = max(maxCrashes, crashes[n])
				n.Kill() // closes its client
				n.Start()
				continue
			}
			m := poisonMessage.FindStringSubmatch(n.LogTail(1))
			if m == nil || index != "" && index != m[1] || !strings.Contains(m[0], `SET (hidden)`) {
				t.Fatalf("%s exited with %s", n.ID, n.LogTail(1))
			}
			down[n], index = true, m[1]
		}
		if len(down) <= len(nodes)/2 {
			return fmt.Errorf("%d nodes are down after the crashes %v", len(down), crashes)
		}
		return nil
	})
	return index, maxCrashes
}

// longestLog returns the stopped node whose last entry has the highest (term, index).
func longestLog(t *testing.T, nodes []*proc.Node) (best *proc.Node) {
	var bestTerm, bestIndex uint64
	for _, n := range nodes {
		out, _ := offlineCommand(t, "check", "--data-dir", n.Dir)
		var term, index uint64
		_, last, _ := strings.Cut(out, "\nlast ")
		if _, err := fmt.Sscanf(strings.TrimSpace(last), "(term %d, index %d)", &term, &index); err != nil {
			t.Fatalf("%v in %s", err, out)
		}
		if term > bestTerm || term == bestTerm && index > bestIndex {
			best, bestTerm, bestIndex = n, term, index
		}
	}
	return best
}

// TestPoisonRunbook follows the manual's page "poison", from an injected panic to three serving
// nodes.
func TestPoisonRunbook(t *testing.T) {
	t.Parallel()
	c := startPoisonable(t, 3)
	client := c.Client()
	keys := proc.Fill(t, client, "early", 100)
	for _, n := range c.Nodes {
		n.MustDo("RAFT.SNAPSHOT")
	}
	keys = append(keys, proc.Fill(t, client, "late", 100)...)
	planted := time.Now()
	proc.Eventually(t, proc.Timeout, "the poison entry is logged", func() error {
		_, err := c.Leader().Do("SET", "poison:panic", "private")
		if _, refused := errors.AsType[redis.Error](err); refused && !strings.HasPrefix(err.Error(), "UNKNOWN") {
			return err
		}
		return nil
	})
	index, crashes := supervise(t, c.Nodes)
	if crashes != 2 {
		t.Errorf("a node crashed %d times before it stayed down, want 2", crashes)
	}
	detected := time.Since(planted)

	for _, n := range c.Nodes {
		n.Kill()
	}
	survivor := longestLog(t, c.Nodes)
	out, status := offlineCommand(t, "log", "--data-dir", survivor.Dir, "--from", index, "--to", index)
	if status != 0 || !strings.Contains(out, `SET "poison:panic"`) || strings.Contains(out, "private") {
		t.Errorf("log: status %d, %s", status, out)
	}
	if out, status := offlineCommand(t, "recover", "--data-dir", survivor.Dir, "--yes", "--skip", index); status != 0 {
		t.Fatalf("recover --skip: status %d, %s", status, out)
	}
	var join []string
	for _, n := range c.Nodes {
		join = append(join, n.Raft)
	}
	for _, n := range c.Nodes {
		if n != survivor {
			proc.Must(t, os.Rename(n.Dir, n.Dir+".old"))
		}
		n.Flags = []string{"--join", strings.Join(join, ",")}
		n.Start()
	}
	c.WaitVoters(3)
	keys = append(keys, proc.Fill(t, c.Client(), "after", 10)...)
	t.Logf("from the poison entry: %v until a majority stayed down, %v until three voters served", detected, time.Since(planted))

	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	proc.WantKeys(t, c.Nodes, keys)
	if got := retry(t, c.Leader(), "EXISTS", "poison:panic"); got != int64(0) {
		t.Errorf("EXISTS of the skipped key: %v", got)
	}
	c.WantSameState()
}

// A fatal error skips deferred functions. The node must still stay down until --retry-entry is
// given.
func TestPoisonRetry(t *testing.T) {
	t.Parallel()
	c := startPoisonable(t, 1)
	n := c.Nodes[0]
	n.MustDo("SET", "before", "1")
	_, _ = n.Do("SET", "poison:fatal", "1") // the connection breaks
	index, _ := supervise(t, c.Nodes)
	if out, status := offlineCommand(t, "recover", "--data-dir", n.Dir, "--yes", "--until", index); status != exitPoison || !poisonMessage.MatchString(out) {
		t.Errorf("recover that keeps the entry: status %d, %s", status, out)
	}

	n.Env = nil // as if the bug had been fixed
	n.Start()
	if again, crashes := supervise(t, c.Nodes); again != index || crashes != 0 {
		t.Errorf("a plain restart: entry %s after %d crashes", again, crashes)
	}
	n.Start("--retry-entry", index).WaitReady(proc.Timeout)
	n.Kill()
	n.Start().WaitReady(proc.Timeout)
	if got := n.MustDo("EXISTS", "before"); got != int64(1) {
		t.Errorf("EXISTS before: %v", got)
	}
}

// While an entry holds the Machine's lock, every status output must identify it. Killing the node
// meanwhile must not count as a crash caused by the entry.
func TestSlowEntryIsVisible(t *testing.T) {
	t.Parallel()
	n := startPoisonable(t, 1).Nodes[0]
	gate := filepath.Join(t.TempDir(), "gate")
	proc.Must(t, os.WriteFile(gate, nil, 0o600))
	n.MustDo("SET", "before", "1")
	culprit := redis.NewClient(&redis.Options{Addr: n.RESP, ClientName: "culprit", MaxRetries: -1, ReadTimeout: proc.Timeout})
	defer culprit.Close()
	go culprit.Set(ctx, "poison:stall:"+gate, "private", 0)

	index := awaitSlowEntry(t, n)
	proc.Eventually(t, proc.Timeout, "the log line", func() error {
		pattern := `WARN.* index=` + index + ` running=\S+ commands="SET \(hidden\).* client="id=\d+ addr=\S+ name=culprit user=default"`
		if log := n.LogTail(5); !regexp.MustCompile(pattern).MatchString(log) || strings.Contains(log, "private") || strings.Contains(log, gate) {
			return errors.New(log)
		}
		return nil
	})
	for path, want := range map[string]string{
		"/readyz":  "503 .*log entry " + index + " has been running",
		"/healthz": "200 ",
		"/status":  `200 .*"slow_entry_index":` + index,
		"/metrics": "200 (?s).*\nraftkv_raft_slow_entry_index " + index + "\n",
	} {
		res, err := http.Get(n.URL(path))
		proc.Must(t, err)
		body, err := io.ReadAll(res.Body)
		proc.Must(t, errors.Join(err, res.Body.Close()))
		if got := fmt.Sprintf("%d %s", res.StatusCode, body); !regexp.MustCompile("^" + want).MatchString(got) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
	if info := n.MustDo("INFO", "everything").(string); !strings.Contains(info, "raft_slow_entry_index:"+index+"\r\n") || strings.Contains(info, "# Keyspace") {
		t.Errorf("INFO: %s", info)
	}

	n.Kill()
	n.Start()
	if again := awaitSlowEntry(t, n); again != index {
		t.Errorf("the replay is stuck in entry %s, want %s", again, index)
	}
	n.Kill()
	proc.Must(t, os.Remove(gate))
	n.Start().WaitReady(proc.Timeout)
	if info := n.MustDo("INFO").(string); !strings.Contains(info, "raft_slow_entry_index:0\r\n") || !strings.Contains(info, "db0:keys=2") {
		t.Errorf("INFO afterwards: %s", info)
	}
}

// awaitSlowEntry returns the index of the slow entry, once RAFT.STATUS shows it.
func awaitSlowEntry(t *testing.T, n *proc.Node) (index string) {
	proc.Eventually(t, proc.Timeout, "a slow entry", func() error {
		reply, err := n.Do("RAFT.STATUS")
		if err != nil {
			return err
		}
		status := reply.(map[any]any)
		if status["slow-entry-ms"].(int64) < 1000 {
			return errors.New("none yet")
		}
		index = strconv.FormatInt(status["slow-entry-index"].(int64), 10)
		return nil
	})
	return index
}
