//go:build integration

package imports

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/gen"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// plant applies commands to the target of a stopped import, without changing the import's position. Each line starts
// with its database.
func plant(t *testing.T, n *proc.Node, source string, lines ...string) {
	t.Helper()
	ours := client(t, n.RESP, 0)
	opened := do(t, ours, "RAFT.IMPORT OPEN "+source+" planter REPLICA").([]any)
	var step []byte
	for _, line := range lines {
		var c importstep.Command
		words := strings.Fields(line)
		fmt.Sscan(words[0], &c.DB)
		for _, word := range words[1:] {
			c.Args = append(c.Args, []byte(spaces.Replace(word)))
		}
		step = importstep.Append(step, c)
	}
	reply, err := ours.Do(ctx, "RAFT.IMPORT", "RUN", source, "planter", 1, opened[slices.Index(opened, "position")+1], step).Slice()
	if err != nil || reply[slices.Index(reply, "failed")+1] != int64(0) {
		t.Fatalf("planting: %v, %v", reply, err)
	}
}

func TestPlantedDifferencesAreRepaired(t *testing.T) {
	t.Parallel()
	source, n := realredis.Redis74.Listen(t, append(diskless, "--repl-backlog-size", "256mb")...), node(t)
	old, ours, url := client(t, source.Addr, 0), client(t, n.RESP, 0), "redis://"+source.Addr
	named := func(name string) string { return strings.NewReplacer("lib", name, "seven", name).Replace(library) }
	fill(t, old, "k:")
	do(t, old, library, named("gone"), "HEXPIRE k:largehash 100000 FIELDS 1 1", "PFCOUNT k:hll", "DEBUG POPULATE 3000")
	// These values are decoded in several parts. The differences are planted in their first members.
	do(t, old, "EVAL for␣i=1,20000␣do␣redis.call('RPUSH','big:list',i)redis.call('HSET','big:hash',i,i)redis.call('ZADD','big:zset',i,i)"+
		"redis.call('XADD','big:stream',i,'f',i)end 0", "HEXPIRE big:hash 100000 FIELDS 1 7")
	w := startWriters(t, source.Addr)
	start(t, n, url).awaitOutput("repaired: 0, remaining: 0").kill()

	planted := map[string]string{
		"0 DEL k:string":                    `"k:string" in database 0 is missing`,
		"0 SET extra 1":                     `"extra" in database 0 is not in the source`,
		"9 SET elsewhere 1":                 `"elsewhere" in database 9 is not in the source`,
		"0 SETRANGE k:long 1000 x":          `"k:long" in database 0 has another value`,
		"0 SET k:ints text":                 `"k:ints" in database 0 has another value`,
		"0 LMOVE k:list k:list LEFT RIGHT":  `"k:list" in database 0 has another value`,
		"0 SADD k:set extra":                `"k:set" in database 0 has another value`,
		"0 ZINCRBY k:largezset 0.5 member7": `"k:largezset" in database 0 has another value`,
		"0 HPERSIST k:largehash FIELDS 1 1": `"k:largehash" in database 0 has another value`,
		"0 XGROUP SETID k:stream g 0":       `"k:stream" in database 0 has another value`,
		"0 LSET big:list 0 x":               `"big:list" in database 0 has another value`,
		"0 HSET big:hash 1 x":               `"big:hash" in database 0 has another value`,
		"0 ZINCRBY big:zset 0.5 1":          `"big:zset" in database 0 has another value`,
		"0 XDEL big:stream 1":               `"big:stream" in database 0 has another value`,
		"0 PERSIST k:lives":                 `"k:lives" in database 0 has another expiry time`,
		"0 EXPIRE k:hash 100500":            `"k:hash" in database 0 has another expiry time`,
		"0 INCRBY rounds 1000":              `"rounds" in database 0 has another value`, // changes all the time
		"0 FUNCTION DELETE gone":            `function libraries lack "gone"`,
		"0 " + named("added"):               `function libraries include "added"`,
		"0 " + strings.NewReplacer("LOAD", "LOAD REPLACE", "7", "8").Replace(library): `function libraries have other code for "lib"`,
	}
	plant(t, n, source.Addr, slices.Collect(maps.Keys(planted))...)
	start(t, n, "--cut-over", url).wantExit(0, append(slices.Collect(maps.Values(planted)), "Resuming from", "has all data")...)
	w.stop()
	wantSameContent(t, n, source.Addr)
	for _, line := range []string{"PEXPIRETIME k:hash", "HPEXPIRETIME k:largehash FIELDS 1 1", "FCALL_RO added 0", "XINFO GROUPS k:stream"} {
		got, _ := try(ours, line)
		if want, _ := try(old, line); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
	}
	if got := fmt.Sprint(do(t, ours, "FCALL seven 0"), do(t, ours, "FCALL gone 0")); got != "7 7" {
		t.Errorf("got the function results %s, want 7 7", got)
	}
}

