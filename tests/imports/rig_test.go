//go:build integration

package imports

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

var ctx = context.Background()

// timeout bounds every wait in these tests.
const timeout = time.Minute

const library = "FUNCTION LOAD #!lua␣name=lib⏎redis.register_function('seven',function()return␣7␣end)"

// command is a running raftkv import.
type command struct {
	t    *testing.T
	cmd  *exec.Cmd
	done chan struct{}

	mu  sync.Mutex
	out strings.Builder
}

func start(t *testing.T, to *proc.Node, args ...string) *command {
	t.Helper()
	if to != nil {
		args = append([]string{"--node", to.RESP}, args...)
	}
	c := &command{t: t, cmd: exec.Command(proc.Build(t), append([]string{"import"}, args...)...), done: make(chan struct{})}
	c.cmd.Stdout, c.cmd.Stderr, c.cmd.Env = c, c, proc.Environ()
	proc.Must(t, c.cmd.Start())
	go func() {
		_ = c.cmd.Wait()
		close(c.done)
	}()
	t.Cleanup(func() {
		if c.kill(); t.Failed() {
			t.Logf("raftkv import %s:\n%s", strings.Join(args, " "), c.output())
		}
	})
	return c
}

func (c *command) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.Write(b)
}

func (c *command) output() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.String()
}

func (c *command) kill() {
	_ = c.cmd.Process.Kill()
	<-c.done
}

func (c *command) running() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

// awaitOutput waits until the output contains text.
func (c *command) awaitOutput(text string) *command {
	c.t.Helper()
	proc.Eventually(c.t, timeout, "raftkv import prints "+text, func() error {
		running := c.running()
		if strings.Contains(c.output(), text) {
			return nil
		}
		if !running {
			c.t.Fatalf("import exited without printing %q", text)
		}
		return io.EOF
	})
	return c
}

// wantExit waits for the command to exit and checks its status and output.
func (c *command) wantExit(status int, texts ...string) *command {
	c.t.Helper()
	select {
	case <-c.done:
	case <-time.After(3 * timeout):
		c.t.Fatal("raftkv import does not end")
	}
	if got := c.cmd.ProcessState.ExitCode(); got != status {
		c.t.Fatalf("exit status %d, want %d", got, status)
	}
	for _, text := range texts {
		c.awaitOutput(text)
	}
	return c
}

func node(t *testing.T, flags ...string) *proc.Node {
	return proc.NewNode(t, "n1", flags...).Start().WaitReady(timeout)
}

// client returns a client that does not retry.
func client(t *testing.T, addr string, db int) *redis.Client {
	c := redis.NewClient(&redis.Options{
		Addr: addr, DB: db, Protocol: 2, MaxRetries: -1, DisableIdentity: true, DialTimeout: timeout, ReadTimeout: timeout,
	})
	t.Cleanup(func() { c.Close() })
	return c
}

// do runs command lines and returns the last reply.
func do(t *testing.T, c redis.UniversalClient, lines ...string) (reply any) {
	t.Helper()
	for _, line := range lines {
		var err error
		if reply, err = try(c, line); err != nil && err != redis.Nil {
			t.Fatalf("%.60s: %v", line, err)
		}
	}
	return reply
}

// spaces restores the white space within a word of a command line.
var spaces = strings.NewReplacer("␣", " ", "⏎", "\n")

func try(c redis.UniversalClient, line string) (any, error) {
	var args []any
	for word := range strings.FieldsSeq(line) {
		args = append(args, spaces.Replace(word))
	}
	return c.Do(ctx, args...).Result()
}

func wantError(t *testing.T, c redis.UniversalClient, line, code string) {
	t.Helper()
	if _, err := try(c, line); err == nil || !strings.HasPrefix(err.Error(), code) {
		t.Errorf("%s: %v, want %s", line, err, code)
	}
}

// fill writes each type in its compact and large encodings, under the given key prefix.
func fill(t *testing.T, c redis.UniversalClient, prefix string) {
	t.Helper()
	var many, pairs strings.Builder
	for i := range 600 {
		fmt.Fprint(&many, " member", i)
		fmt.Fprint(&pairs, " ", i, " member", i)
	}
	for _, line := range []string{
		"SET @string value", "SET @number 42", "SET @lives v EX 100000", "SETRANGE @long 300000 end", "PFADD @hll a b c",
		"RPUSH @list a b 7", "RPUSH @longlist" + many.String(), "SADD @ints 1 2 3", "SADD @set" + many.String(), "SPOP @set 5",
		"HSET @hash a 1 b 2", "HSET @largehash" + pairs.String(), "HINCRBYFLOAT @hash a 0.1", "EXPIRE @hash 100000",
		"ZADD @zset 1 a 2.5 b inf c", "ZADD @largezset" + pairs.String(), "INCRBYFLOAT @float 1.25",
		"XADD @stream * f 1", "XADD @stream * f 2", "XGROUP CREATE @stream g 0", "XREADGROUP GROUP g c COUNT 1 STREAMS @stream >",
		"EVAL redis.call('INCR',KEYS[1])return␣redis.call('INCR',KEYS[1]) 1 @scripted",
	} {
		do(t, c, strings.ReplaceAll(line, "@", prefix))
	}
}

