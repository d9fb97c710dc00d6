//go:build integration

package imports

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// dialect is a master whose commands have other effects than RaftKV's. A test chooses both what it replicates and
// what it holds. A node stores the values and answers the reads.
type dialect struct {
	t      *testing.T
	url    string
	values *redis.Client

	mu       sync.Mutex
	stream   string
	replicas map[net.Conn]bool
	fence    string // the value of min-replicas-to-write
	onPause  func() // optional; runs before CLIENT PAUSE takes effect
}

func newDialect(t *testing.T) *dialect {
	store := node(t, "--follower-mode", "forward")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	proc.Must(t, err)
	t.Cleanup(func() { l.Close() })
	d := &dialect{t: t, url: "redis://" + l.Addr().String(), values: client(t, store.RESP, 0), replicas: make(map[net.Conn]bool), fence: "0"}
	go func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			go serveProxy(near, store.RESP, func(line string) string { return d.answer(near, line) })
		}
	}()
	return d
}

// write replicates a command, and runs effects in its place.
func (d *dialect) write(command string, effects ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	do(d.t, d.values, effects...)
	d.replicate(command)
}

// replicate requires d.mu.
func (d *dialect) replicate(command string) {
	encoded := respclient.Encode(strings.Fields(command)...)
	d.stream += encoded
	for c := range d.replicas {
		fmt.Fprint(c, encoded)
	}
}

func (d *dialect) answer(c net.Conn, line string) string {
	d.mu.Lock()
	onPause := d.onPause
	d.mu.Unlock()
	if strings.HasPrefix(line, "CLIENT PAUSE") && onPause != nil {
		onPause()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch words := strings.Fields(line); {
	case words[0] == "PSYNC":
		d.serveReplica(c, words[1], words[2])
		return "-ERR closed\r\n"
	case words[0] == "INFO":
		return bulk(fmt.Sprintf("# Server\r\nredis_version:7.4.0\r\nrole:master\r\ncluster_enabled:0\r\nmaster_replid:id\r\nmaster_repl_offset:%d\r\n", len(d.stream)))
	case line == "CONFIG GET ts-*":
		return ""
	case strings.HasPrefix(line, "CONFIG GET"):
		return "*2\r\n" + bulk(words[2]) + bulk(d.fence)
	case strings.HasPrefix(line, "CONFIG SET min-replicas-to-write"):
		d.fence = words[3]
		return "+OK\r\n"
	case words[0] == "CONFIG", words[0] == "CLIENT", words[0] == "REPLCONF":
		return "+OK\r\n"
	}
	return ""
}

// serveReplica answers PSYNC, and sends the stream until the connection closes. It requires d.mu, and releases it meanwhile.
func (d *dialect) serveReplica(c net.Conn, id, next string) {
	if offset, _ := strconv.Atoi(next); id == "?" {
		file := "REDIS0010\xff" + strings.Repeat("\x00", 8)
		fmt.Fprintf(c, "+FULLRESYNC id 0\r\n$%d\r\n%s%s", len(file), file, d.stream)
	} else {
		fmt.Fprint(c, "+CONTINUE\r\n", d.stream[offset-1:])
	}
	d.replicas[c] = true
	d.mu.Unlock()
	_, _ = io.Copy(io.Discard, c) // acknowledgments
	d.mu.Lock()
	delete(d.replicas, c)
}

// dialectCases are commands that RedisJSON 2.8, Valkey or a RedisBloom with other settings runs differently.
// @ stands for the key.
var dialectCases = []struct{ name, before, command, effect, read string }{
	{"last member", `JSON.SET @ $ {"sku1":1}`, `JSON.DEL @ $.sku1`, `JSON.SET @ $ {}`, "JSON.GET @"},
	{
		"filter", `JSON.SET @ $ {"l":[{"st":"keep"},{"st":"old"},{"x":1}]}`, `JSON.DEL @ $.l[?(@.st!="keep")]`,
		`JSON.SET @ $ {"l":[{"st":"keep"},{"x":1}]}`, "JSON.GET @",
	},
	{"clear", `JSON.SET @ $ {"s":"text","b":true}`, `JSON.CLEAR @ $.*`, `JSON.SET @ $ {"s":"","b":false}`, "JSON.GET @"},
	{"trim", `JSON.SET @ $ [0,1,2,3]`, `JSON.ARRTRIM @ $ -2 3`, `JSON.SET @ $ [0,1,2,3]`, "JSON.GET @"},
	{"settings", "DEL @", "BF.ADD @ x", "BF.INSERT @ CAPACITY 10000 ERROR 0.000001 ITEMS x", "BF.INFO @"},
}

// playCases runs the cases under a key prefix, and returns a check of their results.
func (d *dialect) playCases(prefix string) (check func(*redis.Client) error) {
	var reads []string
	for i, c := range dialectCases {
		on := func(line string) string { return strings.Replace(line, "@", fmt.Sprint(prefix, i), 1) }
		d.write(on(c.before), on(c.before))
		d.write(on(c.command), on(c.effect))
		reads = append(reads, on(c.read))
	}
	return func(ours *redis.Client) (differences error) {
		for i, line := range reads {
			got, _ := try(ours, line)
			if want := do(d.t, d.values, line); fmt.Sprint(got) != fmt.Sprint(want) {
				differences = errors.Join(differences, fmt.Errorf("%s, %s: got %v, want %v", dialectCases[i].name, line, got, want))
			}
		}
		return differences
	}
}

func TestImportKeepsTheSourcesResults(t *testing.T) {
	t.Parallel()
	d, n := newDialect(t), node(t)
	ours := client(t, n.RESP, 0)
	run := start(t, n, d.url).awaitOutput("Following")
	following := d.playCases("following:")
	proc.Eventually(t, timeout, "the cluster has the source's results", func() error { return following(ours) })
	run.kill()

	stopped := d.playCases("stopped:")
	// In the cluster the key is gone, so the last two commands fail.
	d.write(`JSON.SET cart $ {"sku1":1}`)
	d.write("JSON.DEL cart $.sku1")
	d.write("JSON.SET cart $.sku2 2")
	d.write("RENAME cart order", `JSON.SET order $ {"sku2":2}`)
	last := make(chan func(*redis.Client) error, 1)
	d.mu.Lock()
	d.onPause = func() { last <- d.playCases("last:") }
	d.mu.Unlock()
	start(t, n, "--cut-over", d.url).wantExit(0, "has all data")
	proc.Must(t, errors.Join(following(ours), stopped(ours), (<-last)(ours)))
	if got := do(t, ours, "JSON.GET order"); got != `{"sku2":2}` {
		t.Errorf("got the order %v", got)
	}
}

func TestCutOverNamesWhatItCannotRepair(t *testing.T) {
	t.Parallel()
	d, n := newDialect(t), node(t)
	d.write("PING", "FT.CREATE unsent SCHEMA t TAG")
	d.write("FT.CREATE extra SCHEMA t TAG")
	start(t, n, "--cut-over", d.url).wantExit(1, `Cannot repair: the search indexes lack "unsent"`, "differences: 1", "--allow-loss",
		`Repaired from the source: the search indexes include "extra"`)

	// Both sides now have the name, but only the source has the field.
	d.write("FT.CREATE unsent SCHEMA t TAG")
	d.write("FT.ALTER unsent SCHEMA ADD f FUTURE")
	start(t, n, "--cut-over", d.url).wantExit(1, "a change to a search index", "skipped keys or commands: 1")
	start(t, n, "--cut-over", "--allow-loss", d.url).wantExit(0, "may be missing data")
}