// wantSameContent checks a cluster after its cut-over, waiting for any key that is about to expire. It ignores the
// count that Redis caches in a HyperLogLog, the sign of a score of 0, and the empty hashes of Redis 6.
func wantSameContent(t *testing.T, n *proc.Node, source string) {
	t.Helper()
	read := func(addr string) map[string]string {
		all := content(t, addr)
		for key, text := range all {
			if strings.HasPrefix(text, "HYLL") && len(text) > 16 {
				text = text[:8] + text[16:]
			}
			all[key] = strings.ReplaceAll(text, "{-0 ", "{0 ")
		}
		maps.DeleteFunc(all, func(_, text string) bool { return strings.HasPrefix(text, "map[] ") })
		return all
	}
	awaitNoDifference(t, func() error { return differences(read(n.RESP), read(source)) })
}

func TestCutOverSaysWhatItCouldNotCheck(t *testing.T) {
	t.Parallel()
	const unchecked = "was not fully checked"
	for _, c := range []struct {
		name, rules string
		renamed     []string
		flags, want []string
	}{
		{name: "no reads", rules: "-@all +psync +replconf +info +config +client", want: []string{"Not checked: the keys, because the source refuses DUMP (NOPERM", unchecked}},
		{name: "some keys", rules: "resetkeys ~open", want: []string{`Not checked: the key "secret" in database 0`, unchecked}},
		{name: "SCAN and FUNCTION", renamed: []string{"SCAN", "FUNCTION"}, want: []string{"refuses SCAN", "Not checked: the function libraries", unchecked}},
		{name: "optional commands", renamed: []string{"PEXPIRETIME", "TIME"}, want: []string{"has all data"}},
		{name: "FUNCTION by scan", renamed: []string{"FUNCTION"}, flags: []string{"--scan"}, want: []string{"Not checked: the function libraries", unchecked}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			flags := slices.Clone(diskless)
			for _, name := range c.renamed {
				flags = append(flags, "--rename-command", name, "")
			}
			source, n := realredis.Former.Listen(t, flags...), node(t)
			do(t, client(t, source.Addr, 0), "SET open 1 EX 100000", "SET secret 2", "ACL SETUSER mover on >pw ~* +@all "+c.rules)
			start(t, n, append(c.flags, "--cut-over", "redis://mover:pw@"+source.Addr)...).wantExit(0, c.want...)
			if got := fmt.Sprint(n.MustDo("MGET", "open", "secret")); got != "[1 2]" {
				t.Errorf("got %s, want [1 2]", got)
			}
		})
	}
}

// A cut-over does not read a large key again for an ordinary write, and says so.
func TestLargeKeyDoesNotProlongThePause(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, append(diskless, "--rdbcompression", "no")...), node(t)
	old := client(t, source.Addr, 0)
	do(t, old, "SETRANGE large 2000000 x")
	// Only a stall of a second between the write and the end of the cut-over would make the key due again.
	way := newTrap(t, source.Addr, "PAUSE", func() { do(t, old, "APPEND large y") })
	out := start(t, n, "--cut-over", "redis://"+way).wantExit(0).output()
	dumps := info(t, old, "cmdstat_dump")
	if skipped := strings.Contains(out, "Not checked: the last writes to large keys (1)"); skipped != strings.HasPrefix(dumps, "calls=1,") {
		t.Errorf("the output does not match the source's DUMP statistics, %s", dumps)
	}
	wantSameKeys(t, n, source.Addr)
}

// largeNumber matches the arguments that would make RedisBloom allocate a huge filter or sketch.
var largeNumber = regexp.MustCompile(`[0-9]{5}|[0-9]e[-+]?[0-9]`)

// overflowsRedis6 reports whether a command may overflow a range in Redis 6.2.6, which then crashes or sends an
// incomplete reply. The cause is the offset of SETRANGE or the count of SORT's LIMIT.
func overflowsRedis6(c *spec.Command, words [][]byte) bool {
	isMax := func(word []byte) bool { return string(word) == strconv.FormatInt(math.MaxInt64, 10) }
	return (c.Name == "SETRANGE" || c.Name == "SORT") && slices.ContainsFunc(words, isMax)
}

