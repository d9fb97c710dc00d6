package fsm

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// No generated write may add more than Growth predicts, and only DenyOOM commands may add more than
// a key's overhead. The exceptions, which Redis does not flag either, are SMOVE, HGETEX, XCFGSET and
// the commands that create pending entries or consumers.
func TestGrowthIsABound(t *testing.T) {
	const few = 64 // a deadline and its index entry
	g, m := newGenerator(9), New()
	grown := map[string]bool{}
	rare := writes("XADD rare 1-1 f v", "XGROUP CREATE rare g 0", "XREADGROUP GROUP g c STREAMS rare >") // the generator may miss these
	rare = append(rare, writes("GEOADD from 1 1 a 1 1 b 1 1 c", "ZRANGESTORE to from 0 -1", "GEORADIUS from 1 1 1 km STORE around",
		"GEOSEARCHSTORE near from BYPOLYGON 3 0 0 0 5 5 0")...)
	long := strings.Repeat("x", 2*few)
	rare = append(rare, writes("RPUSH items a b", "LSET items 0 "+long, "LINSERT items AFTER b "+long)...)
	rare = append(rare, writes("LMOVE items "+long+" LEFT LEFT", "SADD members "+long, "SDIFFSTORE difference members none",
		"ZADD scored 1 "+long, "ZINTERSTORE common 1 scored", "ZDIFFSTORE remaining 2 scored none")...)
	rare = append(rare, writes("SORT members ALPHA STORE sorted", "XGROUP CREATECONSUMER rare g "+long,
		"LMOVEM items moved LEFT LEFT COUNT 9 BULK", "HIMPORT SET imported 1:f, "+long)...)
	for i := range tier.Size(40_000, 100_000) {
		cmd := g.command()
		if i < len(rare) {
			cmd = rare[i]
		}
		decl, err := m.Lookup(cmd.Args)
		if err != nil || cmd.Read || decl.Group == spec.Scripting { // a script's commands are checked individually
			continue
		}
		limit, before := m.Growth(0, cmd.Args), m.Stats().Bytes
		b := &entry.Batch{Version: feature.Newest, ID: g.Uint64(), Now: start, Proposals: []entry.Proposal{{Commands: []entry.Command{cmd}}}}
		m.Apply(Position{uint64(i + 1), 1}, b, nil)
		got := m.Stats().Bytes - before
		if got != m.Bytes()-before {
			t.Fatalf("%.80q: Bytes says %d, Stats %d", bytes.Join(cmd.Args, []byte(" ")), m.Bytes(), m.Stats().Bytes)
		}
		if got > limit {
			t.Errorf("%.80q added %d bytes, %d were predicted", bytes.Join(cmd.Args, []byte(" ")), got, limit)
		}
		if got > few && decl.Flags&spec.DenyOOM == 0 && !slices.Contains(growsUnflagged, decl.Name) {
			t.Errorf("%.80q added %d bytes and is not flagged DenyOOM", bytes.Join(cmd.Args, []byte(" ")), got)
		}
		grown[decl.Name] = grown[decl.Name] || got > few
	}
	for _, name := range []string{
		"COPY", "SETRANGE", "APPEND", "MSET", "SET", "HSET", "HSETNX", "HINCRBY", "HINCRBYFLOAT", "HEXPIRE", "HPEXPIREAT", "HSETEX",
		"SADD", "SUNIONSTORE", "SDIFFSTORE", "SETBIT", "BITFIELD", "BITOP", "PFADD", "PFMERGE",
		"LPUSH", "RPUSHX", "LSET", "LINSERT", "LMOVE", "LMOVEM", "SORT",
		"ZADD", "ZINCRBY", "ZUNIONSTORE", "ZRANGESTORE", "ZINTERSTORE", "ZDIFFSTORE", "GEOADD", "GEOSEARCHSTORE", "GEORADIUS",
		"XADD", "CREATE", "CREATECONSUMER", "XREADGROUP", "RESTORE", "RESTORE-ASKING",
	} {
		if !grown[name] {
			t.Errorf("%s never added anything: the test shows nothing", name)
		}
	}
}

var growsUnflagged = []string{"SMOVE", "HGETEX", "XCFGSET", "XREADGROUP", "XCLAIM", "XAUTOCLAIM", "XNACK"}

