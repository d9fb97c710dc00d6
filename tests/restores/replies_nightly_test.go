//go:build nightly

package restores

import (
	"bytes"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestRestrictedUserRestoresWhatTheClusterTakes(t *testing.T) {
	t.Parallel()
	source := start(t)
	source.MustDo("RAFT.ONCE", source.MustDo("RAFT.SESSION"), 1, "INCR", "app:n")
	plain := backUp(t, source)
	content := readBackup(t, source)
	source.MustDo("TS.ADD", "app:series", 1, 1)
	withSeries := backUp(t, source)

	const addUser = "ACL SETUSER loader on >secret ~app:* +raft.import +@write"
	asLoader := func(n *proc.Node) string { return "--node=redis://loader:secret@" + n.RESP }
	wantReply(t, source, "OK", addUser)
	unchecked := tool(t, bytes.NewReader(content), "restore", "-", "--force", "--replace", asLoader(source))
	proc.Must(t, match(unchecked, "^0:.*may not write all keys.*Loaded 1 key"))

	n := proc.NewNode(t, "older")
	for _, binary := range []string{proc.BuildVersion13(t), proc.Build(t)} {
		n.Binary = binary
		wantReply(t, n.Start().WaitReady(proc.Timeout), "OK", addUser)
		wantTool(t, "0:.*skipping the file's sessions.*raftkv upgrade.*Loaded 1 key", "restore", plain, "--replace", asLoader(n))
		wantTool(t, `1:.*Skipped.*"app:series".*raftkv upgrade.*Loaded 1 key`, "restore", withSeries, "--replace", asLoader(n))
		n.Term()
	}
}
