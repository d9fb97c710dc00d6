//go:build integration

package stream_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/overrides"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func withRedis88(t *testing.T, test func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store)) {
	t.Helper()
	cmdtest.WithServer(t, func(t *testing.T, our *cmdtest.Store) *cmdtest.Redis {
		our.Version = feature.StreamRefs
		return cmdtest.NewRedis(t, realredis.Redis8.Run(t).Client(t))
	}, test)
}

// unusedFields are the XINFO fields that we omit until their feature is used, with their values at
// that point.
var unusedFields = map[any]any{
	"$idmp-duration": ":100", "$idmp-maxsize": ":100", "$pids-tracked": ":0", "$iids-tracked": ":0",
	"$iids-added": ":0", "$iids-duplicates": ":0", "$nacked-count": ":0",
}

// without88Noise removes unusedFields from a tree, and the value of a consumer's active time.
func without88Noise(v any) any {
	list, ok := v.([]any)
	if !ok {
		return v
	}
	clean := []any{list[0].(string)[:1]}
	for i := 1; i < len(list); i++ {
		if name, _ := list[i].(string); i+1 < len(list) && unusedFields[name] != nil && unusedFields[name] == list[i+1] {
			i++
		} else if (name == "$inactive" || name == "$active-time") && list[i+1] != ":-1" {
			clean, i = append(clean, name), i+1
		} else {
			clean = append(clean, without88Noise(list[i]))
		}
	}
	return clean
}

func checkStream88(t *testing.T, our *cmdtest.Store, real *cmdtest.Redis, args ...string) {
	t.Helper()
	want := real.Do(args...)
	our.Now = time.Now().UnixMilli()
	got := our.Do(args...)
	a, _ := tree(got)
	b, _ := tree(want)
	if !sameStreamReply(without88Noise(a), without88Noise(b), false) {
		t.Errorf("%.200q\n got %.2000q\nwant %.2000q", args, got, want)
	}
}

// TestStreamsSameAsRedis88Directed runs the script of the older commands against Redis 8.8.
func TestStreamsSameAsRedis88Directed(t *testing.T) {
	withRedis88(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		for line := range strings.Lines(strings.TrimSpace(streamScript)) {
			checkStream88(t, our, real, strings.Fields(line)...)
		}
	})
}

// TestStreamsSameAsRedis88Random mixes the commands of Redis 8 into the older ones, and exchanges
// DUMP payloads in both directions.
func TestStreamsSameAsRedis88Random(t *testing.T) {
	withRedis88(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		for seed := range uint64(tier.Size(2, 20)) {
			checkStream88(t, our, real, "FLUSHALL")
			entries := []int{100, 4}[seed%2]
			our.Space.Configure(overrides.Settings{"stream-node-max-entries": entries})
			real.Do("CONFIG", "SET", "stream-node-max-entries", strconv.Itoa(entries))
			g := &streamGenerator{Generator: cmdtest.NewGenerator(uint64(our.Out.Proto()), seed)}
			var last []string
			for step := range 2000 {
				for _, args := range g.next88() {
					last = append(last[max(0, len(last)-30):], fmt.Sprintf("%.40q", args))
					if checkStream88(t, our, real, args...); t.Failed() {
						t.Fatalf("seed %d, step %d, after\n%s", seed, step, strings.Join(last, "\n"))
					}
				}
				if step%100 == 99 {
					exchangeStream(t, our, real, "s"+strconv.Itoa(g.IntN(3)))
					our.Space.Snapshot() // force copy-on-write
				}
			}
		}
	})
}

// exchangeStream restores each side's payload of key on the other side and compares the results.
func exchangeStream(t *testing.T, our *cmdtest.Store, real *cmdtest.Redis, key string) {
	t.Helper()
	ourPayload, _ := tree(our.Do("DUMP", key))
	itsPayload, _ := tree(real.Do("DUMP", key))
	if len(ourPayload.(string)) < 10 {
		return // no such key
	}
	if reply := real.Do("RESTORE", "copy", "0", itsPayload.(string)[1:], "REPLACE"); reply[0] == '-' {
		return // Redis can reach states that it does not load
	}
	for _, reply := range [][]byte{
		our.Do("RESTORE", "copy", "0", itsPayload.(string)[1:], "REPLACE"),
		real.Do("RESTORE", "copy", "0", ourPayload.(string)[1:], "REPLACE"),
	} {
		if reply[0] == '-' {
			t.Fatalf("RESTORE of %s: %s", key, reply)
		}
	}
	for _, group := range []string{"g", "h"} {
		checkStream88(t, our, real, "XPENDING", "copy", group, "-", "+", "1000")
		checkStream88(t, our, real, "XREADGROUP", "GROUP", group, "c", "CLAIM", releasedOnly, "COUNT", "50", "STREAMS", "copy", ">")
	}
	checkStream88(t, our, real, "XADD", "copy", "9500000000000-0", "f", "v") // makes * independent of the clock
	checkStream88(t, our, real, "XADD", "copy", "IDMPAUTO", "p", "*", "a", "1", "b", "2")
	checkStream88(t, our, real, "XINFO", "STREAM", "copy")
}