// content reads all keys from the given servers. TTLs are reduced to days.
func content(t *testing.T, addrs ...string) map[string]string {
	all := make(map[string]string)
	for _, addr := range addrs {
		for line := range strings.Lines(do(t, client(t, addr, 0), "INFO keyspace").(string)) {
			var db int
			if _, err := fmt.Sscanf(line, "db%d:", &db); err != nil {
				continue
			}
			c := client(t, addr, db)
			for key := range c.Scan(ctx, 0, "", 1000).Iterator().Vals(ctx) {
				all[fmt.Sprint(db, " ", key)] = fmt.Sprint(value(c, key), " ", int((c.PTTL(ctx, key).Val()+24*time.Hour)/(24*time.Hour)))
			}
		}
	}
	return all
}

func value(c *redis.Client, key string) any {
	switch kind := c.Type(ctx, key).Val(); kind {
	case "string":
		return c.Get(ctx, key).Val()
	case "list":
		return c.LRange(ctx, key, 0, -1).Val()
	case "set":
		return slices.Sorted(slices.Values(c.SMembers(ctx, key).Val()))
	case "hash":
		return c.HGetAll(ctx, key).Val()
	case "zset":
		return c.ZRangeWithScores(ctx, key, 0, -1).Val()
	default:
		return fmt.Sprint(kind, c.XRange(ctx, key, "-", "+").Val(), c.XPending(ctx, key, "g").Val())
	}
}

func differences(got, want map[string]string) error {
	for _, key := range slices.Concat(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))) {
		if got[key] != want[key] {
			return fmt.Errorf("%d keys, want %d; %s has %d bytes, %.200q; want %d, %.200q", len(got), len(want), key, len(got[key]), got[key], len(want[key]), want[key])
		}
	}
	return nil
}

// wantSameKeys checks that n has exactly the sources' keys.
func wantSameKeys(t *testing.T, n *proc.Node, sources ...string) {
	t.Helper()
	want := content(t, sources...)
	if err := differences(content(t, n.RESP), want); err != nil || len(want) == 0 {
		t.Fatalf("of %d keys: %v", len(want), err)
	}
}

// awaitSameKeys waits until n has exactly the sources' keys.
func awaitSameKeys(t *testing.T, n *proc.Node, sources ...string) {
	t.Helper()
	want := content(t, sources...)
	awaitNoDifference(t, func() error { return differences(content(t, n.RESP), want) })
}

// awaitNoDifference repeats a comparison. That reads all keys, so it pauses to leave the CPU to the import.
func awaitNoDifference(t *testing.T, compare func() error) {
	t.Helper()
	proc.Eventually(t, timeout, "the cluster has the source's keys", func() error {
		err := compare()
		if err != nil {
			time.Sleep(100 * time.Millisecond)
		}
		return err
	})
}

// relay is a proxy that can break its connections.
type relay struct {
	addr string

	mu    sync.Mutex
	conns []net.Conn
	down  bool
	sees  writeHook
}

func newRelay(t *testing.T, to string) *relay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	proc.Must(t, err)
	r := &relay{addr: l.Addr().String()}
	t.Cleanup(func() { l.Close(); r.cut(true) })
	go func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			r.join(near, to)
		}
	}()
	return r
}

func (r *relay) join(near net.Conn, to string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	far, err := net.Dial("tcp", to)
	if err != nil {
		near.Close()
		return
	}
	r.conns = append(r.conns, near, far)
	for _, ends := range [][2]net.Conn{{near, far}, {far, near}} {
		go func(down bool, sees writeHook) {
			if !down {
				_, _ = io.Copy(ends[0], io.TeeReader(ends[1], sees))
			}
			ends[0].Close()
		}(r.down, r.sees)
	}
}

// cut closes all connections. If down is set, new connections are also closed until the next cut.
func (r *relay) cut(down bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.conns {
		c.Close()
	}
	r.conns, r.down = nil, down
}

type writeHook func([]byte)

func (s writeHook) Write(b []byte) (int, error) {
	if s != nil {
		s(b)
	}
	return len(b), nil
}
