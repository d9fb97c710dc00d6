//go:build integration

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A moduleType is a type that Redis implements in a module. In its commands, k stands for the key. Each
// run of write changes the reply of read, and # stands for a new number.
type moduleType struct{ name, category, create, write, read string }

var moduleTypes = []moduleType{
	{"ReJSON-RL", "json", `JSON.SET k $ {"b":[1.0],"a":"x"}`, "JSON.ARRAPPEND k $.b #", "JSON.GET k"},
	{"MBbloom--", "bloom", "BF.RESERVE k 0.001 100", "BF.ADD k #", "BF.CARD k"},
	{"MBbloomCF", "cuckoo", "CF.RESERVE k 100", "CF.ADD k #", "CF.INFO k"},
	{"CMSk-TYPE", "cms", "CMS.INITBYDIM k 100 3", "CMS.INCRBY k a #", "CMS.QUERY k a"},
	{"TopK-TYPE", "topk", "TOPK.RESERVE k 3", "TOPK.INCRBY k a #", "TOPK.LIST k WITHCOUNT"},
	{"TDIS-TYPE", "tdigest", "TDIGEST.CREATE k", "TDIGEST.ADD k #", "TDIGEST.MAX k"},
	{"TSDB-TYPE", "timeseries", "TS.CREATE k LABELS a 1", "TS.ADD k # 1.5", "TS.RANGE k - +"},
}

// moduleKey is a key of a moduleType.
type moduleKey struct {
	moduleType
	key    string
	writes int
}

// line returns one of the type's commands for this key.
func (k *moduleKey) line(command string) string {
	k.writes += strings.Count(command, "#")
	return strings.TrimSpace(strings.NewReplacer(" k ", " "+k.key+" ", "#", fmt.Sprint(k.writes)).Replace(command + " "))
}

func (k *moduleKey) do(n *proc.Node, command string) any {
	return n.MustDo(words(k.line(command))...)
}

// createModuleKeys creates a key of each type, in the slot of tag.
func createModuleKeys(n *proc.Node, tag string) (keys []*moduleKey) {
	for _, typ := range moduleTypes {
		k := &moduleKey{moduleType: typ, key: "{" + tag + "}" + typ.category}
		k.do(n, k.create)
		k.do(n, k.write)
		keys = append(keys, k)
	}
	return keys
}

func readModuleKeys(n *proc.Node, keys []*moduleKey) (values []any) {
	for _, k := range keys {
		values = append(values, k.do(n, k.read))
	}
	return values
}

