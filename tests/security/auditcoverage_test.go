//go:build integration

package security

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestAuditLogOfCopiesAndAdministration(t *testing.T) {
	t.Parallel()
	n := withAuditLog(proc.NewNode(t, "node1")).Start().WaitReady(proc.Timeout)
	awaitReply(t, n, "OK", "SET", "k", "v")
	// The backup comes first, because a node refuses it during two other transfers.
	httpDo(t, n, "GET", "/backup", "", "", "")
	httpDo(t, n, "GET", "/backup?for=nothing", "", "", "")
	for _, command := range []string{"SYNC", "PSYNC ? -1", "MONITOR"} { // the connections stay open
		proc.Must(t, dialAs(t, n, "", "").Send(command+"\r\n"))
	}
	feed, err := http.Get(n.URL("/changes"))
	proc.Must(t, err)
	defer feed.Body.Close()
	awaitRecords(t, n, "command=sync outcome=started user=default", "command=psync outcome=started", "command=monitor outcome=ok")
	dialAs(t, n, "", "").run("ACL LOG", "CONFIG GET port", "CLIENT LIST", "ACL LOG RESET", "CLIENT KILL ID 123456", "CLIENT PAUSE 1", "SAVE", "SLOWLOG RESET",
		"FT.CREATE idx SCHEMA a TAG", "FT.ALTER idx SCHEMA ADD b TAG", "MULTI", "FT.ALIASADD other idx", "EXEC", "FT.DROPINDEX idx", "CONFIG RESETSTAT")
	awaitRecords(t, n, "command=config|resetstat", "command=client|kill", "command=client|pause", "command=save", "command=slowlog|reset",
		"event=index command=ft.create name=idx user=default", "event=index command=ft.alter user=default",
		"event=index command=ft.aliasadd name=other user=default", "event=index command=ft.dropindex user=default")
	var got []string
	for _, r := range auditRecords(t, auditPath(n), "event=request user=default") {
		if command := r["command"].(string); strings.Contains(command, "/") || slices.Contains([]string{"acl|log", "config|get", "client|list"}, command) {
			got = append(got, command+" "+r["outcome"].(string))
		}
	}
	slices.Sort(got)
	if want := []string{"GET /backup failed", "GET /backup ok", "GET /backup started", "GET /changes started", "acl|log ok"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	// A session command is audited by its category. A data command in @admin needs a record from the state
	// machine, so a new one must be listed.
	replicated, unused := []string{"raft.import|open", "raft.import|clear", "raft.import|close"}, slices.Clone(auditlog.Exempt)
	category := n.MustDo("ACL", "CAT", "admin").([]any)
	for _, d := range commands(t, n) {
		name := strings.Join(d.words, "|")
		switch admin := slices.Contains(category, any(name)); {
		case admin && slices.Contains(unused, name):
			unused = slices.DeleteFunc(unused, func(other string) bool { return other == name })
		case admin && (strings.Contains(d.flags, "write") || strings.Contains(d.flags, "readonly")) && !slices.Contains(replicated, name):
			t.Errorf("%s is an administrative data command without a record", name)
		case !admin && strings.HasPrefix(name, "raft.") && !strings.HasSuffix(name, "help") && !slices.Contains(clientCommands, name):
			t.Errorf("%s is neither for ordinary clients nor declared as administrative", name)
		}
	}
	if len(unused) > 0 {
		t.Errorf("these exempt names are no administrative commands: %s", unused)
	}
}

// clientCommands are our own commands that are not administrative.
var clientCommands = []string{"raft.fence", "raft.level", "raft.node", "raft.once", "raft.read", "raft.session"}
