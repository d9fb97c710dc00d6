//go:build integration

package security

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// wantLogin checks whether a node accepts a password.
func wantLogin(t *testing.T, n *proc.Node, user, password string, want bool) {
	t.Helper()
	c := dialAs(t, n, "", "")
	defer c.Close()
	if got := c.last("AUTH " + user + " " + password)(); (got == "+OK\r\n") != want {
		t.Fatalf("%s: AUTH %s %s got %q, want success: %v", n.ID, user, password, got, want)
	}
}

func wantConfig(t *testing.T, n *proc.Node, name, want string) {
	t.Helper()
	if got, err := n.Client().ConfigGet(ctx, name).Result(); got[name] != want {
		t.Fatalf("%s: %s is %q (%v), want %q", n.ID, name, got[name], err, want)
	}
}

// fillCache stores 100 keys that take more than 2mb.
func fillCache(n *proc.Node) {
	for i := range 100 {
		n.MustDo("SET", fmt.Sprint("key", i), strings.Repeat("x", 64<<10))
	}
}

func wantNoEviction(t *testing.T, n *proc.Node) {
	t.Helper()
	if _, err := n.Do("SET", "more", "v"); err == nil || !strings.HasPrefix(err.Error(), "OOM") {
		t.Errorf("SET above maxmemory: got %v, want OOM", err)
	}
	if got := n.MustDo("DBSIZE"); got != int64(100) {
		t.Errorf("%v of 100 keys are left", got)
	}
}

// eachOrigin runs a test with a node that the current binary has started, and with one that the previous release has
// started. The test calls upgrade before its restart.
func eachOrigin(t *testing.T, test func(t *testing.T, n *proc.Node, upgrade func())) {
	t.Parallel()
	for name, build := range map[string]func(testing.TB) string{"current": proc.Build, "previous": proc.BuildPrevious} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := nodeWith(t, "node1")
			n.Binary = build(t)
			test(t, n, func() { n.Binary = "" })
		})
	}
}

func TestAddedPasswordBeatsStoredDefaultUser(t *testing.T) {
	eachOrigin(t, func(t *testing.T, n *proc.Node, upgrade func()) {
		n.Start().WaitReady(proc.Timeout)
		n.MustDo("ACL", "SETUSER", "default", "-flushall")
		upgrade()
		n.Kill()
		n.Start("--requirepass", password).WaitReady(proc.Timeout)
		wantClosed(t, n)
		if _, err := n.Do("FLUSHALL"); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
			t.Errorf("FLUSHALL: got %v, want NOPERM", err)
		}
		n.AwaitLog(t, "edited configuration changes a user", "user=default")
		for _, path := range []string{n.LogPath, filepath.Join(n.Dir, "configured.json")} {
			if strings.Contains(read(t, path), password) {
				t.Errorf("%s holds the password", path)
			}
		}
	})
}

func TestEditedPolicyEvictsNothing(t *testing.T) {
	eachOrigin(t, func(t *testing.T, n *proc.Node, upgrade func()) {
		n.Start().WaitReady(proc.Timeout)
		n.MustDo("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
		fillCache(n)
		upgrade()
		restart(n, "--maxmemory", "2mb", "--maxmemory-policy", "noeviction")
		wantNoEviction(t, n)
		n.AwaitLog(t, "edited configuration changes a setting", "setting=maxmemory-policy", "value=noeviction", "was=allkeys-lru")
	})
}

func TestUserRemovedFromLoadedFile(t *testing.T) {
	t.Parallel()
	file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), oldUsers)
	n := nodeWith(t, "node1", "--aclfile", file).Start().WaitReady(proc.Timeout)
	n.MustDo("ACL", "LOAD")
	writeACL(t, file, strings.Replace(oldUsers, "user gone on >pw ~* +@all\n", "", 1))
	restart(n)
	wantLogin(t, n, "gone", "pw", false)
	wantLogin(t, n, "app", "old", true)
}

// ACL LOAD and ACL SAVE apply the file at once, so the next start must not apply it again.
func TestSyncedFileIsNoEdit(t *testing.T) {
	t.Parallel()
	file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), oldUsers)
	n := nodeWith(t, "node1", "--aclfile", file).Start().WaitReady(proc.Timeout)
	writeACL(t, file, oldUsers+"user added on >pw\n")
	n.MustDo("ACL", "LOAD")
	n.MustDo("ACL", "DELUSER", "added")
	restart(n)
	wantLogin(t, n, "added", "pw", false)

	n.MustDo("ACL", "SETUSER", "app", "resetpass", ">saved")
	n.MustDo("ACL", "SAVE")
	n.MustDo("ACL", "SETUSER", "app", "resetpass", ">later")
	restart(n)
	wantLogin(t, n, "app", "later", true)
}

