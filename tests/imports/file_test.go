//go:build integration

package imports

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// origin is a server that writes the files to import.
type origin struct{ Addr, Dir string }

func nodeOrigin(t *testing.T) origin {
	n := node(t, "--enable-debug-command", "yes", "--follower-mode", "forward")
	return origin{n.RESP, n.Dir}
}

func redisOrigin(t *testing.T) origin {
	s := realredis.Former.Listen(t)
	return origin{s.Addr, s.Dir}
}

// saved returns the path of a server's RDB file.
func saved(t *testing.T, s origin) string {
	do(t, client(t, s.Addr, 0), "SAVE")
	return filepath.Join(s.Dir, "dump.rdb")
}

func TestChoosingWhatAFileReplaces(t *testing.T) {
	t.Parallel()
	source := redisOrigin(t)
	c := proc.StartCluster(t, 3)
	do(t, client(t, source.Addr, 0), "MSET a:1 file a:2 file b:1 file", "RPUSH a:list file")
	do(t, client(t, source.Addr, 1), "SET a:1 file")
	file, to := saved(t, source), c.Follower()
	for _, tt := range []struct {
		flags  string
		status int
		want   string
	}{
		{"", 1, "0 a:1=own 0 a:2=file 0 a:3=own 0 a:list=own 0 b:1=own 1 a:1=own 1 c=own"},
		{"--keep-existing", 0, "0 a:1=own 0 a:2=file 0 a:3=own 0 a:list=own 0 b:1=own 1 a:1=own 1 c=own"},
		{"--dry-run --flush", 0, "0 a:1=own 0 a:3=own 0 a:list=own 0 b:1=own 1 a:1=own 1 c=own"},
		{"--replace", 0, "0 a:1=file 0 a:2=file 0 a:3=own 0 a:list=[file] 0 b:1=file 1 a:1=file 1 c=own"},
		{"--flush", 0, "0 a:1=file 0 a:2=file 0 a:list=[file] 0 b:1=file 1 a:1=file"},
		{"--flush --db 1", 0, "0 a:1=own 0 a:3=own 0 a:list=own 0 b:1=own 1 a:1=file"},
		{"--flush --db 0 --prefix a:", 0, "0 a:1=file 0 a:2=file 0 a:list=[file] 0 b:1=own 1 a:1=own 1 c=own"},
	} {
		leader := c.Leader()
		do(t, client(t, leader.RESP, 0), "FLUSHALL", "SET a:1 own", "SET a:3 own", "SET a:list own", "SET b:1 own")
		do(t, client(t, leader.RESP, 1), "SET a:1 own", "SET c own")
		start(t, to, append(strings.Fields(tt.flags), file)...).wantExit(tt.status)
		var keys []string
		for key, value := range content(t, leader.RESP) {
			keys = append(keys, key+"="+strings.TrimSuffix(value, " 0"))
		}
		slices.Sort(keys)
		if got := strings.Join(keys, " "); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", tt.flags, got, tt.want)
		}
	}
}

func TestDamagedFileChangesNothing(t *testing.T) {
	t.Parallel()
	source := redisOrigin(t)
	n := node(t)
	fill(t, client(t, source.Addr, 0), "k:")
	whole, err := os.ReadFile(saved(t, source))
	proc.Must(t, err)
	ours := client(t, n.RESP, 0)
	do(t, ours, "SET own 1")
	for cause, data := range map[string][]byte{
		"is truncated":      whole[:len(whole)-100],
		"checksum":          bytes.Replace(whole, []byte("k:string"), []byte("k:strong"), 1),
		"gunzip":            append([]byte("\x1f\x8b"), whole...),
		"it is empty":       nil,
		"so this is an AOF": append(bytes.Clone(whole), "*1\r\n$4\r\nPING\r\n"...),
		"not a command":     []byte("*1\r\n$4\r\nPING\r\nnonsense\r\n*1\r\n$4\r\nPING\r\n"),
		"by a newer server": append([]byte("REDIS0030\x63"), whole[9:]...),
	} {
		path := filepath.Join(t.TempDir(), "file")
		proc.Must(t, os.WriteFile(path, data, 0o600))
		start(t, n, "--flush", path).wantExit(1, cause, "nothing was changed")
	}
	if do(t, ours, "INCR own") != int64(2) {
		t.Error("the key is gone")
	}

	piped := exec.Command(proc.Build(t), "import", "--node", n.RESP, "--flush", "-")
	piped.Stdin = bytes.NewReader(whole)
	if out, err := piped.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	wantSameKeys(t, n, source.Addr)
}

