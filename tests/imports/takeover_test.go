//go:build integration

package imports

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// service is one directory, port and configuration, on which Redis and RaftKV take turns.
type service struct {
	proc.Process
	*redis.Client
	t         *testing.T
	dir, addr string
	flags     []string
}

func newService(t *testing.T, flags ...string) *service {
	s := &service{t: t, dir: t.TempDir(), addr: ports.Free(t)}
	host, port, _ := net.SplitHostPort(s.addr)
	s.flags = append([]string{"--bind", host, "--port", port}, flags...)
	s.LogPath, s.Client = filepath.Join(t.TempDir(), "log"), redis.NewClient(&redis.Options{Addr: s.addr, Protocol: 2, DialerRetries: 1, ReadTimeout: timeout})
	t.Cleanup(func() {
		s.KillProcess()
		if s.Close(); t.Failed() {
			t.Log(s.LogTail(15))
		}
	})
	return s
}

// launch starts ref, or RaftKV if ref is nil.
func (s *service) launch(ref *realredis.Reference, extra ...string) *service {
	args := slices.Concat(s.flags, extra)
	cmd := exec.Command(proc.Build(s.t), args...)
	if ref != nil {
		var err error
		cmd, err = ref.Command(args...)
		proc.Must(s.t, err)
	}
	cmd.Dir, cmd.Env = s.dir, proc.Environ()
	proc.Must(s.t, os.RemoveAll(s.LogPath))
	proc.Must(s.t, s.Launch(cmd))
	return s
}

func (s *service) redis(ref *realredis.Reference, extra ...string) *service {
	s.t.Helper()
	s.launch(ref, extra...)
	proc.Eventually(s.t, timeout, "the server serves keys", func() error {
		if !s.Running() {
			s.t.Fatal("the server exited")
		}
		if err := s.DBSize(ctx).Err(); !redis.IsAuthError(err) {
			return err
		}
		return nil
	})
	return s
}

func (s *service) raftkv(extra ...string) *service {
	s.t.Helper()
	return s.redis(nil, extra...)
}

func (s *service) do(lines ...string) any {
	s.t.Helper()
	return do(s.t, s.Client, lines...)
}

func (s *service) want(line, want string) {
	s.t.Helper()
	if got := fmt.Sprint(s.do(line)); got != want {
		s.t.Fatalf("%s: got %s, want %s", line, got, want)
	}
}

func (s *service) stop() {
	s.t.Helper()
	s.Signal(syscall.SIGTERM)
	proc.Must(s.t, s.Wait(timeout))
}

func (s *service) wantLog(texts ...string) string {
	s.t.Helper()
	for _, text := range texts {
		proc.Eventually(s.t, timeout, "the log has "+text, func() error { return s.Logged(text) })
	}
	return s.LogTail(100)
}

// wantFailure waits for the server to exit with an error.
func (s *service) wantFailure(texts ...string) string {
	s.t.Helper()
	if _, failed := errors.AsType[*exec.ExitError](s.Wait(timeout)); !failed {
		s.t.Fatal("the server did not fail")
	}
	return s.wantLog(texts...)
}

// wantRefusal expects RaftKV to refuse to start and to change nothing. It returns the choices offered.
func (s *service) wantRefusal(text string, extra ...string) map[string]string {
	s.t.Helper()
	before := filesIn(s.t, s.dir)
	log := s.launch(nil, extra...).wantFailure(text)
	if after := filesIn(s.t, s.dir); !maps.Equal(after, before) {
		s.t.Fatalf("the files have changed from %v to %v", slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after)))
	}
	choices := map[string]string{}
	for _, m := range regexp.MustCompile(`--keep-data ((\w+):\w+)`).FindAllStringSubmatch(log, -1) {
		choices[m[2]] = m[1]
	}
	return choices
}

func (s *service) glob(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(s.dir, pattern))
	proc.Must(s.t, err)
	return paths
}

