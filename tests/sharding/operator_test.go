//go:build integration

package sharding

import (
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// operator uses the command line and the HTTP port of one node.
type operator struct {
	t    *testing.T
	node *proc.Node
}

// run repeats a command until it exits with the given code and prints all of want.
func (o operator) run(line string, code int, want ...string) (text string) {
	o.t.Helper()
	proc.Eventually(o.t, proc.Timeout, "raftkv "+line, func() error {
		cmd := exec.Command(proc.Build(o.t), append(strings.Fields(line), "--node", o.node.RESP)...)
		cmd.Env = proc.Environ()
		out, err := cmd.CombinedOutput()
		text = strings.Join(strings.Fields(string(out)), " ")
		for _, part := range want {
			if !strings.Contains(text, part) || code != anyExitCode && cmd.ProcessState.ExitCode() != code {
				return fmt.Errorf("got %v, want exit status %d and %q in:\n%s", err, code, part, out)
			}
		}
		return nil
	})
	return text
}

// anyExitCode is for verdicts that depend on the machine's disk.
const anyExitCode = -1

func (o operator) get(path string, want ...string) string {
	o.t.Helper()
	client, done := o.node.HTTPClient()
	defer done()
	res, err := client.Get(o.node.URL(path))
	proc.Must(o.t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	proc.Must(o.t, err)
	for _, part := range want {
		if !strings.Contains(string(body), part) {
			o.t.Errorf("GET %s lacks %s:\n%s", path, part, body)
		}
	}
	return string(body)
}

func TestOperatorAddsAndRemovesAGroup(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1, "--move-rate", "0"))
	home, g2 := operator{t, s.Home.Leader()}, operator{t, s.StartGroup("g2", 1).Leader()}
	wantOneGroup := func() {
		t.Helper()
		home.run("group list", 0, "one group")
		if text := home.run("status", anyExitCode, "the cluster") + home.get("/status"); strings.Contains(text, "group") || strings.Contains(home.get("/metrics"), "raftkv_group") {
			t.Errorf("the status or the metrics of one group mention groups: %s", text)
		}
	}
	wantOneGroup()
	g2.run("status", 5, "Group g2 is waiting", "raftkv group add g2 "+g2.node.Raft)
	home.run("group add g3 "+g2.node.Raft, 1, "not a node of group g3")
	home.run("group --wait 1s add g2 "+g2.node.Raft, 1, "0%, slots to move: 8,192", "move-rate is 0", "continues in the background")
	home.get("/metrics", `raftkv_group_leaving_slots{raftkv_group="home"} 8192`, `raftkv_raft_role{raftkv_group="home",role="leader"} 1`)
	s.Admin("CONFIG", "SET", "move-rate", "32mb")
	home.run("group --wait 1m add g2 "+g2.node.Raft, 0, "g2 active node1 1/1 8,192 0", "8192-16383")
	home.get("/status", `"group":"home"`, `"ranges":[[8192,16383]]`)
	events := fmt.Sprint(home.node.MustDo("RAFT.INSPECT", "EVENTS"))
	if strings.Count(events, `"sharding"`) != 3 || !strings.Contains(events, "group g2 added") || !strings.Contains(events, "rebalancing finished") {
		t.Errorf("want events for the new group, and for the start and end of the rebalance: %s", events)
	}
	home.run("members remove node9", 1, "For another group")
	home.run("group move 0 9 LICENSE Makefile", 2, "with the quotes")
	g2.run("group move 0 9 g2 --wait 1m", 0, " 0-9 ")

	g2.node.Kill()
	home.run("status", 6, "group g2 cannot commit writes", "group-unreachable", g2.node.RESP)
	home.get("/metrics", `raftkv_cluster_verdict{raftkv_group="home",verdict="unavailable"} 0`)
	g2.node.Start().WaitReady(proc.Timeout)
	g2.run("group remove g2 --wait 1m", 0, "Removed group g2")
	g2.run("status", 5, "Group g2 was removed")
	wantOneGroup()
}

// As in a pod of the Helm chart, the certificate covers neither loopback nor the advertised host.
func TestCommandsAcceptTheNodesOwnCertificate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	proc.Must(t, exec.Command(proc.Build(t), "certs", "--dir", dir, "--node-id", "node1,other", "--host", "nodes.invalid").Run())
	n := proc.NewNode(t, "node1", "--tls-cert-file", file("node1.crt"), "--tls-key-file", file("node1.key"), "--tls-ca-cert-file", file("ca.crt")).Start()
	for _, tt := range []struct{ command, id, want string }{
		{"group", "node1", "one group"},
		{"members", "node1", "leader"},
		{"group", "other", "failed to verify certificate"},
	} {
		proc.Eventually(t, proc.Timeout, "raftkv "+tt.command, func() error {
			cmd := exec.Command(proc.Build(t), tt.command, "list")
			cmd.Env = append(proc.Environ(), "RAFTKV_RESP_ADDR="+n.RESP, "RAFTKV_TLS_CA_CERT_FILE="+file("ca.crt"),
				"RAFTKV_TLS_CERT_FILE="+file(tt.id+".crt"), "RAFTKV_TLS_KEY_FILE="+file(tt.id+".key"))
			if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), tt.want) {
				return fmt.Errorf("got %q, want %q", out, tt.want)
			}
			return nil
		})
	}
}
