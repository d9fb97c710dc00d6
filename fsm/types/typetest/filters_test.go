package typetest

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
)

// follower returns a node with the default settings, and a function that sends it the changes of n.
func follower(t *testing.T, n *node) (to *node, catchUp func()) {
	n.EnableBacklog(64 << 20)
	start, feed, err := n.Follow(backlog.Options{})
	must(err)
	start.Release()
	t.Cleanup(func() { feed.Close() })
	to = newNode(types.Table(), "follower", 0, feature.Newest)
	return to, func() {
		for c, err := feed.Next(); c != nil || err != nil; c, err = feed.Next() {
			must(err)
			if reply := to.do(entry.Command{Args: c.Args(nil)}); strings.HasPrefix(reply, "-") {
				t.Errorf("%.100q: %s", c.RESP, reply)
			}
		}
	}
}

func TestFilterSettings(t *testing.T) {
	fill := strings.Repeat("CF.ADD k a; ", 200) + "CF.ADD k b"
	for _, tt := range []struct {
		setting    string
		value      int64
		calls      string
		equivalent string // with the default settings, or else
		reply      string // of the last call
	}{
		{"bf-error-rate", system.FractionBits(0.0001), "BF.ADD k a", "BF.INSERT k ERROR 0.0001 ITEMS a", ""},
		{"bf-initial-size", 5000, "BF.MADD k a b", "BF.INSERT k CAPACITY 5000 ITEMS a b", ""},
		{"bf-expansion-factor", 5, "BF.RESERVE k 0.1 1; BF.MADD k a b", "BF.RESERVE k 0.1 1 EXPANSION 5; BF.MADD k a b", ""},
		{"bf-expansion-factor", 0, "BF.INSERT k CAPACITY 1 ITEMS a; BF.ADD k b", "", "-ERR non scaling filter is full\r\n"},
		{"cf-bucket-size", 4, "CF.ADD k a", "CF.RESERVE k 1024 BUCKETSIZE 4; CF.ADD k a", ""},
		{"cf-initial-size", 64, "CF.INSERTNX k ITEMS a", "CF.INSERT k CAPACITY 64 ITEMS a", ""},
		{"cf-initial-size", 2, "CF.ADD k a", "CF.INSERT k CAPACITY 4 ITEMS a", ""},
		{"cf-max-iterations", 3, "CF.RESERVE k 8", "CF.RESERVE k 8 MAXITERATIONS 3", ""},
		{"cf-expansion-factor", 4, "CF.ADDNX k a", "CF.RESERVE k 1024 EXPANSION 4; CF.ADD k a", ""},
		{"cf-max-expansions", 1, "CF.RESERVE k 8; CF.ADD k a", "", "-Maximum expansions reached\r\n"},
		{"cf-max-expansions", 200, fill, "", ":1\r\n"},
	} {
		n := newNode(types.Table(), "n", 0, feature.Newest)
		to, catchUp := follower(t, n)
		n.system(system.SettingsSet(system.Value{Name: tt.setting, N: tt.value}))
		if got := n.do(parse(tt.calls)...); !strings.HasSuffix(got, tt.reply) {
			t.Errorf("%s: got %.100q, want %q last", tt.setting, got, tt.reply)
		}
		if catchUp(); to.content("k") != n.content("k") {
			t.Errorf("%s: a replica with the default settings has another filter", tt.setting)
		}
		if tt.equivalent != "" {
			if to.do(parse("DEL k; " + tt.equivalent)...); to.content("k") != n.content("k") {
				t.Errorf("%s: %s differs from %s", tt.setting, tt.calls, tt.equivalent)
			}
		}
	}
}

// The pages of a filter are allocated on their first write, so this test needs little memory.
func TestLargeBloomFilter(t *testing.T) {
	const reserve, exists, found = "BF.RESERVE k 0.000000001 1000000000", "BF.MEXISTS k a b c", "*3\r\n:1\r\n:1\r\n:0\r\n"
	want := func(what, got, prefix string) {
		t.Helper()
		if !strings.HasPrefix(got, prefix) {
			t.Errorf("%s: got %.100q, want %q", what, got, prefix)
		}
	}
	old, n := newNode(types.Table(), "old", 0, feature.FilterSettings-1), newNode(types.Table(), "n", 0, feature.Newest)
	want("beyond maxmemory", n.do(parse(reserve)...), "-"+string(resp.ErrGrowth))
	old.maxMemory, n.maxMemory = 16<<30, 16<<30
	want("before its version", old.do(parse(reserve)...), "-ERR Insufficient memory")
	want("with room", n.do(parse(reserve+"; BF.MADD k a b")...), "+OK\r\n*2\r\n:1\r\n:1")
	want("after a restart", n.reloaded().read(exists), found)
	want("DUMP", n.read("DUMP k"), "-ERR the filter is larger than 500 MiB")

	first, _ := resp.Parse([]byte(n.read("BF.SCANDUMP k 0")))
	want("its header before its version", old.do(call("BF.LOADCHUNK", "k", "1", first.Elems[1].Text())), "-ERR received bad data")

	rows := slices.Clone(types.Table().Rows())
	for i := range rows { // makes the feed carry the whole value
		rows[i].Commands = command.WithEach(rows[i].Commands, func(c *command.Command) { c.Effects = command.AsValues })
	}
	n = newNode(datatype.NewTable(rows...), "n", 0, feature.Newest)
	to, catchUp := follower(t, n)
	n.maxMemory, to.maxMemory = old.maxMemory, old.maxMemory
	n.do(parse("BF.INSERT k CAPACITY 400000000 ITEMS a b")...)
	catchUp()
	want("on a replica", to.read(exists), found)

	target := newNode(types.Table(), "target", 0, feature.Newest)
	target.maxMemory = n.maxMemory
	n.moveAll(target, func() {})
	want("after a slot move", target.read(exists), found)
}
