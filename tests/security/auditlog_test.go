//go:build integration

package security

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

func auditPath(n *proc.Node) string { return filepath.Join(filepath.Dir(n.Dir), "audit.log") }

func withAuditLog(n *proc.Node) *proc.Node {
	n.Flags = append(n.Flags, "--audit-log", auditPath(n))
	return n
}

// auditRecords returns the records in a file that have all the given name=value pairs.
func auditRecords(t *testing.T, path, pairs string) (found []map[string]any) {
	t.Helper()
	text, _ := os.ReadFile(path) // it may not exist yet
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(line, "\n") || !strings.HasPrefix(line, `{"log":"audit"`) {
			continue
		}
		var r map[string]any
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if !slices.ContainsFunc(strings.Fields(pairs), func(pair string) bool {
			name, value, _ := strings.Cut(pair, "=")
			return fmt.Sprint(r[name]) != value
		}) {
			found = append(found, r)
		}
	}
	return found
}

// awaitRecords waits for a record for each list of pairs. A record with a user must also have an address.
func awaitRecords(t *testing.T, n *proc.Node, wants ...string) {
	t.Helper()
	for _, pairs := range wants {
		proc.Eventually(t, proc.Timeout, n.ID+" records "+pairs, func() error {
			found := auditRecords(t, auditPath(n), pairs)
			if len(found) == 0 {
				return fmt.Errorf("got %v", auditRecords(t, auditPath(n), strings.Fields(pairs)[0]))
			}
			if address, _ := found[0]["address"].(string); found[0]["user"] != nil && !strings.HasPrefix(address, "127.0.0.1:") {
				t.Errorf("no address in %v", found[0])
			}
			return nil
		})
	}
}

func (c *client) run(commands ...string) string {
	return c.send(strings.Join(commands, "\r\n") + "\r\n")
}

const library = `"#!lua name=lib\nredis.register_function('f', function() return 'hush' end)"`

// The client uses nodes that keep no audit log, and that are dead when the records are read.
func TestAuditLogOfChanges(t *testing.T) {
	t.Parallel()
	keeper := withAuditLog(proc.NewNode(t, "keeper", "--leader-priority", "0"))
	forwarder := proc.NewNode(t, "forwarder", "--follower-mode", "forward")
	redirector := proc.NewNode(t, "redirector")
	c := proc.StartClusterOf(t, proc.NewNode(t, "leader", "--leader-priority", "9"), keeper, forwarder, redirector)
	leader := c.Node("leader")
	awaitRecords(t, keeper, "event=setting name=audit-scripts value=yes", "event=member action=add name=redirector")
	for i, n := range []*proc.Node{leader, forwarder, redirector} {
		user, other := fmt.Sprint("u", i), fmt.Sprint("v", i)
		leader.MustDo("ACL", "SETUSER", user, "on", ">hush", "~*", "&*", "+@all")
		dialAs(t, leader, "", "").run("SELECT 5", "SET k hush")
		boss := dialAs(t, n, user, "hush")
		got := boss.run("RAFT.IMPORT OPEN job hush SHARED", `RAFT.IMPORT CLEAR job hush 1 p 32 0 16383 ""`, "RAFT.IMPORT CLOSE job",
			"ACL SETUSER "+other+" on >hush ~* +@all", "FLUSHALL", "RAFT.FENCE SWAPDB 1 2", `EVAL "redis.call('flu'..'shdb') return 'hush'" 0`,
			"FUNCTION LOAD "+library, "FUNCTION DELETE lib", fmt.Sprint("CONFIG SET maxmemory-samples ", 6+i), "RAFT.TOKEN CREATE", "RAFT.TOKEN OFF",
			"MULTI", "SELECT 3", "FLUSHDB", "AUTH "+other+" hush", "FLUSHDB", "EXEC")
		if strings.Contains("\n"+got, "\n-") {
			t.Fatalf("%s: got %q", n.ID, got)
		}
		if code, body := httpDo(t, n, "POST", "/leave", `{"node_id":"nobody"}`, user, "hush"); code == http.StatusOK {
			t.Errorf("removing an unknown node: %s", body)
		}
	}
	if code, body := httpDo(t, forwarder, "POST", "/leave", `{"node_id":"redirector"}`, "u1", "hush"); code != http.StatusOK {
		t.Fatalf("POST /leave: %d %s", code, body)
	}
	c.WaitCaughtUp(keeper)
	for _, n := range []*proc.Node{leader, forwarder, redirector} {
		n.Kill()
	}
	for i := range 3 {
		for _, pairs := range []string{
			fmt.Sprintf("event=user action=add name=v%d passwords_changed=true", i), "event=flush command=flushall", "event=flush command=swapdb db=1 other_db=2",
			"event=flush command=flushdb via=script", "event=function action=add library=lib", "event=function action=remove library=lib",
			fmt.Sprint("event=setting scope=cluster name=maxmemory-samples value=", 6+i), "event=import action=open name=job", "event=import action=clear slots=0-16383",
			"event=flush via=import", "event=import action=close", "event=token action=add", "event=token action=off", "event=flush db=3",
		} {
			awaitRecords(t, keeper, fmt.Sprintf("%s outcome=ok user=u%d", pairs, i))
		}
		awaitRecords(t, keeper, fmt.Sprint("event=flush db=3 user=v", i))
	}
	awaitRecords(t, keeper, "event=member action=remove name=redirector user=u1")
	if text := read(t, auditPath(keeper)); strings.Contains(text, "hush") || strings.Contains(text, system.HashToken("hush")) {
		t.Errorf("got a secret in %s", text)
	}
}

