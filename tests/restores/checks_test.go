//go:build integration

package restores

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestRestoreThatDoesNotFitChangesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := start(t, "--backup-to", dir)
	wantReply(t, n, "OK", "DEBUG POPULATE 5000 key 1000")
	awaitArchived(t, n)
	file, until, aof := backUp(t, n), proc.Moment(), filepath.Join(t.TempDir(), "big.aof")
	content, err := os.ReadFile(file)
	proc.Must(t, err)
	proc.Must(t, os.WriteFile(aof, []byte("*4\r\n$8\r\nSETRANGE\r\n$1\r\nk\r\n$7\r\n5000000\r\n$1\r\nx\r\n"), 0o600))
	wantReply(t, n, "OK", "FLUSHALL", "CONFIG SET maxmemory 2mb", "DEBUG POPULATE 100 live")
	for _, policy := range []string{"allkeys-lru", "noeviction"} {
		wantReply(t, n, "OK", "CONFIG SET maxmemory-policy "+policy)
		for _, args := range [][]string{
			{"restore", file}, {"restore", file, "--flush"}, {"restore", file, "--flush", "--dry-run"}, {"restore", "-", "--flush"},
			{"restore", dir, "--until", until, "--replace"}, {"import", file, "--dry-run"}, {"import", aof, "--flush"},
		} {
			if err := match(tool(t, bytes.NewReader(content), append(args, "--node", n.RESP)...), "^1:.*does not fit.*nothing was changed"); err != nil {
				t.Fatalf("%s, %q: %v", policy, args, err)
			}
			wantReply(t, n, "^100$", "DBSIZE")
		}
	}
	proc.Must(t, match(tool(t, bytes.NewReader(content[:len(content)/2]), "restore", "-", "--flush", "--node", n.RESP), "^1:.*truncated"))
	wantTool(t, `1:.*not a pattern, so try "key:"`, "restore", file, "--prefix", "key:*", "--node", n.RESP)
	wantReply(t, n, "^100$", "CONFIG SET maxmemory-policy allkeys-lru", "DBSIZE")
	wantTool(t, `0:.*evicted \d`, "restore", file, "--force", "--node", n.RESP)
}

// The keys that a restore deletes, replaces or keeps do not count twice.
func TestRestoreThatJustFits(t *testing.T) {
	t.Parallel()
	n := start(t)
	wantReply(t, n, "OK", "DEBUG POPULATE 5000 key 1000")
	file := backUp(t, n)
	used, _ := strconv.Atoi(regexp.MustCompile(`used_memory:(\d+)`).FindStringSubmatch(do(n, "INFO memory"))[1])
	for _, policy := range []string{"allkeys-lru", "noeviction"} {
		wantReply(t, n, "OK", fmt.Sprint("CONFIG SET maxmemory ", used+1000, " maxmemory-policy ", policy))
		for flags, want := range map[string]string{"": "1:.*kept 5,000", "--keep-existing": "0:.*Kept 5,000", "--replace": "0:", "--flush": "0:", "--flush --prefix key:1": "0:"} {
			wantTool(t, want, append([]string{"restore", file, "--node", n.RESP}, strings.Fields(flags)...)...)
			wantReply(t, n, "^5000$", "DBSIZE")
		}
	}
	wantReply(t, n, "OK", fmt.Sprint("CONFIG SET maxmemory ", used-1000))
	wantTool(t, "1:.*does not fit", "restore", file, "--node", n.RESP, "--flush")
}

func TestNoCreditForUncertainSavings(t *testing.T) {
	t.Parallel()
	n := start(t)
	wantReply(t, n, "OK", "DEBUG POPULATE 1500 key 1000")
	file := backUp(t, n)
	wantReply(t, n, "OK", "FLUSHALL", "SETRANGE key:1 1000000 x", "CONFIG SET maxmemory 2mb maxmemory-policy allkeys-lru")
	for _, rule := range []string{"", "-info", "-memory"} {
		wantReply(t, n, "OK", "ACL SETUSER loader on >pw ~* +@all "+rule)
		wantTool(t, "1:.*does not fit.*nothing was changed", "restore", file, "--replace", "--node", "redis://loader:pw@"+n.RESP)
	}
}

func TestEachGroupMustFit(t *testing.T) {
	t.Parallel()
	source, s := start(t), proc.StartSharded(t, 2, 1)
	home := s.Home.Leader()
	s.Admin("CONFIG", "SET", "maxmemory", "2mb", "maxmemory-policy", "allkeys-lru")
	wantReply(t, source, "OK", "DEBUG POPULATE 2800 {a} 1000")
	wantTool(t, "1:.*does not fit: group ", "restore", backUp(t, source), "--node", home.RESP)
	wantReply(t, source, "OK", "FLUSHALL", "DEBUG POPULATE 2800 spread 1000")
	wantTool(t, "0:Loaded 2,800", "restore", backUp(t, source), "--node", home.RESP)
	wantTool(t, "1:.*would evict keys", "restore", backUp(t, home), "--node-id", "one", "--data-dir", t.TempDir())
}

