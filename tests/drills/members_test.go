//go:build integration

package drills

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func wantOutput(t *testing.T, args string, exit int, patterns ...string) {
	t.Helper()
	code, out := raftkv(t, strings.Fields(args)...)
	if err := match(out, patterns...); code != exit || err != nil {
		t.Fatalf("raftkv %s: exit %d, want %d: %v\n%s", args, code, exit, err, out)
	}
}

func TestReplaceRunningNode(t *testing.T) {
	t.Parallel()
	d := drill.Start(t, "", drill.NewNodes(t, nil))
	keys := proc.Fill(t, d.Client(), "k", 50)
	old, next := d.Observer, proc.NewNode(t, "node4")
	members := "members --node " + old.RESP
	wantOutput(t, members, 0, old.ID+" leader yes "+old.Raft)
	wantOutput(t, members+" replace "+old.ID, 1, "is running: name a replacement")
	wantOutput(t, members+" remove node9", 1, "no member has the ID node9; the members are node1, node2, node3")
	wantOutput(t, fmt.Sprintf("%s replace %s node4 %s --wait 1s", members, old.ID, next.Raft), 1, "timed out after 1s", old.ID+" is still a member")

	// The node that is replaced is both the leader and the one that the command talks to.
	cmd, await := background(t, "members", "--node", old.RESP, "replace", old.ID, next.ID, next.Raft)
	await("Waiting for node4 to start")
	d.Add(next.Start())
	await("node4 is a voter.*Removed " + old.ID)
	awaitRedundancy(t, next)
	proc.Must(t, cmd.Wait())
	old.Kill()
	d.WaitVoters(3)
	d.WaitCaughtUp(next)
	proc.WantKeys(t, []*proc.Node{next}, keys)

	members = "members --node " + next.RESP
	wantOutput(t, members+" transfer node4", 0, "node4 is the leader", "node4 leader")
	wantOutput(t, members+" transfer", 0, "node4 follower")
}

func TestReplaceLostDisk(t *testing.T) {
	t.Parallel()
	d := drill.DeadNode(t)
	keys := proc.Fill(t, d.Observer.Client(), "k", 50)
	lost, members := d.Node(d.Culprits[0]), "members --node "+d.Observer.RESP
	wantOutput(t, members+" remove "+d.Follower().ID, 1, "would leave no quorum.*first start or remove "+lost.ID)
	wantOutput(t, members+" transfer "+lost.ID, 1, "not a running voter")

	proc.Must(t, os.RemoveAll(lost.Dir))
	cmd, await := background(t, "members", "--node", d.Observer.RESP, "replace", lost.ID)
	await("removed first.*Removed " + lost.ID + ".*Waiting for " + lost.ID + " to start")
	lost.Start()
	await(lost.ID + " is a voter")
	awaitRedundancy(t, lost)
	proc.Must(t, cmd.Wait())
	d.WaitCaughtUp(lost)
	proc.WantKeys(t, []*proc.Node{lost}, keys)

	learner := proc.NewNode(t, "node4").Start()
	wantOutput(t, members+" add --learner node4 "+learner.Raft, 0, "node4 learner no")
	wantOutput(t, members+" add node4 "+learner.Raft, 0, "node4 follower yes")
	wantOutput(t, members+" remove node4", 0, "Removed node4. You can stop it now")
}

// Every client subcommand gets the address, the password and the certificates from --config.
func TestClientsShareConfig(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	wantOutput(t, "certs --node-id node1 --client app --dir "+dir, 0)
	n, yaml, conf := proc.NewNode(t, "node1"), filepath.Join(dir, "node.yaml"), filepath.Join(dir, "redis.conf")
	settings := fmt.Sprintf("http-addr: %s\nrequirepass: secret\ntls-ca-cert-file: %s/ca.crt\ntls-cert-file: %[2]s/node1.crt\ntls-key-file: %[2]s/node1.key\n", n.HTTP, dir)
	_, port, _ := strings.Cut(n.RESP, ":")
	proc.Must(t, os.WriteFile(yaml, []byte(settings+"resp-addr: "+n.RESP+"\n"), 0o600))
	proc.Must(t, os.WriteFile(conf, []byte(strings.ReplaceAll(settings, ": ", " ")+"port 0\ntls-port "+port+"\n"), 0o600))
	n.Start("--config", yaml)
	wantOutput(t, "health --ready --wait 1m --config "+yaml, 0, "ready")
	backup := filepath.Join(dir, "backup.rdb")
	flags := fmt.Sprintf("--node redis://:secret@%s --cacert %s/ca.crt --cert %[2]s/client-app.crt --key %[2]s/client-app.key", n.RESP, dir)
	for _, access := range []string{"--config " + yaml, "--config " + conf, flags} {
		wantOutput(t, "members "+access, 0, "node1 leader")
		wantOutput(t, "top "+access, 0, "node1 leader")
		wantOutput(t, "health --ready "+access, 0, "ready")
		wantOutput(t, "backup "+backup+" "+access, 0)
		wantOutput(t, "import "+backup+" "+access, 0)
	}
	wantOutput(t, "restore "+backup+" --flush --config "+yaml, 2, "--node")
	wantOutput(t, "restore "+backup+" --config "+yaml+" --node "+n.RESP, 0)
	wantOutput(t, "status "+strings.Replace(flags, "secret", "wrong", 1), 1, "WRONGPASS")
	wantOutput(t, "status --node "+n.RESP, 1, "TLS")
}

// awaitRedundancy polls, because a node that has just joined may still be connecting to its peers.
func awaitRedundancy(t *testing.T, n *proc.Node) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "a failure to be tolerated", proc.WithBackoff(func() error {
		_, out := raftkv(t, "status", "--node", n.RESP)
		return match(out, "tolerates 1 more failure")
	}))
}