// saved returns the reply of a Redis that has loaded a copy of the RDB file.
func (s *service) saved(line string) string {
	data, err := os.ReadFile(filepath.Join(s.dir, "dump.rdb"))
	proc.Must(s.t, err)
	copied := newService(s.t)
	proc.Must(s.t, os.WriteFile(filepath.Join(copied.dir, "dump.rdb"), data, 0o600))
	defer copied.KillProcess()
	return fmt.Sprint(copied.redis(realredis.Former).do(line))
}

// filesIn returns the content of every file below dir. No server may be writing there.
func filesIn(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	proc.Must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !d.IsDir() {
			data, err = os.ReadFile(filepath.Join(dir, name))
		}
		files[name] = string(data)
		return err
	}))
	return files
}

func TestSwapWithEveryServer(t *testing.T) {
	t.Parallel()
	configs := [][]string{
		{"--appendonly", "yes"},
		{"--dbfilename", "my.rdb"},
		{"--appendonly", "yes", "--aof-use-rdb-preamble", "no", "--appendfilename", "log"},
	}
	for i, ref := range realredis.Sampled {
		t.Run(ref.Name, func(t *testing.T) {
			t.Parallel()
			s := newService(t, configs[i%len(configs)]...)
			var want map[string]string
			turn := func(name string) {
				t.Helper()
				proc.Must(t, differences(content(t, s.addr), want))
				fill(t, s.Client, name)
				fill(t, client(t, s.addr, 5), name)
				_, _ = try(s.Client, "HEXPIRE redishash 100000 FIELDS 1 a") // only where Redis has it
				want = content(t, s.addr)
				s.stop()
			}
			_, noFieldExpiry := try(s.redis(ref).Client, "HTTL h FIELDS 1 a")
			turn("redis")
			originals := filesIn(t, s.dir)
			s.raftkv().wantLog("loaded Redis's data and verified it", fmt.Sprint("keys=", len(want)))
			if kept := s.glob("redis-original-*"); len(kept) != 1 || !maps.Equal(filesIn(t, kept[0]), originals) {
				t.Fatalf("the originals are not in %v", kept)
			}
			fill(t, s.Client, "node")
			want = content(t, s.addr)
			s.stop()
			s.redis(ref)
			if noFieldExpiry == nil && fmt.Sprint(s.do("HTTL redishash FIELDS 1 a")) == "[-1]" {
				t.Error("a field has lost its deadline")
			}
			turn("again")
			s.raftkv("--keep-data", s.wantRefusal("another server has written")["redis"])
			proc.Must(t, differences(content(t, s.addr), want))
		})
	}
}

func TestSwapAfterKill(t *testing.T) {
	t.Parallel()
	s := newService(t, "--appendonly", "yes")
	s.redis(realredis.Redis6).do("RPUSH l redis") // every server reads its format
	s.stop()
	s.raftkv().do("RPUSH l saved", "SAVE", "RPUSH l unsaved")
	s.KillProcess()
	for _, ref := range realredis.All {
		s.launch(ref).wantFailure("RaftKV has newer writes")
	}
	data := s.glob("raftkv-data*")[0]
	proc.Must(t, os.Rename(data, data+"x"))
	s.wantRefusal("may lack the latest writes")
	proc.Must(t, os.Rename(data+"x", data))
	s.raftkv().stop()
	s.redis(realredis.Former).want("LRANGE l 0 -1", "[redis saved unsaved]")
}

