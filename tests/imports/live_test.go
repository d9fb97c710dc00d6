//go:build integration

package imports

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

var diskless = []string{"--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1"}

func TestMoveFromEveryServer(t *testing.T) {
	t.Parallel()
	for i, ref := range realredis.Sampled {
		t.Run(ref.Name, func(t *testing.T) {
			t.Parallel()
			source, n := ref.Listen(t, diskless...), node(t)
			old, ours, url := client(t, source.Addr, 0), client(t, n.RESP, 0), "redis://"+source.Addr
			if i%2 == 0 {
				do(t, old, "CONFIG SET repl-diskless-sync no")
			}
			fill(t, old, "file:")
			fill(t, client(t, source.Addr, 15), "file:")
			_, noFunctions := try(old, library)
			_, noFieldExpiry := try(old, "HEXPIRE file:largehash 100000 FIELDS 1 1")

			first := start(t, n, url).awaitOutput("Following")
			fill(t, client(t, source.Addr, 3), "stream:")
			do(t, old, "DEL file:number", "MOVE file:list 7", "SWAPDB 15 14", "PUBLISH channel message")
			if noFieldExpiry == nil {
				do(t, old, "HEXPIRE file:largehash 200000 FIELDS 1 2")
			}
			awaitSameKeys(t, n, source.Addr)
			wantError(t, ours, "SET early 1", "READONLY")

			if strings.HasPrefix(info(t, old, "redis_version"), "6.") { // Redis 6 scripts bypass the fence
				start(t, n, "--cut-over", url).wantExit(1, "older than Redis 7", "SCRIPT FLUSH")
				do(t, old, "SCRIPT FLUSH", "SET still 1")
			}
			start(t, n, "--cut-over", url).wantExit(0, "Resuming from", "Cut over", "raftkv import --roll-back")
			wantSameKeys(t, n, source.Addr)
			wantError(t, old, "SET late 1", "NOREPLICAS")
			if !strings.HasPrefix(info(t, old, "redis_version"), "6.") {
				wantError(t, old, "EVAL redis.call('SET','late',1) 0", "NOREPLICAS")
			}
			do(t, ours, "SET late 1")
			if noFunctions == nil && do(t, ours, "FCALL seven 0") != int64(7) {
				t.Error("function differs")
			}
			if got := fmt.Sprint(do(t, ours, "HTTL file:largehash FIELDS 2 1 2")); noFieldExpiry == nil && strings.Contains(got, "-") {
				t.Errorf("the fields live for %s", got)
			}
			first.wantExit(0, "Another process")

			start(t, n, "--flush", "--cut-over", url).wantExit(1, "was already cut over")
			start(t, nil, "--roll-back", url).wantExit(0, "accepts writes again")
			do(t, old, "SET undone 1")
		})
	}
}

func TestFullResyncBringsDeletions(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, append(diskless, "--repl-backlog-size", "16384")...), node(t)
	old, way := client(t, source.Addr, 0), newRelay(t, source.Addr)
	fill(t, old, "a:")
	do(t, old, library)
	start(t, n, "redis://"+way.addr).awaitOutput("Following")
	way.cut(true)
	do(t, old, "DEL a:list a:string", "FUNCTION FLUSH", "SET filler "+strings.Repeat("x", 200_000), "SET more 1")
	way.cut(false)
	awaitSameKeys(t, n, source.Addr)
	wantError(t, client(t, n.RESP, 0), "FCALL_RO seven 0", "ERR Function not found")
	if got := info(t, old, "sync_full"); got != "2" {
		t.Errorf("%s full resyncs", got)
	}
}