func TestAuditLogOfAccess(t *testing.T) {
	t.Parallel()
	n := withAuditLog(proc.NewNode(t, "node1", "--requirepass", password))
	follower := proc.NewNode(t, "node2", "--requirepass", password, "--leader-priority", "0", "--forward-addr", ports.Free(t))
	n.Password, follower.Password = password, password
	proc.StartClusterOf(t, n, follower)
	n.MustDo("ACL", "SETUSER", "app", "on", ">hush", "~app:*", "+@all", "-@admin", "-info", "-dump", "-time")
	dialAs(t, n, "", "").last("GET k", "AUTH hush hush", "AUTH app hush2", "AUHT hush", "HELLO 2 AUTH app hush", "SET other hush", "PUBLISH news hush",
		"CONFIG SET requirepass hush", `EVAL "redis.call('get','scripted')" 0`, "SORT app:1 BY x*", "MULTI", "GET queued", "EXEC")()
	dialAs(t, follower, "app", "hush").run(`EVAL "redis.call('get','forwarded')" 0`)
	dialAs(t, n, "app", "hush").run(`EVAL "for i=1,130 do redis.pcall('get','loop') end" 0`)
	for _, path := range []string{"/key/web", "/metrics", "/changes"} {
		httpDo(t, n, "GET", path, "", "app", "hush")
	}
	httpDo(t, n, "GET", "/status", "", "hush", "hush")
	for _, form := range []string{`{"user":"app","password":"hush"}`, `{"user":"app","password":"hush2"}`} {
		r, err := http.NewRequestWithContext(ctx, "POST", n.URL("/console/api/login"), strings.NewReader(form))
		proc.Must(t, err)
		r.Header = http.Header{"Origin": {n.URL("")}, "Content-Type": {"application/json"}, "Console-Session": {"none"}}
		res, err := http.DefaultClient.Do(r)
		proc.Must(t, err)
		res.Body.Close()
	}
	n.MustDo("CONFIG", "SET", "timeout", "77", "masterauth", "hush")
	standalone := &proc.Node{RESP: follower.Flags[slices.Index(follower.Flags, "--forward-addr")+1]}
	dialAs(t, standalone, "default", password).run("CONFIG SET timeout 88")
	awaitRecords(t, n,
		"event=denied reason=login object=get", "event=login method=auth outcome=failed reason=unknown-user user=<nil>",
		"event=login method=auth outcome=failed reason=wrong-password user=app", "event=login method=hello outcome=ok user=app",
		"event=denied user=app reason=key object=other context=toplevel", "event=denied user=app reason=channel object=news",
		"event=denied user=app reason=command object=config|set", "event=denied user=app object=scripted context=lua",
		"event=denied user=app object=forwarded context=lua", "event=denied user=app reason=pattern", "event=denied user=app object=queued context=multi",
		"event=denied user=app object=web", "event=denied user=app object=info context=http", "event=denied user=app object=dump context=http",
		"event=login method=http outcome=ok user=app", "event=login method=http outcome=failed user=<nil>",
		"event=login method=console outcome=ok user=app", "event=login method=console outcome=failed user=app",
		"event=setting scope=node name=timeout value=77 user=default", "event=setting scope=node name=masterauth", "event=setting scope=node name=timeout value=88 user=default",
		"event=request command=acl|setuser user=default", "event=dropped denials=2")
	if text := read(t, auditPath(n)); strings.Contains(text, "hush") {
		t.Errorf("got a secret in %s", text)
	}
}