func TestBothChoices(t *testing.T) {
	t.Parallel()
	s := newService(t)
	s.raftkv("--redis-files", "yes").do("RPUSH l saved", "SAVE", "RPUSH l node")
	s.KillProcess()
	s.redis(realredis.Former).do("RPUSH l redis")
	s.stop()
	first := s.wantRefusal("each side may have writes that the other lacks")
	s.raftkv("--keep-data", first["node"]).want("LRANGE l 0 -1", "[saved node]")
	s.stop()
	kept := newService(t)
	kept.dir = s.glob("redis-original-*")[0]
	kept.redis(realredis.Former).want("LRANGE l 0 -1", "[saved redis]")

	s.redis(realredis.Former).do("RPUSH l again")
	s.stop()
	second := s.wantRefusal("another server has written", "--keep-data", first["node"])
	s.wantRefusal("raise maxmemory", "--keep-data", second["redis"], "--maxmemory", "1", "--maxmemory-policy", "allkeys-lru")
	s.raftkv("--keep-data", second["redis"]).do("RPUSH l last")
	s.KillProcess()
	s.raftkv("--keep-data", second["redis"]).want("LRANGE l 0 -1", "[saved node again last]")
	s.stop()
	s.raftkv("--data-dir", s.glob("raftkv-data.replaced-*")[0]).want("LRANGE l 0 -1", "[saved node]")
}

func TestTakeoverRefusals(t *testing.T) {
	t.Parallel()
	s := newService(t)
	s.redis(realredis.Former, "--appendonly", "yes").do("SET a 1", "SETRANGE long 2000000 x", "SAVE", "SET b 2")
	s.stop()
	damage := func(pattern string, change func([]byte) []byte) (undo func()) {
		path := s.glob(pattern)[0]
		data, err := os.ReadFile(path)
		proc.Must(t, errors.Join(err, os.WriteFile(path, change(slices.Clone(data)), 0o600)))
		return func() { proc.Must(t, os.WriteFile(path, data, 0o600)) }
	}
	undo := damage("dump.rdb", func(b []byte) []byte { b[len(b)-1]++; return b })
	s.wantRefusal("checksum")
	undo()
	record := filepath.Join(s.dir, "raftkv-dump.rdb.json")
	proc.Must(t, os.WriteFile(record, []byte("{"), 0o600))
	s.wantRefusal("is damaged")
	proc.Must(t, os.Remove(record))
	s.wantRefusal("raise maxmemory", "--maxmemory", "1mb", "--maxmemory-policy", "allkeys-lru")
	s.flags = append(s.flags, "--appendonly", "yes")
	undo = damage("*/*.incr.aof", func(b []byte) []byte { return append(b, "*2\r\n$4\r\nVADD\r\n$1\r\nk\r\n"...) })
	s.wantRefusal("nothing was changed")
	undo()
	undo = damage("*/*.manifest", func(b []byte) []byte { return append(b, "file gone seq 9 type i\n"...) })
	s.wantRefusal("no such file")
	undo()
	damage("*/*.incr.aof", func(b []byte) []byte { return b[:len(b)-3] })
	s.wantRefusal("aof-load-truncated is no", "--aof-load-truncated", "no")
	s.raftkv("--maxmemory", "1mb", "--requirepass", "secret").wantLog("incomplete command", "refuse writes")
	wantError(t, s.Client, "GET a", "NOAUTH")
	admin := redis.NewClient(&redis.Options{Addr: s.addr, Password: "secret", ReadTimeout: timeout})
	defer admin.Close()
	if got := fmt.Sprint(do(t, admin, "MGET a b"), do(t, admin, "STRLEN long")); got != "[1 <nil>] 2000001" {
		t.Errorf("got %s", got)
	}
}