// To the importer, a restart without data is a new replication ID and missing keys.
func TestEmptiedSourceKeepsTheCopy(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, diskless...), node(t)
	old, ours, way := client(t, source.Addr, 0), client(t, n.RESP, 0), newRelay(t, source.Addr)
	do(t, old, "MSET a 1 b 2 c 3 d 4")
	run := start(t, n, "--flush", "redis://"+way.addr).awaitOutput("Following")
	way.cut(true)
	do(t, old, "FLUSHALL", "SET new 1", "DEBUG CHANGE-REPL-ID")
	way.cut(false)
	run.wantExit(1, "may have restarted without its data")
	start(t, n, "redis://"+way.addr).wantExit(1, "may have restarted without its data")
	start(t, n, "--scan", "redis://"+way.addr).wantExit(1, "may have restarted without its data")
	if got := do(t, ours, "DBSIZE"); got != int64(4) {
		t.Errorf("got %v keys, want 4", got)
	}
	start(t, n, "--flush", "redis://"+way.addr).awaitOutput("Following")
	awaitSameKeys(t, n, source.Addr)
}

// The keys arrive after the initial sync, so its number of keys would not reveal the loss.
func TestEmptiedSourceKeepsTheCopyOfRestrictedUser(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, diskless...), node(t)
	old, ours, way := client(t, source.Addr, 0), client(t, n.RESP, 0), newRelay(t, source.Addr)
	do(t, ours, "ACL SETUSER mover on >secret ~* +@all -info")
	run := func(flags ...string) *command {
		return start(t, nil, append(flags, "--node", "redis://mover:secret@"+n.RESP, "redis://"+way.addr)...)
	}
	first := run().awaitOutput("Following")
	do(t, old, "MSET a 1 b 2 c 3 d 4")
	proc.Eventually(t, timeout, "the position has the number of keys", func() error {
		if do(t, old, "INCR a"); !strings.Contains(fmt.Sprint(do(t, ours, "RAFT.IMPORT LIST")), " 0 0 4 failure") {
			return os.ErrNotExist
		}
		return nil
	})
	first.kill()
	do(t, old, "DEBUG CHANGE-REPL-ID")
	second := run().awaitOutput("Following")
	way.cut(true)
	do(t, old, "FLUSHALL", "SET new 1", "DEBUG CHANGE-REPL-ID")
	way.cut(false)
	second.wantExit(1, "may have restarted without its data")
	run().wantExit(1, "may have restarted without its data")
	run("--scan").wantExit(1, "may have restarted without its data")
	if got := do(t, ours, "DBSIZE"); got != int64(4) {
		t.Errorf("got %v keys, want 4", got)
	}
}

// The source extends a key's TTL, and the original deadline passes while the import is paused.
func TestExtendedTTLSurvivesLaggingImport(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, diskless...), node(t)
	old, ours, url := client(t, source.Addr, 0), client(t, n.RESP, 0), "redis://"+source.Addr
	// The import must stop before the key expires at the source, which takes longer on a busy machine.
	for ms := 500; ms == 500 || do(t, old, "PERSIST session") != int64(1); ms *= 2 {
		run := start(t, n, url).awaitOutput("Following")
		do(t, old, fmt.Sprint("SET session me PX ", ms), fmt.Sprint("SET marker ", ms))
		awaitReply(t, ours, "GET marker", fmt.Sprint(ms))
		run.kill()
	}
	proc.Eventually(t, timeout, "the key expires here", func() error {
		if do(t, ours, "EXISTS session") == int64(1) {
			return os.ErrExist
		}
		return nil
	})
	start(t, n, "--cut-over", url).wantExit(0, "Resuming from")
	wantSameKeys(t, n, source.Addr)
}