func TestModuleKeysAreReported(t *testing.T) {
	t.Parallel()
	// Two values of the module type graphdata, each a single string, and a string. There is no checksum.
	module := func(key string) string {
		return "\x07" + string(rune(len(key))) + key + "\x81\x82\xb6\xa9\x85\xd6\xad\x68\x03" + "\x05\x02{}\x00"
	}
	path, n := filepath.Join(t.TempDir(), "dump.rdb"), node(t)
	file := "REDIS0010\xfe\x00" + module("doc:1") + module("doc:2") + "\x00\x01k\x01v" + "\xff" + strings.Repeat("\x00", 8)
	proc.Must(t, os.WriteFile(path, []byte(file), 0o600))
	start(t, n, "--dry-run", path).wantExit(1, `"doc:1"`, `"doc:2"`, "graphdata", "skipped keys or commands: 2", "Nothing was changed")
	if got := do(t, client(t, n.RESP, 0), "DBSIZE"); got != int64(0) {
		t.Errorf("%v keys after a dry run", got)
	}
	start(t, n, path).wantExit(1, `"doc:1"`, "skipped keys or commands: 2", "Loaded 1 key")
}

// A full cluster reports the error, keeps no partial values, and accepts the file once it has capacity.
func TestFileThatDoesNotFit(t *testing.T) {
	t.Parallel()
	source := redisOrigin(t)
	n := node(t, "--maxmemory", "2mb")
	do(t, client(t, source.Addr, 0), "DEBUG POPULATE 20000 key 300")
	file := saved(t, source)
	start(t, n, file).wantExit(1, "does not fit", "nothing was changed")
	start(t, n, "--force", file).wantExit(1, "OOM", "only some of the keys")
	run := start(t, n, "--force", "--replace", file).awaitOutput("Waiting for the cluster: OOM")
	do(t, client(t, n.RESP, 0), "CONFIG SET maxmemory 0")
	run.wantExit(0, "Loaded 20,000 keys")
}

// An append-only file may begin with an RDB file, and a directory has a manifest that lists such files.
func TestAppendOnlyFiles(t *testing.T) {
	t.Parallel()
	source, n, dir := nodeOrigin(t), node(t), t.TempDir()
	old := client(t, source.Addr, 0)
	fill(t, old, "k:")
	do(t, old, library)
	base, err := os.ReadFile(saved(t, source))
	proc.Must(t, err)
	lines := []string{"SET new 1", "INCR k:number", "DEL k:list", "HSET k:hash c 3"}
	do(t, old, lines...)
	commands, err := os.ReadFile(writeAOF(t, slices.Concat([]string{"SELECT 0", "MULTI"}, lines, []string{"EXEC"})...))
	proc.Must(t, err)
	proc.Must(t, os.Mkdir(filepath.Join(dir, "appendonlydir"), 0o700))
	for name, data := range map[string][]byte{
		"single.aof": slices.Concat(base, commands),
		"appendonlydir/appendonly.aof.1.base.rdb": base,
		"appendonlydir/appendonly.aof.1.incr.aof": commands,
		"appendonlydir/appendonly.aof.manifest":   []byte("file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n"),
	} {
		proc.Must(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	for _, path := range []string{filepath.Join(dir, "single.aof"), dir} {
		start(t, nil, "--dry-run", path).wantExit(0, "Nothing was changed", "commands")
		start(t, n, "--flush", path).wantExit(0, "Loaded")
		wantSameKeys(t, n, source.Addr)
		do(t, client(t, n.RESP, 0), "FCALL seven 0", "SET own 1")
	}
	start(t, n, dir).wantExit(1, "--flush")
}