func TestSavesReachRedisFile(t *testing.T) {
	t.Parallel()
	s := newService(t, "--save", "")
	s.redis(realredis.Former).do("SET k redis", "SAVE")
	s.stop()
	proc.Must(t, os.Chmod(s.glob("dump.rdb")[0], 0o644))
	s.raftkv().want("CONFIG GET dir", fmt.Sprintf("[dir %s]", s.dir))
	awaitReply(t, s.Client, "INFO persistence", "rdb_saves:1")
	s.do("ACL SETUSER app on >password", "SET k save", "SAVE", "SET k bgsave", "RAFT.SNAPSHOT")
	awaitReply(t, s.Client, "INFO persistence", "rdb_changes_since_last_save:1")
	dump := filepath.Join(s.dir, "dump.rdb")
	data, err := os.ReadFile(dump)
	proc.Must(t, err)
	if info, err := os.Stat(dump); err != nil || info.Mode() != 0o644 || strings.Contains(string(data), `"app"`) {
		t.Errorf("the file has another mode, or a password hash: %v", err)
	}
	for i, step := range []struct{ line, want string }{{"PING", "save"}, {"BGSAVE", "bgsave"}, {"SET k rule", "rule"}} {
		if s.do(step.line); step.want == "rule" {
			proc.Must(t, s.ConfigSet(ctx, "save", "1 1").Err())
		}
		awaitReply(t, s.Client, "INFO persistence", fmt.Sprint("rdb_saves:", i+2))
		if got := s.saved("GET k"); got != step.want {
			t.Errorf("after %s: got %s", step.line, got)
		}
	}
	proc.Must(t, s.ConfigSet(ctx, "save", "").Err())
	for _, step := range []struct{ line, want string }{{"SHUTDOWN NOSAVE", "rule"}, {"SHUTDOWN", "last"}} {
		s.do("SET k last")
		_, _ = try(s.Client, step.line) // exits without replying
		proc.Must(t, s.Wait(timeout))
		if got := s.saved("GET k"); got != step.want {
			t.Errorf("after %s: got %s", step.line, got)
		}
		s.raftkv()
	}
}

// Each round kills the node at a later point of its start, its saves or its stop.
func TestKillsDuringSwap(t *testing.T) {
	t.Parallel()
	s := newService(t, "--appendonly", "yes")
	s.redis(realredis.Former).do("EVAL for␣i=1,20000␣do␣redis.call('SET',i,i)end 0", "SET n 0")
	s.stop()
	for _, after := range []string{"loading Redis's data", "loaded Redis's data", "original files are kept"} {
		s.launch(nil)
		for deadline := time.Now().Add(timeout); !strings.Contains(s.LogTail(100), after) && !strings.Contains(s.LogTail(100), "node started"); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("the log lacks %q", after)
			}
		}
		s.KillProcess()
	}
	for round := range 6 {
		s.raftkv().want("INCR n", fmt.Sprint(round+1))
		if round%2 == 0 {
			s.do("BGSAVE")
		} else {
			s.Signal(syscall.SIGTERM)
		}
		time.Sleep(time.Duration(round) * 5 * time.Millisecond) // any moment is valid
		s.KillProcess()
	}
	s.raftkv().stop()
	s.redis(realredis.Former).want("MGET n 20000", "[6 20000]")
}

func TestSwapOnFullDisk(t *testing.T) {
	t.Parallel()
	s := newService(t, "--appendonly", "yes")
	proc.Must(t, syscall.Mount("tmpfs", s.dir, "tmpfs", 0, "size=100m"))
	t.Cleanup(func() { s.KillProcess(); proc.Must(t, syscall.Unmount(s.dir, 0)) })
	fillDisk := func() (free func()) {
		f, err := os.CreateTemp(s.dir, "")
		proc.Must(t, errors.Join(err, os.Remove(f.Name())))
		for chunk := make([]byte, 1<<20); err == nil; {
			_, err = f.Write(chunk)
		}
		return func() { f.Close() }
	}
	s.redis(realredis.Former).do("SET k redis")
	s.stop()
	free := fillDisk()
	s.wantRefusal("no space left")
	free()
	awaitReply(t, s.raftkv().Client, "INFO persistence", "rdb_saves:1")
	s.do("SET k node")
	free = fillDisk()
	defer free()
	wantError(t, s.Client, "SAVE", "ERR")
	awaitReply(t, s.Client, "INFO persistence", "rdb_last_bgsave_status:err")
	free()
	free = fillDisk() // the node may have released its ballast
	defer free()
	wantError(t, s.Client, "SHUTDOWN", "ERR Errors trying to SHUTDOWN")
	s.Signal(syscall.SIGTERM)
	s.wantFailure("lack its latest writes")
	free()
	s.launch(realredis.Former).wantFailure("RaftKV has newer writes")
	s.raftkv().stop()
	s.redis(realredis.Former).want("GET k", "node")
}