func TestImportOverTLSAsRestrictedUser(t *testing.T) {
	t.Parallel()
	dir, secure := t.TempDir(), ports.Free(t)
	if out, err := exec.Command(proc.Build(t), "certs", "--dir", dir, "--node-id", "old", "--client", "mover").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	file := func(name string) string { return filepath.Join(dir, name) }
	_, port, _ := net.SplitHostPort(secure)
	source := realredis.Former.Listen(t, append(diskless,
		"--tls-port", port, "--tls-cert-file", file("old.crt"), "--tls-key-file", file("old.key"), "--tls-ca-cert-file", file("ca.crt"))...)
	old, n := client(t, source.Addr, 0), node(t)
	do(t, old, "ACL SETUSER mover on >p/w +psync +replconf +ping")
	fill(t, old, "k:")
	certs := []string{"--source-cacert", file("ca.crt"), "--source-cert", file("client-mover.crt"), "--source-key", file("client-mover.key")}

	start(t, n, "redis://"+secure).wantExit(1, "for TLS, use rediss://")
	if wrong := start(t, n, append(certs, "rediss://mover:guess@"+secure)...).wantExit(1, "WRONGPASS"); strings.Contains(wrong.output(), "guess") {
		t.Error("the password is shown")
	}
	url := "rediss://mover:p%2Fw@" + secure
	start(t, n, append(certs, url)...).awaitOutput("Following").awaitOutput("Cannot determine the replication lag")
	do(t, old, "INCR k:number")
	awaitSameKeys(t, n, source.Addr)
	start(t, n, append(certs, "--cut-over", url)...).wantExit(1, "NOPERM", "the cluster refuses writes")
	do(t, old, "SET still 1", "ACL SETUSER mover +info +config +client")
	start(t, n, append(certs, "--cut-over", url)...).wantExit(0)
	wantSameKeys(t, n, source.Addr)
}

func TestMistakesDestroyNothing(t *testing.T) {
	t.Parallel()
	source, other, n := realredis.Former.Listen(t, diskless...), realredis.Former.Listen(t, diskless...), node(t)
	ours, url := client(t, n.RESP, 0), "redis://"+source.Addr
	do(t, client(t, source.Addr, 0), "SET theirs 1")
	do(t, ours, "SET ours 1")
	start(t, n, url).wantExit(1, "--flush")
	start(t, n, "--flush", "redis://"+n.RESP).wantExit(1, "is a node of the destination cluster")
	start(t, n, "--flush", "redis://"+ports.Free(t)).wantExit(1, "cannot connect")
	start(t, nil, "--node", other.Addr, url).wantExit(1, "is not a RaftKV node")
	start(t, n, url+"/3").wantExit(2, "copies all databases")
	start(t, n, "--dry-run", url).wantExit(2, "--check")
	if do(t, ours, "INCR ours") != int64(2) {
		t.Fatal("the key is gone")
	}

	run := start(t, n, "--flush", url).awaitOutput("Following")
	wantSameKeys(t, n, source.Addr)
	start(t, n, "redis://"+other.Addr).wantExit(1, "unfinished import")
	proc.Must(t, run.cmd.Process.Signal(os.Interrupt))
	run.wantExit(0, "--abort")
	wantError(t, ours, "SET ours 1", "READONLY")
	start(t, n, "--abort").wantExit(0, "accepts writes again")
	do(t, ours, "SET ours 1")
	start(t, n, url).wantExit(1, "--flush")
}

func TestCutOverRequiresFullCopy(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, append(diskless, "--databases", "32")...), node(t)
	far, url := client(t, source.Addr, 20), "redis://"+source.Addr
	do(t, far, "SET in\x1bfile 1")
	run := start(t, n, url).awaitOutput(`the key "in\x1bfile"`).awaitOutput("Following")
	do(t, far, "SET instream 1")
	do(t, client(t, source.Addr, 0), "SET near 1")
	proc.Eventually(t, timeout, "key arrives", func() error { return client(t, n.RESP, 0).Get(ctx, "near").Err() })
	run.awaitOutput("instream").kill()
	start(t, n, "--cut-over", url).wantExit(1, "skipped keys or commands: 2", "--allow-loss")
	do(t, far, "PERSIST instream")
	start(t, n, "--cut-over", "--allow-loss", url).wantExit(0, "Cut over")
}

