//go:build integration

package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// digestOf is followed by a key, a command and its other arguments, and returns the digest of the reply.
const digestOf = `EVAL_RO "return redis.sha1hex(cjson.encode(redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))))" 1 `

var (
	// coldWrites create a value of each type that goes cold as a whole, and of each type that goes cold in pages.
	coldWrites = []string{
		"SET cold:string " + strings.Repeat("s", 200), "HSET cold:hash f " + strings.Repeat("h", 200), "SADD cold:set " + strings.Repeat("m", 200),
		"ZADD cold:zset 1.5 " + strings.Repeat("z", 200), "RPUSH cold:list " + strings.Repeat("l", 200), `JSON.SET cold:json $ ["` + strings.Repeat("j", 200) + `"]`,
		"EXPIREAT cold:set 4102444800",
		"EVAL for␣i=1,135␣do␣redis.call('RPUSH',KEYS[1],i..string.rep('p',1000))end␣return␣1 1 paged:list",
		"EVAL for␣i=1,80␣do␣redis.call('XADD',KEYS[1],i,'f',i..string.rep('e',1000))end␣return␣1 1 paged:stream",
		"TS.CREATE paged:series ENCODING UNCOMPRESSED", "EVAL for␣i=1,5500␣do␣redis.call('TS.ADD',KEYS[1],i,i/7)end␣return␣1 1 paged:series",
	}
	// coldChanges follow the snapshot, so a replay reads the cold files.
	coldChanges = []string{"HSET cold:hash g v", "COPY cold:string cold:copy", "LSET paged:list 70 changed", "XDEL paged:stream 20", "TS.DEL paged:series 1000 1001"}
	coldReads   = []string{
		digestOf + "cold:string GET", digestOf + "cold:copy GET", digestOf + "cold:hash HMGET f g", digestOf + "cold:set SMEMBERS", "EXPIRETIME cold:set", "GET restored",
		digestOf + "cold:zset ZRANGE 0 -1 WITHSCORES", digestOf + "cold:list LRANGE 0 -1", digestOf + "cold:json JSON.GET",
		digestOf + "paged:list LRANGE 0 -1", digestOf + "paged:stream XRANGE - +", digestOf + "paged:series TS.RANGE - +",
		// The snapshot has the first sealed session, and the log the second.
		"RAFT.ONCE 0000000000000001 1 INCR sealed", "RAFT.ONCE 0000000000000002 1 INCR sealed",
	}
)

// TestStoredDataWithTiering reads the forms that the directories of TestStoredData lack: a thin snapshot with its cold
// files, the timeline of a restore, and sealed sessions. No slot move rewrites the values here, so the
// replies depend on the snapshot. It is recorded along with TestStoredData.
func TestStoredDataWithTiering(t *testing.T) {
	t.Parallel()
	if *record != "" {
		recordTiered(t)
		return
	}
	files, err := filepath.Glob("testdata/stored/tiered*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no data directories: %v", err)
	}
	for _, file := range files {
		version := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(file), "tiered"), ".txt")
		for mode, flags := range map[string][]string{"with tiering": everythingCold, "without": {"--data-tiering", "no"}} {
			t.Run(filepath.Base(file)+" "+mode, func(t *testing.T) {
				t.Parallel()
				n := proc.NewNode(t, "node1", "--log-store", "segments")
				unpack(t, strings.TrimSuffix(file, ".txt")+".tar.gz", n.Dir)
				n.Start(flags...).WaitReady(proc.Timeout)
				if got, want := tieredTranscript(t, n, version), string(readFile(t, file)); got != want {
					t.Errorf("got\n%s\nwant\n%s", got, want)
				}
			})
		}
	}
}

// tieredTranscript has the node's replies and its timeline. version is that of the recording.
func tieredTranscript(t *testing.T, n *proc.Node, version string) string {
	t.Helper()
	cmd := exec.Command(proc.Build(t), "status", "--json", "--node", n.RESP)
	cmd.Env = proc.Environ()
	out, _ := cmd.Output() // the exit status depends on the diagnosis
	var status struct {
		History []struct {
			Number      int
			Parent      string `json:"parent_id"`
			Index       int    `json:"parent_index"`
			Time, Cause string
		}
	}
	proc.Must(t, json.Unmarshal(out, &status))
	reads := slices.Concat(readsOf[14], coldReads)
	if version != "14" {
		reads = append(reads, "HPEXPIRETIME cold:hash FIELDS 2 f g")
	}
	return fmt.Sprintf("%s%+v\n", transcript(t, n, reads), status.History)
}

func recordTiered(t *testing.T) {
	n, file := proc.NewNode(t, "node1", "--log-store", "segments"), filepath.Join(t.TempDir(), "backup.rdb")
	n.Binary = *by
	n.Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "restored", "value")
	runCLI(t, *by, "backup", file, "--node", n.RESP)
	n.Term()
	proc.Must(t, os.RemoveAll(n.Dir))
	runCLI(t, *by, "restore", file, "--node-id", n.ID, "--data-dir", n.Dir, "--log-store", "segments")

	n.Start(everythingCold...).WaitReady(proc.Timeout)
	do := func(lines []string) {
		for _, line := range lines {
			n.MustDo(words(line)...)
		}
	}
	do(slices.Concat(writesOf[14], coldWrites))
	if *record != "14" { // from version 15, the hash goes cold despite its deadline
		do([]string{"HPEXPIREAT cold:hash 4102444800000 FIELDS 1 f"})
	}
	restoreSession(n, 1)
	proc.Eventually(t, proc.Timeout, "nine values to go cold", func() error {
		if info := n.Client().Info(ctx, "memory").Val(); !strings.Contains(info, "cold_keys:9\r") {
			return fmt.Errorf("got %s", info)
		}
		return nil
	})
	n.MustDo("RAFT.SNAPSHOT")
	do(slices.Concat(coldChanges, loggedAt14))
	restoreSession(n, 2)
	answers := tieredTranscript(t, n, *record)
	n.Term()
	if files, _ := filepath.Glob(filepath.Join(n.Dir, "*/snapshots/*.cold/*")); len(files) == 0 {
		t.Fatal("the snapshot has no cold files")
	}
	keepRecording(t, "tiered"+*record, n.Dir, answers)
}

// restoreSession restores a session as raftkv restore does. The session lasts for 30 years, which RAFT.SESSION does not allow.
func restoreSession(n *proc.Node, id uint64) {
	var store replycache.Store
	now := time.Now().UnixMilli()
	store.Open(id, []byte("\x00default"), (30 * 365 * 24 * time.Hour).Milliseconds(), now)
	store.Freeze().Backup(replycache.Scope{Now: now}, func(payload []byte) bool {
		n.MustDo("RAFT.IMPORT", "OPEN", "sessions", "me", "SHARED")
		n.MustDo("RAFT.IMPORT", "RUN", "sessions", "me", 1, "end", importstep.Append(nil, importstep.Replies(payload)))
		n.MustDo("RAFT.IMPORT", "CLOSE", "sessions")
		return true
	})
}
