//go:build integration

package imports

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestImportWithFewPermissions(t *testing.T) {
	t.Parallel()
	s, n := proc.ShardedOf(t, proc.StartCluster(t, 1)), node(t)
	source := s.Home.Leader()
	do(t, client(t, source.RESP, 0), "SET a 1", "ACL SETUSER bare on >pw +psync +replconf", "ACL SETUSER reader on >pw +psync +replconf +info +config|get")
	ours := client(t, n.RESP, 0)
	do(t, ours, "ACL SETUSER default -raft.group -cluster -info -raft.import|list")
	start(t, n, saved(t, nodeOrigin(t))).wantExit(0)
	if denials := n.MustDo("ACL", "LOG").([]any); len(denials) != 1 {
		t.Errorf("got ACL denials other than that of INFO: %v", denials)
	}
	do(t, ours, "ACL LOG RESET", "ACL SETUSER default +raft.import")
	run := start(t, n, "redis://reader:pw@"+source.RESP).awaitOutput("Following")
	for _, end := range []*proc.Node{source, n} {
		if denials := end.MustDo("ACL", "LOG").([]any); len(denials) > 0 {
			t.Errorf("got ACL denials without sharding: %v", denials)
		}
	}

	s.Add("g2", 1)
	run.wantExit(1, "sharded RaftKV cluster")
	start(t, n, "redis://bare:pw@"+source.RESP).wantExit(1, "sharded RaftKV cluster")
	if got := n.MustDo("GET", "a"); got != "1" {
		t.Errorf("got %v for a key that the source moves, want 1", got)
	}
	if info := source.MustDo("INFO", "raft").(string); !strings.Contains(info, "raft_group:home") {
		t.Errorf("INFO lacks the group:\n%s", info)
	}
	s.Admin("ACL", "SETUSER", "default", "-raft.group", "-cluster")
	start(t, source, "--flush", writeAOF(t, "SET a 2")).wantExit(1, "cannot list the groups", "NOPERM")
}

func writeAOF(t *testing.T, lines ...string) string {
	w := resp.NewWriter(2, nil)
	for _, line := range lines {
		words := strings.Fields(line)
		w.Array(len(words))
		for _, word := range words {
			w.BulkString(word)
		}
	}
	path := filepath.Join(t.TempDir(), "commands.aof")
	proc.Must(t, os.WriteFile(path, w.Bytes(), 0o600))
	return path
}