func TestFirstStartKeepsRotatedPassword(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, "node1", "--requirepass", password, "--maxmemory-policy", "allkeys-lru")
	n.Binary = proc.BuildPrevious(t)
	n.Start().WaitReady(proc.Timeout).MustDo("CONFIG", "SET", "requirepass", "rotated", "maxmemory-policy", "noeviction")
	n.Binary = ""
	n.SetPassword("rotated")
	restart(n)
	wantLogin(t, n, "default", password, false)
	wantConfig(t, n, "maxmemory-policy", "noeviction")

	// Edits work before the upgrade is finalized, and the previous release still opens the directory.
	n.Flags = append(forwarding, "--requirepass", "edited", "--maxmemory-policy", "volatile-ttl")
	n.SetPassword("edited")
	for _, n.Binary = range []string{"", proc.BuildPrevious(t), ""} {
		restart(n)
		wantLogin(t, n, "default", "rotated", false)
		wantConfig(t, n, "maxmemory-policy", "volatile-ttl")
		n.MustDo("RAFT.SNAPSHOT")
		n.MustDo("INCR", "writes")
	}
}

func TestEditFailsClosedWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := proc.StartClusterOf(t, nodeWith(t, "node1"), nodeWith(t, "node2"))
	n, other := c.Nodes[0], c.Nodes[1]
	n.MustDo("ACL", "SETUSER", "default", "-flushall")
	n.MustDo("SET", "k", "v")
	n.Term()
	other.Term()
	for range 2 { // the edit stays pending across a restart
		n.Kill()
		n.Start("--requirepass", password)
		awaitReply(t, n, "setting-pending", "RAFT.DOCTOR")
		for _, command := range []string{"RAFT.READ LOCAL GET k", "INFO"} {
			wantOnlyErrors(t, dialAs(t, n, "", "").last(command)())
		}
		awaitReply(t, n, "configuration was edited", "RAFT.READ", "LOCAL", "GET", "k")
	}
	other.Start()
	awaitReply(t, n, "v", "GET", "k")
	awaitAnonymous(t, other, "GET k", "-NOAUTH")
}

func TestRemovedValuesNeedAllMembers(t *testing.T) {
	t.Parallel()
	c := proc.StartClusterOf(t, nodeWith(t, "node1"), nodeWith(t, "node2"), nodeWith(t, "node3"))
	for _, n := range c.Nodes {
		restart(n, "--requirepass", password, "--maxmemory", "1gb")
	}
	restart(c.Nodes[0])
	wantClosed(t, c.Nodes[0])
	wantConfig(t, c.Nodes[0], "maxmemory", fmt.Sprint(1<<30))
	c.Nodes[1].Term()
	c.Nodes[2].Term()
	c.Nodes[1].Start()
	c.Nodes[2].Start()
	for _, n := range c.Nodes {
		awaitAnonymous(t, n, "CONFIG GET maxmemory", "*2\r\n$9\r\nmaxmemory\r\n$1\r\n0\r\n")
	}
}

func TestRemovedFlagKeepsLaterPassword(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "k", "v")
	restart(n, "--requirepass", password)
	n.MustDo("CONFIG", "SET", "requirepass", "later")
	n.SetPassword("later")
	restart(n)
	wantClosed(t, n)
	n.AwaitLog(t, "keeps the password")
}

// A user that a temporary ACL file has added to the cluster must not outlive that file.
func TestRescueUserLeavesWithItsFile(t *testing.T) {
	t.Parallel()
	c := proc.StartClusterOf(t, nodeWith(t, "node1", "--requirepass", password), nodeWith(t, "node2", "--requirepass", password))
	restart(c.Nodes[0], "--aclfile", writeACL(t, filepath.Join(t.TempDir(), "rescue.acl"), "user rescue on >pw ~* +@all\n"))
	wantLogin(t, c.Nodes[1].WaitReady(proc.Timeout), "rescue", "pw", true)
	restart(c.Nodes[0])
	for _, n := range c.Nodes {
		wantLogin(t, n.WaitReady(proc.Timeout), "rescue", "pw", false)
	}
}

