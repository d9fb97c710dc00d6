package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// dirWith returns a new directory with the given files. Its path is short enough for a socket.
func dirWith(t *testing.T, files map[string]string) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "raftkv")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func freePort(t *testing.T) string { return strconv.Itoa(ports.Row(t, 1)) }

// A respClient checks the replies of a node.
type respClient struct {
	t *testing.T
	*client.Conn
}

func dialNode(t *testing.T, url string) respClient {
	t.Helper()
	addr, err := client.Parse(url)
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.Dial(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return respClient{t, c}
}

// reply runs a command, whose words are separated by spaces, and returns its reply as text.
func (c respClient) reply(command string) string {
	v, err := c.Do(strings.Fields(command)...)
	if err != nil {
		return err.Error()
	}
	return flatten(v)
}

func flatten(v resp.Value) string {
	words := []string{v.Text()}
	if v.Kind == resp.KindInt {
		words[0] = strconv.FormatInt(v.Int, 10)
	}
	for _, element := range v.Elems {
		words = append(words, flatten(element))
	}
	return strings.Join(words, " ")
}

// expect takes pairs of a command and a text that its reply must contain.
func (c respClient) expect(pairs ...string) {
	c.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := c.reply(pairs[i]); !strings.Contains(got, pairs[i+1]) {
			c.t.Errorf("%s: got %s, want %s", pairs[i], got, pairs[i+1])
		}
	}
}

func pollUntil(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func (p *child) terminate() {
	p.t.Helper()
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	if code, text := p.wait(waitTimeout); code != exitOK {
		p.t.Fatalf("exit status %d:\n%s", code, text)
	}
}

const readyLine = "Ready to accept connections"

// Two servers share a working directory, and each restarts with its own data.
func TestTwoServersInOneDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	servers := []string{freePort(t), freePort(t)}
	for _, want := range []string{"1", "2"} {
		var running []*child
		for _, port := range servers {
			cmd := exec.Command(os.Args[0], "--bind", "127.0.0.1", "--port", port, "--save", "60", "1")
			cmd.Args[0] = "redis-server"
			running = append(running, startCommand(t, dir, cmd))
		}
		for i, p := range running {
			p.waitFor(readyLine)
			dialNode(t, "127.0.0.1:"+servers[i]).expect("INCR n", want, "INFO server", "redis_mode:standalone")
		}
		for _, p := range running {
			p.terminate()
		}
	}
}

func TestDirectivesTakeEffect(t *testing.T) {
	t.Parallel()
	port := freePort(t)
	dir := dirWith(t, map[string]string{
		"users.acl": "user default on >secret ~* &* +@all\nuser app on >pw ~app:* +@all\n",
		"redis.conf": "port " + port + "\nbind 127.0.0.1 -::1\naclfile users.acl\nuser reader on nopass ~* +get\n" +
			"rename-command FLUSHDB \"\"\nrename-command flushall wipe\nrename-command MODULE \"\"\n" +
			"hash-max-ziplist-entries 7\nmaxmemory-samples 9\nio-threads 4\nhz 10\nappendonly yes\n",
	})
	p := start(t, dir, "redis.conf")
	p.waitFor(readyLine)
	p.waitFor(`have no effect.* settings="hz io-threads"`)
	c, app := dialNode(t, "redis://:secret@127.0.0.1:"+port), dialNode(t, "redis://app:pw@127.0.0.1:"+port)
	c.expect(
		"RESET", "RESET", "GET k", "NOAUTH", "AUTH secret", "OK", "SET k kept", "OK",
		"flushdb", "unknown command 'flushdb'", "FLUSHALL", "unknown command", "RAFT.FENCE FLUSHDB", "unknown command",
		"EVAL return(redis.call('flushdb')) 0", "'flushdb' command", "EVAL return(redis.call('flushall')) 0", "'flushall' command",
		"MULTI", "OK", "FLUSHDB", "unknown command", "EXEC", "EXECABORT",
		"EVAL return(redis.call('get','k')) 0", "kept", "WIPE", "OK", "EXISTS k", "0",
		"CONFIG GET maxmemory-samples", "9", "CONFIG GET aclfile", "users.acl", "CONFIG GET bind", "127.0.0.1 -::1",
		"ACL USERS", "reader", "ACL DELUSER reader", "defined in this node's configuration",
		"RAFT.JOIN other "+ports.Free(t), "no Raft port",
	)
	app.expect("SET app:1 v", "OK", "SET k v", "NOPERM", "EVAL return(redis.call('flushdb')) 0", "'flushdb' command")
	c.expect("ACL SETUSER app ~k", "OK")
	app.expect("SET k v", "OK", "GET app:1", "v") // the connection and the configured rules survive
	pollUntil(t, "the cluster-wide setting is applied", func() bool { return strings.Contains(c.reply("CONFIG GET hash-max-listpack-entries"), "7") })
	p.terminate()

	// The log is replayed with the same results when the commands are no longer disabled.
	p = start(t, dir, "--port", port, "--bind", "127.0.0.1")
	p.waitFor(readyLine)
	dialNode(t, "127.0.0.1:"+port).expect("GET app:1", "v", "ACL GETUSER app", "~k", "AUTH reader x", "WRONGPASS")
}