func TestTakenOverNodeGainsPeers(t *testing.T) {
	t.Parallel()
	s, raft := newService(t, "--appendonly", "yes"), ports.Free(t)
	s.redis(realredis.Former).do("SET k redis")
	s.stop()
	s.raftkv().stop()
	s.raftkv("--raft-addr", raft, "--network", "wan")
	peer := proc.NewNode(t, "node2", "--join", raft, "--follower-mode", "forward").Start().WaitReady(timeout)
	if got := peer.MustDo("SET", "k", "peer", "GET"); got != "redis" {
		t.Errorf("the peer has %v", got)
	}
	s.do("SAVE")
	if got := s.saved("GET k"); got != "peer" {
		t.Errorf("the file has %s", got)
	}
	s.stop()
	s.launch(realredis.Former).wantFailure("RaftKV has newer writes")
	s.raftkv("--raft-addr", raft, "--network", "wan").want("GET k", "peer")
}

func TestTakeoverBesideRunningRedis(t *testing.T) {
	t.Parallel()
	old, s := newService(t, "--appendonly", "yes", "--appendfsync", "always"), newService(t, "--appendonly", "yes")
	old.redis(realredis.Former).do("SET k before")
	s.dir = old.dir
	awaitReply(t, s.raftkv().Client, "INFO persistence", "rdb_saves:1")
	old.do("SET k after", "SAVE")
	s.wantLog("the node lacks those writes")
	wantError(t, s.Client, "SAVE", "ERR")
	if got := s.saved("GET k"); got != "after" {
		t.Errorf("the node has replaced Redis's file, which now has %s", got)
	}
}

func TestSwapWithNewerData(t *testing.T) {
	t.Parallel()
	s := newService(t, "--appendonly", "yes")
	s.redis(realredis.Redis6).do("HSET h a 1")
	s.stop()
	s.raftkv().do("SCRIPT LOAD #!lua⏎return␣1")
	s.stop()
	s.redis(realredis.Redis6).KillProcess()
	s.raftkv().do(library, "HEXPIRE h 100000 FIELDS 1 a")
	s.stop()
	s.wantLog("need a newer server")
	s.launch(realredis.Redis6).wantFailure("RDB format version")
	s.redis(realredis.Redis74).want("FCALL seven 0", "7")
	if got := fmt.Sprint(s.do("HTTL h FIELDS 1 a")); got == "[-1]" {
		t.Error("the field has lost its deadline")
	}
}

func TestTakeoverFollowsTheFilesToAnotherPort(t *testing.T) {
	t.Parallel()
	s, moved := newService(t), newService(t)
	s.redis(realredis.Former).do("SET k redis")
	s.stop()
	s.raftkv().do("SET k node")
	s.KillProcess()
	moved.dir = s.dir
	moved.raftkv().want("GET k", "node")
}

func TestSwapWithManyDatabases(t *testing.T) {
	t.Parallel()
	s := newService(t, "--appendonly", "yes", "--databases", "50")
	do(t, client(t, s.redis(realredis.Former).addr, 49), "RPUSH l redis")
	s.stop()
	do(t, client(t, s.raftkv().addr, 49), "RPUSH l node")
	s.stop()
	if got := fmt.Sprint(do(t, client(t, s.redis(realredis.Former).addr, 49), "LRANGE l 0 -1")); got != "[redis node]" {
		t.Errorf("got %s", got)
	}
}