func TestDryRunMakesTheSameChecks(t *testing.T) {
	t.Parallel()
	n := start(t)
	wantReply(t, n, "OK", "SET k v", "ACL SETUSER limited on >pw ~* +@all -raft.import|run")
	file := backUp(t, n)
	aof := filepath.Join(t.TempDir(), "incr.aof")
	proc.Must(t, os.WriteFile(aof, []byte("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"), 0o600))
	wantReply(t, n, "OK", "ACL SETUSER narrow on >pw ~* +@all -incr -set")
	for _, source := range []string{aof, file} {
		wantTool(t, "1:.*NOPERM.*nothing was changed", "import", source, "--flush", "--node", "redis://narrow:pw@"+n.RESP)
	}
	for _, flag := range []string{"--dry-run", "--db=0"} {
		wantTool(t, "1:.*NOPERM.*nothing was changed", "restore", file, flag, "--flush", "--node", "redis://limited:pw@"+n.RESP)
		wantTool(t, "1:.*already belongs", "restore", file, flag, "--node-id", n.ID, "--data-dir", n.Dir)
	}
	wantReply(t, n, "^v$", "GET k")
}

func TestMoreOpenRestoreNeedsConfirmation(t *testing.T) {
	t.Parallel()
	acl := filepath.Join(t.TempDir(), "users.acl")
	proc.Must(t, os.WriteFile(acl, []byte("user default on >pw ~* &* +@all\n"), 0o600))
	restore := func(want string, args ...string) string {
		t.Helper()
		return wantTool(t, want, append([]string{"restore", "--node-id", "new", "--data-dir", t.TempDir()}, args...)...)
	}
	for _, flags := range [][]string{{"--aclfile", acl}, {"--requirepass", "pw"}} {
		dir := t.TempDir()
		n := proc.NewNode(t, "n1", append(flags, "--backup-to", dir, "--leader-wait=30s")...)
		n.Password = "pw"
		wantReply(t, n.Start().WaitReady(proc.Timeout), "OK", "SET k v", "SAVE")
		awaitArchived(t, n)
		for _, source := range []string{filepath.Join(n.Dir, "dump.rdb"), dir} {
			if out := restore("1:.*would not require authentication", source); strings.Contains(out, "Loaded") {
				t.Errorf("a refused restore reports loaded keys: %s", out)
			}
			restore("1:.*would not require authentication", source, "--dry-run")
			restore("0:.*Warning.*same settings", source, "--accept", "weaker-access")
			wantTool(t, "0:.*Verified", "verify", source)
		}
		wantReply(t, n, "OK", "ACL SETUSER default >second", "ACL SETUSER former on >pw")
		before := proc.Moment()
		wantReply(t, n, "^1$", "ACL DELUSER former")
		restore("1:.*old passwords", dir, "--until", before)
		restore("0:", dir, "--until", proc.Moment())
	}
}

func TestDryRunPredictsConflicts(t *testing.T) {
	t.Parallel()
	n := start(t)
	load := func(name string) {
		n.MustDo("FUNCTION", "FLUSH")
		n.MustDo("FUNCTION", "LOAD", "#!lua name="+name+"\nredis.register_function('f', function() end)")
	}
	fails := func(why string, args ...string) {
		t.Helper()
		wantTool(t, "1:.*"+why+".*nothing was changed", append(args, "--node", n.RESP, "--dry-run")...)
		wantReply(t, n, "^0$", "EXISTS lost")
		wantTool(t, "1:.*"+why, append(args, "--node", n.RESP)...)
		n.MustDo("DEL", "lost")
	}
	load("a")
	wantReply(t, n, "OK", "MSET k old lost old")
	file, aof := backUp(t, n), filepath.Join(t.TempDir(), "incr.aof")
	proc.Must(t, os.WriteFile(aof, []byte("*2\r\n$4\r\nINCR\r\n$4\r\nlost\r\n"), 0o600))
	wantReply(t, n, "OK", "FLUSHALL")
	fails("Library 'a' already exists", "restore", file)
	wantReply(t, n, "OK", "FUNCTION FLUSH", "SET k new")
	fails("kept 1 key", "restore", file)
	wantReply(t, n, "OK", "FUNCTION FLUSH")
	fails("kept 1 key", "import", file)
	fails("--flush", "import", aof)
	load("b")
	fails("Function f already exists", "restore", file, "--replace")
	wantReply(t, n, "OK", "SET k new")
	wantTool(t, "1:.*Loaded.*kept 1 key", "restore", file, "--node", n.RESP)
	wantReply(t, n, "new old", "MGET k lost")
	load("a")
	wantTool(t, "0:.*Kept 2 keys", "restore", file, "--keep-existing", "--node", n.RESP)
	for _, command := range []string{"restore", "import"} {
		wantTool(t, "[1-9].*cannot be combined", command, file, "--keep-existing", "--flush", "--node", n.RESP)
	}
	wantTool(t, "0:Loaded 2 keys", "restore", file, "--replace", "--node", n.RESP)
}