func TestDaemon(t *testing.T) {
	t.Parallel()
	dir := dirWith(t, nil)
	in := func(name string) string { return filepath.Join(dir, name) }
	daemonize := func() (int, string) {
		cmd := exec.Command(os.Args[0], "redis-server", "-")
		cmd.Stdin = strings.NewReader("daemonize yes\nport 0\nunixsocket s\nunixsocketperm 660\npidfile pid\nlogfile log\ndir " + dir)
		return startCommand(t, t.TempDir(), cmd).wait(waitTimeout)
	}
	stale, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: in("s")})
	if err != nil {
		t.Fatal(err)
	}
	stale.SetUnlinkOnClose(false)
	stale.Close()
	if code, text := daemonize(); code != exitOK || text != "" {
		t.Fatalf("exit status %d: %s", code, text)
	}
	text, _ := os.ReadFile(in("pid"))
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	node, _ := os.FindProcess(pid)
	t.Cleanup(func() { _ = node.Kill() })
	if info, err := os.Stat(in("s")); err != nil || info.Mode().Perm() != 0o660 {
		t.Errorf("socket: %v, %v", info, err)
	}
	if code, text := daemonize(); code != exitError || !strings.Contains(text, "another process is listening") {
		t.Errorf("second start: exit status %d: %s", code, text)
	}
	c := dialNode(t, "unix://"+in("s"))
	c.expect("SET k v", "OK", "CLIENT INFO", fmt.Sprintf("addr=%s:0 ", in("s")), "CLIENT INFO", "flags=U", "CONFIG GET port", "0",
		"INFO server", fmt.Sprint("process_id:", pid))

	blocked := dialNode(t, "unix://"+in("s"))
	blocked.Send(client.Args("BLPOP", "list", "0")...)
	_ = blocked.Flush()
	pollUntil(t, "the client is blocked", func() bool { return strings.Contains(c.reply("INFO clients"), "blocked_clients:1") })
	blocked.Close()
	pollUntil(t, "the disconnect is noticed", func() bool { return strings.Contains(c.reply("INFO clients"), "blocked_clients:0") })

	awaitLog := func(text string) {
		pollUntil(t, "the log has "+text, func() bool {
			log, _ := os.ReadFile(in("log"))
			return strings.Contains(string(log), text)
		})
	}
	awaitLog("http=none raft=none")
	if err := os.Rename(in("log"), in("log.1")); err != nil {
		t.Fatal(err)
	}
	c.reply("SHUTDOWN")
	pollUntil(t, "the PID file is removed", func() bool {
		_, err := os.Stat(in("pid"))
		return errors.Is(err, fs.ErrNotExist)
	})
	awaitLog("msg=stopped") // in a new file
	if _, err := os.Lstat(in("s")); err == nil {
		t.Error("the socket was not removed")
	}
}

func TestConfigSubcommand(t *testing.T) {
	dir := dirWith(t, nil)
	conf := filepath.Join(dir, "redis.conf")
	for text, want := range map[string]string{
		"requirepass hunter2\nproc-title-template \"\\x1b[2J\"": "",
		"rename-command NOPE x":                                 `line 1: No such command in rename-command: "NOPE"`,
		"rename-command GET set":                                "line 1: Target command name already exists",
		"\nuser a on >hunter2 +nope":                            `line 2: user "a": Error in ACL SETUSER modifier '+nope'`,
		"user a\nuser a":                                        "line 2: user \"a\": the user is defined twice",
		"maxmemory-samples 0":                                   "line 1: maxmemory-samples: argument must be between",
		"set-max-intset-entries x":                              "line 1: set-max-intset-entries: argument couldn't be parsed",
		"client-output-buffer-limit pubsub 1":                   "line 1: client-output-buffer-limit: Wrong number",
		"notify-keyspace-events ?":                              "line 1: notify-keyspace-events: invalid value",
	} {
		if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		code, out, msg := inProcess(nil, "config", conf, "--dir", dir)
		if (code == exitOK) != (want == "") || !strings.Contains(msg, want) || strings.Contains(out+msg, "hunter2") || strings.Contains(out, "\x1b") {
			t.Errorf("%q: exit status %d, %q, %q; want %q", text, code, out, msg, want)
		}
		if row := "requirepass (set) " + conf + ", line 1"; want == "" && !strings.Contains(strings.Join(strings.Fields(out), " "), row) {
			t.Errorf("no row %q in:\n%s", row, out)
		}
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("raftkv config created files: %v", entries)
	}
}

func TestRedisServerVersion(t *testing.T) {
	for _, flag := range []string{"-v", "--version"} {
		if code, out, _ := inProcess(nil, "redis-server", flag); code != exitOK || !strings.HasPrefix(out, "Redis server v=7.") || !strings.Contains(out, "\nraftkv ") {
			t.Errorf("%s: exit status %d, %q", flag, code, out)
		}
	}
}