func TestEditInAnotherGroup(t *testing.T) {
	t.Parallel()
	home, g2 := twoGroups(t, "--move-rate", "64mb")
	home.MustDo("CONFIG", "SET", "move-rate", "1mb")
	restart(g2)
	wantConfig(t, home, "move-rate", fmt.Sprint(1<<20))

	home.Term()
	g2.Term()
	g2.Start("--move-rate", "2mb", "--requirepass", "edited")
	g2.SetPassword("edited")
	awaitReply(t, g2, "configuration was edited", "RAFT.READ", "LOCAL", "GET", "foo")
	home.SetPassword("edited")
	home.Start()
	awaitReply(t, g2, "value", "GET", "foo")
	wantConfig(t, home, "move-rate", fmt.Sprint(2<<20))
	wantLogin(t, home, "default", password, false)

	restart(home, "--cross-slot", "allow", "--move-rate", "3mb")
	home.AwaitLog(t, "rejects a value", "setting=cross-slot")
	wantConfig(t, home, "cross-slot", "refuse")
	wantConfig(t, home, "move-rate", fmt.Sprint(3<<20))
}

func TestRestoredBackupGetsConfiguredProtection(t *testing.T) {
	t.Parallel()
	source := nodeWith(t, "node1").Start().WaitReady(proc.Timeout)
	source.MustDo("ACL", "SETUSER", "default", "-flushall")
	source.MustDo("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "move-rate", "1mb")
	fillCache(source)
	file := filepath.Join(t.TempDir(), "backup.rdb")
	mustRun(t, "backup", "--node", source.RESP, file)
	n := nodeWith(t, "node1", "--requirepass", password, "--maxmemory", "2mb", "--maxmemory-policy", "noeviction", "--move-rate", "2mb")
	mustRun(t, "restore", file, "--node-id", n.ID, "--data-dir", n.Dir)
	n.Start().WaitReady(proc.Timeout)
	wantClosed(t, n)
	wantNoEviction(t, n)
	wantConfig(t, n, "move-rate", fmt.Sprint(1<<20))
}

func TestValuesInForceAreExplained(t *testing.T) {
	t.Parallel()
	first, second := nodeWith(t, "node1", "--maxmemory", "1gb"), nodeWith(t, "node2")
	proc.StartClusterOf(t, first, second)
	awaitReply(t, first, "changes with the leader", "RAFT.DOCTOR")
	restart(second, "--maxmemory", "2gb")
	awaitReply(t, first, "It comes from an edit of the configuration of node2.", "RAFT.DOCTOR")
	awaitReply(t, first, "The configurations of node1 and node2 disagree on maxmemory.", "RAFT.DOCTOR")
	for flag, wants := range map[string][]string{
		"1gb": {"maxmemory 2147483648 an edit of the configuration of node2; the configured value is older", "warning: maxmemory is configured differently on node2"},
		"3gb": {"maxmemory 2147483648 an edit of the configuration of node2; edited, so the next start changes it"},
	} {
		proc.Eventually(t, proc.Timeout, "raftkv config explains maxmemory", proc.WithBackoff(func() error {
			cmd := exec.Command(proc.Build(t), "config", "--node-id", first.ID, "--data-dir", first.Dir, "--maxmemory", flag)
			cmd.Env = proc.Environ()
			out, err := cmd.CombinedOutput()
			for _, want := range wants {
				if err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
					return fmt.Errorf("got %v and no %q in\n%s", err, want, out)
				}
			}
			return nil
		}))
	}
}

// The cluster's record keeps a node whose own record is out of date from applying an edit twice.
func TestOutdatedRecordIsNoEdit(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("CONFIG", "SET", "maxmemory", "1gb")
	n.Term()
	record := filepath.Join(n.Dir, "configured.json")
	stale := read(t, record)
	n.Start("--maxmemory", "2gb").WaitReady(proc.Timeout)
	wantConfig(t, n, "maxmemory", fmt.Sprint(2<<30))
	n.MustDo("CONFIG", "SET", "maxmemory", "3gb")
	n.Term()
	proc.Must(t, os.WriteFile(record, []byte(stale), 0o600))
	n.Start("--maxmemory", "2gb").WaitReady(proc.Timeout)
	wantConfig(t, n, "maxmemory", fmt.Sprint(3<<30))
}

func TestRemovedFlagOpensOnlyWhatAnEditClosed(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "k", "v")
	restart(n, "--requirepass", password)
	n.MustDo("GET", "k")
	restart(n)
	n.AwaitLog(t, "WARN", "opens the cluster")
	for _, byCommand := range []string{password, "lost"} {
		dialAs(t, n, "default", password).last("CONFIG SET requirepass " + byCommand)()
		restart(n, "--requirepass", password)
		n.MustDo("GET", "k")
		restart(n)
		n.MustDo("GET", "k")
		wantClosed(t, n)
	}
}

func TestEditedPasswordKeepsDefaultUserOff(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("ACL", "SETUSER", "boss", "on", ">pw", "~*", "+@all")
	n.MustDo("ACL", "SETUSER", "default", "off")
	for _, edited := range []string{"first", "second"} {
		restart(n, "--requirepass", edited)
		wantLogin(t, n, "default", edited, false)
	}
	dialAs(t, n, "boss", "pw").last("ACL SETUSER default on")()
	wantLogin(t, n, "default", "second", true)
}

