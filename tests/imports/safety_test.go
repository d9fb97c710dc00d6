//go:build integration

package imports

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
)

func TestScanFindsDatabasesThatInfoOmits(t *testing.T) {
	t.Parallel()
	source, n := nodeOrigin(t), node(t)
	do(t, client(t, source.Addr, 0), "SET a 1")
	do(t, client(t, source.Addr, 15), "SET b 2")
	url := newProxy(t, source.Addr, withoutInfo)
	start(t, nil, "--check", url).awaitOutput("sampled: 2.")
	start(t, n, "--cut-over", "--allow-loss", url).wantExit(0, "may be missing data (writes to the source during the pass or after it)")
	wantSameKeys(t, n, source.Addr)
}

// The cluster keeps its keys and accepts writes.
func TestEarlyFailureLeavesTheClusterAlone(t *testing.T) {
	t.Parallel()
	source, n := nodeOrigin(t), node(t)
	do(t, client(t, source.Addr, 0), "SET theirs 1")
	ours := client(t, n.RESP, 0)
	file := "REDIS0018\x00\x01k\x01v\x63"
	for i, c := range []struct{ command, reply, wantText string }{
		{"PSYNC", fmt.Sprintf("+FULLRESYNC id 0\r\n$%d\r\n%s", len(file), file), "unknown value type 99"},
		{"PSYNC", "+NONSENSE\r\n", "unexpected PSYNC reply"},
		{"DUMP", "-NOPERM no DUMP\r\n", "no DUMP"},
	} {
		url := newProxy(t, source.Addr, func(line string) string {
			if strings.HasPrefix(line, c.command) {
				return c.reply
			}
			return withoutInfo(line)
		})
		start(t, n, "--flush", url).wantExit(1, c.wantText, "The cluster is unchanged")
		if got := do(t, ours, "INCR ours"); got != int64(i+1) {
			t.Errorf("%s: INCR returns %v, want %d", c.wantText, got, i+1)
		}
	}
}

// --check and the import agree on payloads from a newer server.
func TestPayloadsFromNewerServer(t *testing.T) {
	t.Parallel()
	source, n := nodeOrigin(t), node(t)
	old := client(t, source.Addr, 0)
	do(t, old, "HSET template f v", library)
	functions := do(t, old, "FUNCTION DUMP").(string)
	replies := map[string]string{
		"DUMP template": bulk(string(rdb.Seal([]byte("\x1f\x01\x01\x01f\x01v"), 15))),
		"DUMP unknown":  bulk(string(rdb.Seal([]byte("\x63"), 15))),
		"FUNCTION DUMP": bulk(string(rdb.Seal([]byte(functions[:len(functions)-10]), 15))),
	}
	url := newProxy(t, source.Addr, func(line string) string { return cmp.Or(replies[line], withoutInfo(line)) })
	start(t, nil, "--check", url).wantExit(0)
	run := start(t, n, url).awaitOutput("Pass 1 copied 1 key")
	wantSameKeys(t, n, source.Addr)
	do(t, old, "SET unknown 1")
	start(t, nil, "--check", url).wantExit(1, `"unknown"`)
	run.awaitOutput(`"unknown"`).kill()
	start(t, n, "--abort").wantExit(0)
	do(t, client(t, n.RESP, 0), "FCALL seven 0")
}