func TestServerThatRefusesPSYNC(t *testing.T) {
	t.Parallel()
	managed := []string{"--rename-command", "PSYNC", "", "--rename-command", "SYNC", "", "--rename-command", "CONFIG", ""}
	for _, flags := range [][]string{managed, managed[:3]} {
		source, n := realredis.Former.Listen(t, flags...), node(t)
		old, url := client(t, source.Addr, 0), "redis://"+source.Addr
		fill(t, old, "a:")
		fill(t, client(t, source.Addr, 9), "b:")
		do(t, old, library)
		run := start(t, n, url).awaitOutput("refuses PSYNC").awaitOutput("not a consistent snapshot").awaitOutput("Pass 1")
		wantSameKeys(t, n, source.Addr)
		do(t, old, "DEL a:list", "SET new 1")
		do(t, client(t, source.Addr, 9), "FLUSHDB")
		awaitSameKeys(t, n, source.Addr)
		run.kill()

		cutOver := []string{"--cut-over", url}
		if len(flags) == len(managed) {
			cutOver = append(cutOver, "--writers-stopped")
			w := startWriters(t, source.Addr)
			start(t, n, cutOver...).wantExit(1, "Cannot block writes on the source", "was modified during the pass")
			w.stop()
			do(t, old, "DEL sliding")
		}
		start(t, n, cutOver...).wantExit(0, "Cut over")
		wantSameKeys(t, n, source.Addr)
		do(t, client(t, n.RESP, 0), "FCALL seven 0", "SET late 1")
		if len(flags) < len(managed) {
			wantError(t, old, "SET late 1", "NOREPLICAS")
		}
	}
}

// TestMoveBetweenClusters follows the steps in changes.md while a Redis replicates from the
// importing cluster.
func TestMoveBetweenClusters(t *testing.T) {
	t.Parallel()
	source, n, last := node(t, "--follower-mode", "forward"), node(t, "--follower-mode", "forward"), realredis.Former.Listen(t)
	old, ours, follower := client(t, source.RESP, 0), client(t, n.RESP, 0), client(t, last.Addr, 0)
	host, port, _ := net.SplitHostPort(n.RESP)
	do(t, ours, "SET flushed 1")
	do(t, follower, "REPLICAOF "+host+" "+port)
	awaitExported(t, ours)
	fill(t, old, "file:")
	do(t, old, library)

	start(t, n, "--flush", "--cut-over", "redis://"+source.RESP).wantExit(1, "does not support cut-over")
	run := start(t, n, "--flush", "redis://"+source.RESP).awaitOutput("Following")
	fill(t, client(t, source.RESP, 3), "stream:")
	do(t, old, "DEL file:number", "MOVE file:list 7", "SWAPDB 3 4", "PEXPIRE file:set 1")
	proc.Eventually(t, timeout, "the key expires", func() error {
		if do(t, old, "EXISTS file:set") == int64(1) {
			return os.ErrExist
		}
		return nil
	})
	awaitExported(t, old)
	run.kill()
	start(t, n, "--abort").wantExit(0)
	wantSameKeys(t, n, source.RESP)

	do(t, ours, "SET late 1")
	awaitExported(t, ours)
	do(t, follower, "REPLICAOF NO ONE")
	wantSameKeys(t, n, last.Addr)
	if do(t, follower, "FCALL seven 0") != int64(7) || info(t, follower, "unexpected_error_replies") != "0" || info(t, ours, "export_sync_full") != "1" {
		t.Errorf("Redis missed writes:\n%s", do(t, follower, "INFO everything"))
	}
}

// awaitExported waits until the node's only replica has acknowledged every write.
func awaitExported(t *testing.T, c *redis.Client) {
	t.Helper()
	proc.Eventually(t, timeout, "the replica's confirmation", func() error {
		if got := do(t, c, "RAFT.WAITEXPORT 1 1000"); got != int64(1) {
			return fmt.Errorf("%v have confirmed", got)
		}
		return nil
	})
}

// info returns a field of INFO.
func info(t *testing.T, c *redis.Client, field string) string {
	_, rest, _ := strings.Cut(do(t, c, "INFO everything").(string), "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}
