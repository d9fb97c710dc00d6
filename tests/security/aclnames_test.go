//go:build integration

package security

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// exporterRules are those that redis_exporter recommends for Redis 8.8 or later.
	exporterRules = "-@all +@connection +memory -readonly +strlen +config|get +xinfo +pfcount -quit +zcard +type +xlen -readwrite " +
		"-command +command|info +client -wait +scard +llen +hlen +arcount +get +eval +slowlog +cluster|info +cluster|slots " +
		"+cluster|nodes -hello -echo +info +latency +scan -reset -auth -asking"
	newerRules = "+@all -@array -vadd -acl|setrole -@pathhash -commandlog|reset"
	newerUsers = "user exporter on >pw " + exporterRules + "\nuser app on >pw ~* " + newerRules + "\nuser picky on >pw (~k +get +vsim)\n"
)

func TestRulesNameCommandsOfNewerServers(t *testing.T) {
	t.Parallel()
	file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), newerUsers)
	conf := writeACL(t, filepath.Join(t.TempDir(), "redis.conf"), newerUsers)
	fromFile := proc.NewNode(t, "node1", "--aclfile", file).Start().WaitReady(proc.Timeout)
	fromDirectives := proc.NewNode(t, "node1", "--config", conf).Start().WaitReady(proc.Timeout)
	fromCommands := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	for line := range strings.Lines(newerUsers) {
		converse(t, dialRaw(t, fromCommands), "ACL SETUSER "+strings.TrimSpace(strings.TrimPrefix(line, "user ")))
	}
	want := fmt.Sprint(fromFile.MustDo("ACL", "LIST"))
	if !strings.Contains(want, exporterRules) || !strings.Contains(want, newerRules) {
		t.Errorf("ACL LIST lacks rules: %s", want)
	}
	converse(t, dialRaw(t, fromFile), "ACL SAVE", "ACL DELUSER app exporter", "ACL LOAD")
	for _, n := range []*proc.Node{fromFile, fromDirectives, fromCommands} {
		restart(n)
		awaitReply(t, n, want, "ACL", "LIST")
		converse(t, dialRaw(t, n), "AUTH exporter pw", "INFO", "AUTH app pw", "SET k v", "AUTH picky pw", "GET k")
	}
}

// The previous release denies a user all commands if a rule names one that it does not know.
func TestNewerRuleNamesStayOutOfTheLogUntilFinalized(t *testing.T) {
	t.Parallel()
	previous := proc.BuildPrevious(t)
	home := proc.NewNode(t, "node1")
	home.Binary = previous
	s := proc.ShardedOf(t, proc.StartClusterOf(t, home))
	home.Term()
	home.Binary = ""
	home.Start("--aclfile", writeACL(t, filepath.Join(t.TempDir(), "users.acl"), newerUsers)).WaitReady(proc.Timeout)
	if _, err := home.Do("ACL", "SETUSER", "other", "-vadd"); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("a newer name before finalizing: got %v", err)
	}
	home.MustDo("ACL", "SETUSER", "exporter", "+ping")

	old := proc.NewNode(t, "node2", "--group", "g2")
	old.Binary = previous
	s.Groups["g2"] = proc.StartClusterOf(t, old)
	s.Admin("RAFT.GROUP", "ADD", "g2", old.Raft)
	awaitReply(t, old, "OK", "ACL", "DRYRUN", "app", "SET", "k", "v")
	awaitReply(t, old, "OK", "ACL", "DRYRUN", "picky", "GET", "k")
	if got := fmt.Sprint(old.MustDo("ACL", "LIST")); !strings.Contains(got, "+hlen +get") {
		t.Errorf("the previous release has the users %s", got)
	}
	awaitReply(t, home, "OK", "ACL", "DRYRUN", "app", "SET", "k", "v")
}