func TestConfigSetOfFileSettings(t *testing.T) {
	t.Parallel()
	s := newService(t)
	s.raftkv("--redis-files", "yes").do("SET k node", "CONFIG SET appendonly no")
	wantError(t, s.Client, "CONFIG SET appendonly yes", "ERR CONFIG SET failed (possibly related to argument 'appendonly') - it cannot be changed")
	for _, name := range []string{"dir", "dbfilename", "appenddirname", "appendfilename"} {
		wantError(t, s.Client, "CONFIG SET "+name+" other", "ERR CONFIG SET failed")
	}
	s.want("CONFIG GET appendonly", "[appendonly no]")
	s.stop()
	s.raftkv("--appendonly", "yes").do("CONFIG SET appendonly YES")
	wantError(t, s.Client, "CONFIG SET appendonly no", "ERR CONFIG SET failed")
	s.stop()
	s.redis(realredis.Former, "--appendonly", "yes").want("GET k", "node")
}

// An AOF without a preamble does not name its server, and Valkey cannot read Redis's hash field TTLs.
func TestSwapWithValkeyWithoutPreamble(t *testing.T) {
	t.Parallel()
	for _, hint := range []string{"dump", "name", "setting"} {
		t.Run(hint, func(t *testing.T) {
			t.Parallel()
			s := newService(t, "--appendonly", "yes", "--aof-use-rdb-preamble", "no", "--save", "")
			s.redis(realredis.Valkey9).do("HSET h a 1", "HEXPIRE h 100000 FIELDS 1 a")
			if hint == "dump" {
				s.do("SAVE")
			}
			s.stop()
			flags := s.flags
			if hint == "name" {
				s.flags = append([]string{"valkey-server"}, flags...)
			}
			s.raftkv().do("SAVE")
			if hint == "setting" {
				s.wantLog("set export-target")
				s.do("CONFIG SET export-target valkey-9")
			}
			s.stop()
			s.flags = flags
			if got := fmt.Sprint(s.redis(realredis.Valkey9).do("HTTL h FIELDS 1 a")); strings.Contains(got, "-") {
				t.Errorf("the field's TTL is %s", got)
			}
		})
	}
}

func TestKeepingRedisDataKeepsUsersAndSettings(t *testing.T) {
	t.Parallel()
	for _, event := range []string{"nothing", "crash", "damage"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			s := newService(t, "--redis-files", "yes")
			s.raftkv().do("ACL SETUSER app on >password ~* +@all", "CONFIG SET maxmemory 1 maxmemory-policy allkeys-lru set-max-intset-entries 1", "CONFIG SET requirepass secret")
			s.stop()
			s.flags = s.flags[:len(s.flags)-2]
			s.redis(realredis.Former).do("SADD k 1 2")
			s.stop()
			choice, data := s.wantRefusal("users and settings")["redis"], s.glob("raftkv-data")[0]
			encoding := "listpack"
			switch event {
			case "nothing":
				s.wantRefusal("raise maxmemory", "--keep-data", choice)
			case "crash":
				proc.Must(t, os.Rename(data, data+".replacing"))
			case "damage":
				proc.Must(t, os.WriteFile(filepath.Join(data, datadir.VoteFile), []byte("x"), 0o600))
				encoding = "intset"
			}
			s.raftkv("--keep-data", choice, "--maxmemory", "100mb")
			if event == "damage" {
				s.wantLog("settings from CONFIG SET are lost")
			}
			wantError(t, s.Client, "SCARD k", "NOAUTH")
			for user, password := range map[string]string{"default": "secret", "app": "password"} {
				c := redis.NewClient(&redis.Options{Addr: s.addr, Username: user, Password: password, ReadTimeout: timeout})
				defer c.Close()
				if got := do(t, c, "DEL new", "SADD new 1 2", "OBJECT ENCODING new"); got != encoding || c.SCard(ctx, "k").Val() != 2 {
					t.Errorf("%s: got the encoding %v, want %s, or Redis's key is missing", user, got, encoding)
				}
			}
			if kept := s.glob("raftkv-data.replac*"); len(kept) != 1 || !strings.Contains(kept[0], ".replaced-") {
				t.Errorf("the former data is in %v", kept)
			}
		})
	}
}