// randomWriter sends generated commands to a source until it is stopped or fenced.
type randomWriter struct {
	sent  atomic.Int64
	ended atomic.Bool
	wg    sync.WaitGroup
}

func startRandomWriter(t *testing.T, ref *realredis.Reference, addr string, seed uint64) *randomWriter {
	w, databases := new(randomWriter), []*redis.Client{client(t, addr, 0), client(t, addr, 1)}
	g := gen.New(seed, fsm.New().Specs(), func(name, token string) bool {
		omitted := []string{
			"debug", "pfdebug", "pfselftest",
			"xdelex", "xackdel", // Redis does not replicate all their effects
			"topk.incrby", // RedisBloom does not complete its reply to an invalid increment
		}
		return token != "BLOCK" && !slices.Contains(omitted, name) && !strings.HasPrefix(name, "raft.")
	})
	g.Now = time.Now().UnixMilli()
	t.Cleanup(w.stop)
	w.wg.Go(func() {
		for n := 0; !w.ended.Load(); n++ {
			if n%100 == 0 {
				g.Theme()
			}
			c, words := g.Command()
			waits := c.Flags&spec.Blocking != 0 && (c.Group != spec.Stream || slices.ContainsFunc(words, func(w []byte) bool { return strings.EqualFold(string(w), "BLOCK") }))
			huge := c.Group.Module() == spec.BloomModule && slices.ContainsFunc(words, largeNumber.Match)
			if c.Kind != spec.Write || c.Group == spec.Scripting || waits || huge || ref == realredis.Redis6 && overflowsRedis6(c, words) {
				continue
			}
			args := make([]any, len(words))
			for i, word := range words {
				args[i] = word
			}
			err := databases[g.IntN(5)/4].Do(ctx, args...).Err()
			if err != nil && strings.HasPrefix(err.Error(), "NOREPLICAS") {
				return
			}
			if _, isReply := err.(redis.Error); err != nil && !isReply {
				t.Errorf("%.60q: %v", words, err)
				return
			}
			w.sent.Add(1)
		}
	})
	return w
}

func (w *randomWriter) await(t *testing.T, commands int64) {
	goal := w.sent.Load() + commands
	proc.Eventually(t, 3*timeout, "writes make progress", func() error {
		if t.Failed() {
			t.FailNow()
		}
		if have := w.sent.Load(); have < goal {
			return fmt.Errorf("%d of %d commands", have, goal)
		}
		return nil
	})
}

func (w *randomWriter) stop() {
	w.ended.Store(true)
	w.wg.Wait()
}

// TestImportUnderRandomCommands cuts over while random commands run. RAFTKV_IMPORT_MODULES may name module files
// for the sources, as pairs of a server's name and a path: "8.8=/path/redisbloom.so valkey-9.1=/path/libjson.so".
func TestImportUnderRandomCommands(t *testing.T) {
	t.Parallel()
	for _, ref := range realredis.Sampled {
		t.Run(ref.Name, func(t *testing.T) {
			t.Parallel()
			flags := append(slices.Clone(diskless), "--repl-backlog-size", "256mb")
			if ref == realredis.Redis6 { // its ZRANGESTORE crashes if the first member is too long for a ziplist
				flags = append(flags, "--zset-max-ziplist-value", "1024")
			}
			for pair := range strings.FieldsSeq(os.Getenv("RAFTKV_IMPORT_MODULES")) {
				if path, ok := strings.CutPrefix(pair, ref.Name+"="); ok {
					flags = append(flags, "--loadmodule", path)
				}
			}
			source, n := ref.Listen(t, flags...), node(t)
			url, commands, seed := "redis://"+source.Addr, int64(tier.Size(500, 10_000)), uint64(proc.EnvInt(t, "RAFTKV_IMPORT_SEED", tier.Size(1, rand.IntN(1<<30))))
			t.Logf("seed %d", seed)
			w := startRandomWriter(t, ref, source.Addr, seed)
			w.await(t, commands)
			first := start(t, n, url).awaitOutput("Following")
			w.await(t, 2*commands)
			first.kill()
			last := start(t, n, "--cut-over", "--allow-loss", url).wantExit(0, "Cut over")
			w.stop()
			out := first.output() + last.output()
			t.Logf("%d commands:\n%s", w.sent.Load(), out)
			if strings.Contains(out, "even after it was copied again") {
				t.Error("a repair had no effect")
			}
			if strings.Contains(last.output(), "Cannot repair") {
				last.awaitOutput("may be missing data")
			} else {
				wantSameContent(t, n, source.Addr)
			}
		})
	}
}