// releasedOnly is an idle time that only entries with a delivery time in 1970 have.
const releasedOnly = "1000000000000"

// next88 is like next but includes the commands and options of Redis 8.
func (g *streamGenerator) next88() [][]string {
	n := g.IntN(3)
	key, group, consumer := "s"+strconv.Itoa(n), g.Pick("g", "h"), g.Pick("alice", "bob", "")
	id := func() string {
		return strconv.Itoa(9_000_000_000_000+g.top[n]-g.IntN(min(g.top[n], 25)+1)) + g.Pick("", "", "", "-1")
	}
	ids := func(args ...string) []string {
		count := 1 + g.IntN(8)
		args = append(args, "IDS", strconv.Itoa(count+g.IntN(30)/29))
		for range count {
			args = append(args, id())
		}
		return args
	}
	mode := g.Pick("KEEPREF", "DELREF", "ACKED", "acked")
	trim := []string{"MAXLEN", g.Pick("=", "~"), strconv.Itoa(g.IntN(40))}
	if g.IntN(2) == 0 {
		trim = []string{"MINID", g.Pick("=", "~"), id()}
	}
	if trim[1] == "~" && g.IntN(3) == 0 {
		trim = append(trim, "LIMIT", strconv.Itoa(g.IntN(12)))
	}
	// Anchor the stream in the future, so that * increments the last ID and no IID expires.
	anchor := []string{"XADD", key, strconv.Itoa(9_000_000_000_000+g.top[n]) + "-0", "f", "v"}
	info := []string{"XINFO", "STREAM", key, "FULL", "COUNT", "0"}
	switch g.IntN(24) {
	case 0:
		return [][]string{ids("XDELEX", key, mode), info}
	case 1, 2:
		return [][]string{append(ids("XACKDEL", key, group), mode), info}
	case 3:
		return [][]string{slices.Concat([]string{"XTRIM", key}, trim, []string{mode}), info}
	case 4:
		return [][]string{anchor, slices.Concat([]string{"XADD", key, mode}, trim, []string{"*", "f", "v"}), info}
	case 5, 6:
		args := ids("XNACK", key, group, g.Pick("SILENT", "FAIL", "FATAL"))
		return [][]string{g.With(args, "FORCE", "FORCE", "RETRYCOUNT", "2"), {"XPENDING", key, group, "-", "+", "99"}}
	case 7, 8:
		args := []string{"XREADGROUP", "GROUP", group, consumer, "CLAIM", releasedOnly, "COUNT", strconv.Itoa(g.IntN(6))}
		return [][]string{append(g.With(args, "NOACK"), "STREAMS", key, g.Pick(">", ">", ">", "0")), info}
	case 9, 10:
		once := []string{"IDMP", g.Pick("p", "q"), strconv.Itoa(g.IntN(6))}
		if g.IntN(2) == 0 {
			once = []string{"IDMPAUTO", g.Pick("p", "q")}
		}
		entry := strings.Fields(g.Pick("* a 1 b 2", "* b 2 a 1", "* a 1 a 1", "* a1 b", "* a 1b", "* a "+strings.Repeat("x", 2000)))
		return [][]string{anchor, slices.Concat([]string{"XADD", key}, once, entry), info[:3]}
	case 11:
		if g.IntN(3) == 0 {
			return [][]string{{"XCFGSET", key, g.Pick("IDMP-MAXSIZE", "IDMP-DURATION"), g.Pick("2", "3", "100")}, info[:3]}
		}
		return [][]string{{"XIDMPRECORD", key, g.Pick("p", "q"), strconv.Itoa(g.IntN(6)), id()}, info[:3]}
	}
	// Do not exhaust the IDs: Redis counts the producer of the XADD that then fails.
	return slices.DeleteFunc(g.next(), func(args []string) bool { return args[0] == "XSETID" && strings.HasPrefix(args[2], "184467") })
}