// Some growth is unrelated to the argument sizes: the gap before an offset, the source of a copy,
// the digits of a sum.
func TestGrowthBeyondArguments(t *testing.T) {
	for _, tt := range []struct {
		name        string
		before, cmd []string
		least       int64
	}{
		{"a gap", nil, []string{"SETRANGE", "k", "536870000", "x"}, 536870000},
		{"a short gap", nil, []string{"SETRANGE", "k", "100", "x"}, 100},
		{"the longest gap in an entry", nil, []string{"SETRANGE", "k", "4090", "x"}, 4090},
		{"a gap of bits", nil, []string{"SETBIT", "k", "32700", "1"}, 4080},
		{"a long gap of bits", nil, []string{"SETBIT", "k", "4294967295", "1"}, 512 << 20},
		{"a gap before a field", nil, []string{"BITFIELD", "k", "SET", "u8", "#1000000", "1"}, 1_000_000},
		{"no gap before a field that is read", nil, []string{"BITFIELD", "k", "GET", "u8", "#1000000"}, 0},
		{"a long string", []string{"SETRANGE", "a", "10000000", "x"}, []string{"BITOP", "NOT", "b", "a"}, 10_000_000},
		{"a dense HyperLogLog", []string{"PFADD", "a", "x"}, []string{"PFDEBUG", "TODENSE", "a"}, 12_000},
		{"a sum of sets", integers("SADD", "a", 1000), []string{"SUNIONSTORE", "b", "a"}, 20_000},
		{"a difference of sets", integers("SADD", "a", 1000), []string{"SDIFFSTORE", "b", "a", "c"}, 20_000},
		{"an intersection of sets", integers("SADD", "a", 1000), []string{"SINTERSTORE", "b", "a", "a"}, 20_000},
		{"another form of a set", integers("SADD", "a", 512), []string{"SADD", "a", "x"}, 10_000},
		{"a copy", []string{"SETRANGE", "a", "10000000", "x"}, []string{"COPY", "a", "b"}, 10_000_000},
		{"a copy to another database", []string{"SETRANGE", "a", "10000000", "x"}, []string{"COPY", "a", "a", "DB", "3"}, 10_000_000},
		{"a sum", []string{"SET", "a", "1e4900"}, []string{"INCRBYFLOAT", "a", "1e-10"}, 4000},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := New()
			at := Position{0, 1}
			apply := func(words []string) {
				at.Index++
				var args [][]byte
				for _, word := range words {
					args = append(args, []byte(word))
				}
				m.Apply(at, &entry.Batch{Version: feature.Newest, Now: start, Proposals: []entry.Proposal{{Commands: []entry.Command{{Args: args}}}}}, nil)
			}
			if tt.before != nil {
				apply(tt.before)
			}
			var args [][]byte
			for _, word := range tt.cmd {
				args = append(args, []byte(word))
			}
			before, limit := m.Bytes(), m.Growth(0, args)
			apply(tt.cmd)
			got := m.Bytes() - before
			if got < tt.least || got > limit || limit > 2*got+10_000 {
				t.Errorf("%d bytes were added, at least %d expected, at most %d predicted", got, tt.least, limit)
			}
		})
	}
}

// A string that is already long enough does not grow, wherever a bit is set.
func TestNoGrowthWithin(t *testing.T) {
	m := New()
	m.Apply(Position{1, 1}, &entry.Batch{Version: feature.Newest, Now: start, Proposals: []entry.Proposal{
		{Commands: []entry.Command{{Args: words("SETBIT k 80000000 1")}}},
	}}, nil)
	for _, line := range []string{"SETBIT k 80000000 1", "SETRANGE k 9999990 x", "BITFIELD k SET u8 79999990 1", "SETBIT k 80000015 1"} {
		if n := m.Growth(0, words(line)); n > 1000 {
			t.Errorf("%s: %d bytes predicted", line, n)
		}
	}
}

// integers returns a command with n integer arguments after its key.
func integers(name, key string, n int) []string {
	list := []string{name, key}
	for i := range n {
		list = append(list, strconv.Itoa(i))
	}
	return list
}

// Growth covers consumer names and the pending entries from XREADGROUP and XCLAIM.
func TestGrowthOfPending(t *testing.T) {
	m := New()
	at := Position{0, 1}
	run := func(words ...string) (foretold, added int64) {
		at.Index++
		var args [][]byte
		for _, word := range words {
			args = append(args, []byte(word))
		}
		before, limit := m.Bytes(), m.Growth(0, args)
		m.Apply(at, &entry.Batch{Version: feature.Newest, Now: start, Proposals: []entry.Proposal{{Commands: []entry.Command{{Args: args}}}}}, nil)
		if got := m.Bytes() - before; got > limit {
			t.Errorf("%.80q added %d bytes, %d were predicted", words, got, limit)
		}
		return limit, m.Bytes() - before
	}
	claim := []string{"XCLAIM", "s", "h", strings.Repeat("name", 1000), "0"}
	for i := range 1000 {
		id := strconv.Itoa(i + 1)
		run("XADD", "s", id, "field", "value")
		claim = append(claim, id)
	}
	run("XGROUP", "CREATE", "s", "g", "0")
	run("XGROUP", "CREATE", "s", "h", "0")
	run("XGROUP", "CREATE", "s", "i", "0")
	for _, tt := range []struct {
		words []string
		least int64
	}{
		{[]string{"XREADGROUP", "GROUP", "g", "c", "COUNT", "100", "STREAMS", "s", ">"}, 5000},
		{[]string{"XREADGROUP", "GROUP", "g", strings.Repeat("name", 1000), "STREAMS", "s", ">"}, 50_000},
		{[]string{"XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", "0"}, 0},
		{[]string{"XREADGROUP", "GROUP", "i", "c", "STREAMS", "s", "18446744073709551615-18446744073709551615"}, 50_000}, // as ">"
		{append(claim, "FORCE"), 50_000},
		{[]string{"XAUTOCLAIM", "s", "h", strings.Repeat("else", 1000), "0", "0"}, 8000},
	} {
		if foretold, added := run(tt.words...); added < tt.least || foretold > 3*added+10_000 {
			t.Errorf("%.60q: %d bytes were added, at least %d expected, %d predicted", tt.words, added, tt.least, foretold)
		}
	}
}