func wantEqual(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// rawClient sends inline commands, and looks for text in everything that it receives.
type rawClient struct {
	t *testing.T
	*respclient.Conn
}

func dialRaw(t *testing.T, n *proc.Node) *rawClient {
	return &rawClient{t, respclient.Open(t, n.RESP, 0)} // expect sets the deadline
}

// expect sends lines, and then skips replies and pushes up to a line that starts with want.
func (c *rawClient) expect(want string, lines ...string) {
	c.t.Helper()
	proc.Must(c.t, c.SetDeadline(time.Now().Add(proc.Timeout)))
	for _, line := range lines {
		fmt.Fprintf(c, "%s\r\n", line)
	}
	for got, skipped := "", ""; !strings.HasPrefix(got, want); skipped += got {
		var err error
		if got, err = c.ReadLine(); err != nil {
			c.t.Fatalf("%q: %v after %q, want %q", lines, err, skipped, want)
		}
	}
}

func TestModuleTypesAreKeysLikeAnyOther(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", "--notify-keyspace-events", "Kd", "--enable-debug-command", "yes").Start().WaitReady(proc.Timeout)
	keys := createModuleKeys(n, "a")
	for _, k := range keys {
		t.Run(k.category, func(t *testing.T) {
			checkGenericCommands(t, n, k)
			checkAtomicWrites(t, n, k)
			checkObservers(t, n, k)
		})
	}
	createModuleKeys(n, "brief")
	for _, typ := range moduleTypes {
		n.MustDo("PEXPIRE", "{brief}"+typ.category, 1)
	}
	proc.Eventually(t, proc.Timeout, "expiry", func() error { return wantNoKeys(n, "{brief}*") })
	n.MustDo("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", "1")
	proc.Eventually(t, proc.Timeout, "eviction", func() error {
		_, _ = n.Do("SET", "more", "v") // fails once nothing is left to evict
		return wantNoKeys(n, "{a}*")
	})
}

func wantNoKeys(n *proc.Node, pattern string) error {
	if left := n.MustDo("KEYS", pattern).([]any); len(left) > 0 {
		return fmt.Errorf("%v remain", left)
	}
	return nil
}

func checkGenericCommands(t *testing.T, n *proc.Node, k *moduleKey) {
	wantEqual(t, "TYPE", k.do(n, "TYPE k"), k.name)
	wantEqual(t, "OBJECT ENCODING", k.do(n, "OBJECT ENCODING k"), "raw")
	wantEqual(t, "SCAN", k.do(n, "SCAN 0 COUNT 1000 TYPE "+k.name).([]any)[1], []any{k.key})
	if size := k.do(n, "MEMORY USAGE k").(int64); size < 20 {
		t.Errorf("MEMORY USAGE is %d", size)
	}
	want, other := k.do(n, k.read), &moduleKey{k.moduleType, "{a}other", 1000}
	for how, args := range map[string][]any{"COPY": {"COPY", k.key, other.key}, "RESTORE": {"RESTORE", other.key, 0, k.do(n, "DUMP k")}} {
		n.MustDo(args...)
		wantEqual(t, "the result of "+how, other.do(n, k.read), want)
		other.do(n, k.write)
		wantEqual(t, "the source of "+how, k.do(n, k.read), want)
		other.do(n, "DEL k")
	}
	res, err := http.Get(n.URL("/key/" + k.key))
	proc.Must(t, err)
	defer res.Body.Close()
	wantEqual(t, "the HTTP status of a key that is no string", res.StatusCode, http.StatusConflict)
}

func checkAtomicWrites(t *testing.T, n *proc.Node, k *moduleKey) {
	c := dialRaw(t, n)
	script := func(command string) string {
		return `EVAL "return redis.call(unpack(ARGV))" 1 ` + k.key + " " + k.line(command)
	}
	changes := func(what string, want bool, run func()) {
		t.Helper()
		before := k.do(n, k.read)
		run()
		c.expect("+PONG", "PING")
		wantEqual(t, what+" changes the value", !reflect.DeepEqual(k.do(n, k.read), before), want)
	}
	changes("a transaction", true, func() { c.expect("*1", "MULTI", k.line(k.write), "EXEC") })
	changes("a script", true, func() { c.expect("+PONG", script(k.write), "PING") })
	c.expect("+OK", "WATCH "+k.key)
	k.do(n, k.write)
	changes("a transaction after a conflict", false, func() { c.expect("*-1", "MULTI", k.line(k.write), "EXEC") })

	n.MustDo("ACL", "SETUSER", k.category, "on", "nopass", "~*", "+@connection", "+@scripting", "+@"+k.category, "-@write")
	c.expect("+OK", "AUTH "+k.category+" any")
	changes("a reader", false, func() { c.expect("-NOPERM", k.line(k.write)) })
	changes("a reader's script", false, func() { c.expect("-ERR ACL failure", script(k.write)) })
	n.MustDo("ACL", "SETUSER", k.category, "+@"+k.category)
	changes("a writer's script", true, func() { c.expect("+PONG", script(k.write), "PING") })
}

// checkObservers checks client-side caching, the change feed and notifications.
func checkObservers(t *testing.T, n *proc.Node, k *moduleKey) {
	cache, subscriber := dialRaw(t, n), dialRaw(t, n)
	cache.expect("+PONG", "HELLO 3", "CLIENT TRACKING on", k.line(k.read), "PING")
	subscriber.expect(":1", "SUBSCRIBE __keyspace@0__:"+k.key)
	res, err := (&http.Client{Timeout: proc.Timeout}).Get(n.URL("/changes?type=" + k.name))
	proc.Must(t, err)
	defer res.Body.Close()
	n.MustDo("SET", "unrelated", "v")
	k.do(n, k.write)
	cache.expect(k.key)
	var event struct {
		Event, Type string
		Keys        []string
	}
	for lines := json.NewDecoder(res.Body); event.Event != "change"; {
		proc.Must(t, lines.Decode(&event))
	}
	wantEqual(t, "the change", append(event.Keys, event.Type), []string{k.key, k.name})
	if k.category == "json" || k.category == "timeseries" { // RedisBloom sends no events
		subscriber.expect(strings.ToLower(strings.Fields(k.write)[0]))
	}
}

func TestModuleTypesAreCopiedAndRecovered(t *testing.T) {
	t.Parallel()
	archive, file := t.TempDir(), filepath.Join(t.TempDir(), "backup.rdb")
	n := proc.NewNode(t, "n1", "--backup-to", archive).Start().WaitReady(proc.Timeout)
	other := proc.NewNode(t, "other").Start().WaitReady(proc.Timeout)
	keys := createModuleKeys(n, "a")
	want := readModuleKeys(n, keys)

	wantOutput(t, 1, `ReJSON-RL ("{a}json" in database 0)`, "backup", file, "--node", n.RESP, "--for", "redis-7.4")
	wantOutput(t, 1, `valkey-9+json needs modules for keys of these types: MBbloom`, "backup", file, "--node", n.RESP, "--for", "valkey-9+json")
	wantEqual(t, "HTTP status", getBackup(t, n, "?for=redis-7.0").StatusCode, http.StatusConflict)
	wantEqual(t, "HTTP status", getBackup(t, n, "?for=redis-7.0+json+bloom").StatusCode, http.StatusConflict)
	wantEqual(t, "HTTP status", getBackup(t, n, "?for=redis-7.0+json+bloom+timeseries").StatusCode, http.StatusOK)
	wantOutput(t, 0, "used by 7 of the backup's keys", "backup", file, "--node", n.RESP)
	wantOutput(t, 0, "Loaded 7 keys", "import", file, "--node", other.RESP)
	wantEqual(t, "after an import of a backup", readModuleKeys(other, keys), want)

	live := subcommand(t, "import", "redis://"+n.RESP, "--node", other.RESP, "--flush")
	proc.Must(t, live.Start())
	awaitExports(t, n, 1)
	keys = append(keys, createModuleKeys(n, "b")...)
	keys[0].do(n, `JSON.MERGE k $ {"a":null}`)
	for _, k := range keys {
		k.do(n, k.write)
	}
	want = readModuleKeys(n, keys)
	proc.Eventually(t, proc.Timeout, "a live import", func() error {
		for i, k := range keys {
			if got, err := other.Do(words(k.line(k.read))...); !reflect.DeepEqual(got, want[i]) {
				return fmt.Errorf("%s: got %v, %v; want %v", k.key, got, err, want[i])
			}
		}
		return nil
	})
	proc.Must(t, live.Process.Kill())
	_ = live.Wait() // reports the kill

	awaitArchived(t, n)
	moment := proc.Moment()
	n.MustDo("FLUSHALL")
	awaitArchived(t, n)
	wantOutput(t, 0, "Loaded 14 keys", "restore", archive, "--until", moment, "--node", n.RESP)
	wantEqual(t, "after a recovery", readModuleKeys(n, keys), want)
}

// Redis ignores the commands that it does not know, so its stream must end before the first one.
func TestReplicaWithoutModulesIsRefused(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1", exporting...).Start().WaitReady(proc.Timeout)
	replica := follow(t, realredis.Redis8, n)
	replica.awaitLink("up")
	n.MustDo("JSON.SET", "doc", "$", "1")
	awaitLogged(t, n, `closing replica connection.*ReJSON-RL \(\(hidden\) in database 0\).*export-target`)
	awaitLogged(t, n, `export rejected.*ReJSON-RL`)
	replica.awaitLink("down")
	n.MustDo("DEL", "doc")
	n.MustDo("SET", "k", "v")
	n.MustDo("CONFIG", "SET", "export-target", "redis-7.4+bloom") // another dialect skips the cached refusal
	replica.wantEqual(n)
}

func TestModuleTypesMoveBetweenGroups(t *testing.T) {
	t.Parallel()
	const slot = 3300 // of {b}
	s := proc.StartSharded(t, 2, 1)
	home, other := s.Home.Leader(), s.Groups["g2"].Leader()
	keys := createModuleKeys(home, "b")
	want := readModuleKeys(home, keys)
	s.Move(slot, slot, "g2")
	wantEqual(t, "after a move", readModuleKeys(other, keys), want)

	home.MustDo("JSON.SET", "{f}doc", "$", "1") // slot 3168
	file := filepath.Join(t.TempDir(), "backup.rdb")
	wantOutput(t, 1, "in database 0, and 1 more)", "backup", file, "--node", home.RESP, "--for", "valkey-9")
	wantOutput(t, 0, "has 8 keys", "backup", file, "--node", home.RESP, "--for", "redis-7.2+json+bloom+timeseries")
}