func TestEditIsTakenBackWhileHomeIsDown(t *testing.T) {
	t.Parallel()
	home, g2 := twoGroups(t, "--maxmemory", "50mb")
	home.MustDo("CONFIG", "SET", "maxmemory", "60mb")
	home.Term()
	g2.Term()
	g2.Start("--maxmemory", "80mb")
	awaitReply(t, g2, "role:master", "INFO", "replication")
	awaitReply(t, g2, "configuration was edited", "GET", "foo")
	g2.Term()
	g2.Start("--maxmemory", "50mb")
	awaitReply(t, g2, "value", "GET", "foo")
	home.Start().WaitReady(proc.Timeout)
	wantConfig(t, home, "maxmemory", fmt.Sprint(60<<20))
}

func TestChannelDefaultEditsNoUser(t *testing.T) {
	t.Parallel()
	file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), oldUsers)
	n := nodeWith(t, "node1", "--aclfile", file).Start().WaitReady(proc.Timeout)
	n.MustDo("CONFIG", "SET", "acl-pubsub-default", "allchannels")
	n.MustDo("ACL", "LOAD")
	n.MustDo("ACL", "DELUSER", "gone")
	for _, value := range []string{"resetchannels", "allchannels"} {
		restart(n, "--acl-pubsub-default", value)
		wantLogin(t, n, "gone", "pw", false)
	}

	// This rule has an effect only with allchannels.
	writeACL(t, file, strings.Replace(oldUsers, "user gone on", "user gone resetchannels on", 1))
	restart(n, "--acl-pubsub-default", "allchannels")
	wantLogin(t, n, "gone", "pw", true)
}

func TestAddedPasswordBeatsSavedOpenUser(t *testing.T) {
	t.Parallel()
	file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), "user app on >pw\n")
	n := nodeWith(t, "node1", "--aclfile", file).Start().WaitReady(proc.Timeout)
	n.MustDo("ACL", "SAVE")
	restart(n, "--requirepass", password)
	wantClosed(t, n)
	n.MustDo("ACL", "LOAD")
	wantClosed(t, n)

	// The file's nopass is no edit, so it does not undo a command.
	n.MustDo("CONFIG", "SET", "requirepass", "later")
	n.SetPassword("later")
	restart(n)
	wantClosed(t, n)
}

func TestSyncedFileIsNoEditInAnotherGroup(t *testing.T) {
	t.Parallel()
	file := writeACL(t, filepath.Join(t.TempDir(), "users.acl"), "user app on >pw\n")
	home, g2 := twoGroups(t, "--aclfile", file)
	restart(home, "--aclfile", file)
	home.MustDo("ACL", "SETUSER", "added", "on", ">pw")
	home.MustDo("ACL", "SAVE")
	home.MustDo("ACL", "DELUSER", "added")
	saved := read(t, file)
	restart(g2)
	wantLogin(t, home, "added", "pw", false)

	writeACL(t, file, strings.Replace(saved, "user added on", "user added off", 1))
	restart(g2)
	writeACL(t, file, saved)
	restart(g2)
	wantLogin(t, home, "added", "pw", true)
}

func TestRollbackOutdatesRecord(t *testing.T) {
	t.Parallel()
	n := nodeWith(t, "node1")
	for _, step := range [][2]string{{proc.BuildPrevious(t), "100mb"}, {"", "100mb"}, {proc.BuildPrevious(t), "200mb"}} {
		n.Binary = step[0]
		n.Start("--maxmemory", step[1]).WaitReady(proc.Timeout).MustDo("CONFIG", "SET", "maxmemory", "300mb")
		n.Term()
	}
	n.Binary = ""
	n.Start("--maxmemory", "200mb").WaitReady(proc.Timeout).MustDo("SET", "k", "v")
	wantConfig(t, n, "maxmemory", fmt.Sprint(300<<20))
}

func TestNewNodeTakesEvictionPolicy(t *testing.T) {
	t.Parallel()
	first := nodeWith(t, "node1", "--maxmemory", "1gb").Start().WaitReady(proc.Timeout)
	fillCache(first)
	added := nodeWith(t, "node2", "--join", first.Raft, "--maxmemory", "2mb", "--maxmemory-policy", "allkeys-lru", "--leader-priority", "9").Start()
	awaitReply(t, added, "role:master", "INFO", "replication")
	awaitReply(t, added, "noeviction", "CONFIG", "GET", "maxmemory-policy")
	awaitReply(t, added, "100", "DBSIZE")
}