func TestAuditLogOfConfiguredUsers(t *testing.T) {
	t.Parallel()
	n := withAuditLog(proc.NewNode(t, "node1"))
	n.Start().WaitReady(proc.Timeout).Term()
	awaitRecords(t, n, "event=configured-user name=default passwords=0")

	n.Password = password
	n.Start("--requirepass", password, "--aclfile", aclFile(t, "rescue")).WaitReady(proc.Timeout)
	n.MustDo("ACL", "SETUSER", "default", "-keys")
	n.MustDo("ACL", "SETUSER", "rescue", "-keys")
	awaitRecords(t, n, "event=configured-user name=default passwords=1", "event=configured-user name=rescue",
		"event=user name=default action=update passwords_changed=false", "event=user name=rescue action=update passwords_changed=false")
	if text := read(t, auditPath(n)); strings.Contains(text, password) || strings.Contains(text, "#") {
		t.Errorf("got a secret in %s", text)
	}
}

func TestAuditLogOmitsRequestsWithoutEffect(t *testing.T) {
	t.Parallel()
	sentinel := &proc.Node{RESP: ports.Free(t)}
	n := withAuditLog(proc.NewNode(t, "node1", "--sentinel-addr", sentinel.RESP)).Start().WaitReady(proc.Timeout)
	n.MustDo("RAFT.UPGRADE", "DRYRUN")
	step := `RAFT.IMPORT CLEAR job me 1 p 32 0 16383 ""`
	dialAs(t, n, "", "").run(step, "RAFT.IMPORT OPEN job me SHARED", step, step, "RAFT.IMPORT CLEAR job other 2 p 32 0 16383 x", "RAFT.IMPORT CLOSE job", "RAFT.IMPORT CLOSE job")
	dialAs(t, sentinel, "", "").run("SENTINEL FAILOVER unknown")
	awaitRecords(t, n, "event=request command=sentinel|failover outcome=failed user=default")
	if got := auditRecords(t, auditPath(n), "command=raft.upgrade"); len(got) > 0 {
		t.Errorf("a dry run is recorded as an upgrade: %v", got)
	}
	var got []string
	for _, r := range auditRecords(t, auditPath(n), "event=import") {
		got = append(got, fmt.Sprint(r["action"], " ", r["outcome"]))
	}
	if want := []string{"open ok", "clear ok", "clear failed", "close ok"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAuditLogAcrossRestarts(t *testing.T) {
	t.Parallel()
	n := withAuditLog(proc.NewNode(t, "node1")).Start().WaitReady(proc.Timeout)
	for i := range 6 {
		n.MustDo("ACL", "SETUSER", fmt.Sprint("u", i))
		if i%2 == 1 {
			n.MustDo("RAFT.SNAPSHOT")
		}
		n.Kill()
		n.Start().WaitReady(proc.Timeout)
	}
	n.Term()
	if got := auditRecords(t, auditPath(n), "event=user user=default"); len(got) != 6 || len(auditRecords(t, auditPath(n), "event=gap")) > 0 {
		t.Errorf("want 6 users and no gap, got %s", read(t, auditPath(n)))
	}
	if text := read(t, auditPath(n)); strings.Contains(text, `"time":"1970`) || strings.Contains(text, `"upgrade"`) {
		t.Errorf("the bootstrap has no time, or counts as an upgrade: %s", text)
	}

	n.Start().WaitReady(proc.Timeout)
	awaitRecords(t, n, "event=stop")
	proc.Must(t, os.Rename(auditPath(n), auditPath(n)+".1"))
	n.MustDo("FLUSHALL")
	awaitRecords(t, n, "event=flush")
	n.MustDo("RAFT.SNAPSHOT")
	late := withAuditLog(proc.NewNode(t, "late", "--join", n.Raft)).Start()
	proc.ClusterOf(t, n, late).WaitVoters(2)
	awaitRecords(t, late, "event=gap reason=snapshot from=1")
	awaitRecords(t, n, "event=roles voters=[node1] learners=[late]")

	backup := filepath.Join(t.TempDir(), "backup.rdb")
	mustRun(t, "backup", "--node", n.RESP, backup)
	late.Kill()
	n.Kill()
	mustRun(t, "recover", "--yes", "--data-dir", n.Dir)
	awaitRecords(t, n.Start(), "event=recover")
	restored := withAuditLog(proc.NewNode(t, "restored"))
	mustRun(t, "restore", "--node-id", restored.ID, "--data-dir", restored.Dir, backup)
	awaitRecords(t, restored.Start(), "event=restore")
}

func TestAuditLogOfGroups(t *testing.T) {
	t.Parallel()
	home := withAuditLog(proc.NewNode(t, "node1"))
	s := proc.ShardedOf(t, proc.StartClusterOf(t, home))
	g2 := s.Add("g2", 1).Nodes[0]
	s.WaitBalanced()
	dialAs(t, g2, "", "").run("ACL SETUSER ann", "FUNCTION LOAD "+library, "RAFT.TOKEN CREATE")
	awaitRecords(t, home, "event=group action=add name=g2 user=default", "event=slots action=plan group=g2 user=default", "event=slots action=give group=g2",
		"event=user name=ann user=default", "event=function library=lib user=default", "event=token action=add user=default")
}

func TestAuditLogOfDroppedDocuments(t *testing.T) {
	t.Parallel()
	c := proc.StartClusterOf(t, withAuditLog(proc.NewNode(t, "node1")), withAuditLog(proc.NewNode(t, "node2")))
	c.Leader().MustDo("ACL", "SETUSER", "ann", "on", ">pw", "~*", "+@all")
	ann := dialAs(t, c.Follower(), "ann", "pw")
	for _, name := range []string{"atomic", "strides"} {
		if got := ann.run("FT.CREATE "+name+" SCHEMA t TAG", "FT.DROPINDEX "+name+" DD"); got != "+OK\r\n+OK\r\n" {
			t.Fatalf("%s: got %q", name, got)
		}
		for _, n := range c.Nodes {
			awaitRecords(t, n, "event=flush command=ft.dropindex user=ann name="+name)
			n.AwaitLog(t, `\"`+name+`\" DD" index=`)
		}
		c.Leader().MustDo("SETRANGE", "large", 9<<20, "x") // too much data for one entry
		c.WaitCaughtUp(c.Follower())
	}
	if got := strings.Count(fmt.Sprint(c.Follower().MustDo("RAFT.INSPECT", "EVENTS")), "ann"); got < 3 {
		t.Errorf("%d events name the user, want one for its creation and one for each drop", got)
	}
}

func TestAuditLogOnAFullDisk(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", "--audit-log", "/dev/full").Start().WaitReady(proc.Timeout)
	dialAs(t, n, "", "").run(slices.Repeat([]string{"AUTH nobody x"}, 3000)...)
	n.MustDo("FLUSHALL")
	n.MustDo("RAFT.SNAPSHOT")
	awaitReply(t, n, "[audit-log]", "RAFT.DOCTOR")
	if _, body := httpDo(t, n, "GET", "/metrics", "", "", ""); !strings.Contains(body, "raftkv_audit_log_failing 1") || !strings.Contains(body, "raftkv_audit_log_records_total 0") {
		t.Errorf("the metrics do not show the failure: %s", body)
	}
	n.Term()
	n.Flags = []string{"--audit-log", "stdout"}
	n.Start().AwaitLog(t, `"event":"gap"`, `"reason":"snapshot"`)
}

func TestAuditLogOfAPromotion(t *testing.T) {
	t.Parallel()
	old := proc.StartCluster(t, 1)
	west := withAuditLog(proc.NewNode(t, "west", "--learner", "--join", old.Nodes[0].Raft)).Start()
	old.WaitCaughtUp(west)
	old.Nodes[0].Kill()
	mustRun(t, "promote", "--isolated", west.RESP)
	c := proc.ClusterOf(t, west, proc.NewNode(t, "east", "--join", west.Raft).Start())
	c.WaitVoters(2)
	follower := c.Follower()
	awaitReply(t, follower, "OK", "RAFT.PROMOTE", "FORGET", "node1")
	awaitReply(t, follower, "OK", "RAFT.DEMOTE", follower.ID)
	awaitRecords(t, west, "event=promote user=default", "event=notice name=node1 user=default", "event=member learner=true user=default name="+follower.ID)
}
