//go:build nightly

package security

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Below cluster version 13, the entries must stay readable for the previous release.
func TestAuditLogDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	old, n := proc.NewNode(t, "old"), withAuditLog(proc.NewNode(t, "new"))
	old.Binary = proc.BuildVersion12(t)
	c := proc.StartClusterOf(t, old, n)
	dialAs(t, n, "", "").run("FLUSHALL", "ACL SETUSER ann")
	awaitRecords(t, n, "event=flush user=<nil>", "event=request command=flushall user=default", "event=user name=ann", "event=request command=acl|setuser user=default")
	awaitReply(t, n, "OK", "RAFT.TRANSFER", "new")
	awaitReply(t, n, "OK", "FLUSHDB")
	awaitRecords(t, n, "event=flush command=flushdb user=default")
	c.WaitCaughtUp(old)
	old.Term()
	old.Binary = ""
	old.Start().WaitReady(proc.Timeout)
	awaitReply(t, n, "OK", "RAFT.UPGRADE")
	awaitRecords(t, n, fmt.Sprint("event=upgrade from=12 to=", feature.Newest), "event=request command=raft.upgrade outcome=ok user=default", "event=setting name=audit-scripts")
}
