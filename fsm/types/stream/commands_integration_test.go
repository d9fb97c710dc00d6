//go:build integration

package stream_test

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/support/cmdtest"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// streamScript covers special states and unusual arguments. It has one command per line.
const streamScript = `
SET str 1
XADD s abc a 1
XADD s 1abc a 1
XADD s 01-+5 a 1
XADD s 3--01 a 1
XADD s 3-* a 1
XADD s 4 a
XADD s 4 a 1 b
XADD s MAXLEN 5
XADD s MAXLEN
XADD s MAXLEN ~
XADD s LIMIT
XADD s 0-0 a 1
XADD s - a 1
XADD s + a 1
XADD s 3 a 1
XADD s 2-* a 1
XADD s NOMKSTREAM MAXLEN ~ 5 LIMIT 5 LIMIT 6 5 a 1
XADD q NOMKSTREAM 5 a 1
XADD q NOMKSTREAM 0-0 a 1
XADD str NOMKSTREAM 5 a 1
XADD q 0-* a 1
XADD q 0-* a 1
XADD s LIMIT 0 6 a 1
XADD s LIMIT 5 7 a 1
XADD s MAXLEN 5 LIMIT 0 7 a 1
XADD s MAXLEN = 5 LIMIT 3 7 a 1
XADD s MAXLEN 5 MINID 5 7 a 1
XADD s MINID 5 MAXLEN 5 7 a 1
XADD s MAXLEN -1 7 a 1
XADD s MAXLEN x 7 a 1
XADD s MINID x 7 a 1
XADD s MINID - 7 a 1
XADD s LIMIT -1 7 a 1
XADD s LIMIT x 7 a 1
XADD s maxlen = 2 8 a 1
XADD s minid ~ 99 9 a 1
XADD s minid 99 10 a 1
XLEN s
XINFO STREAM s
XADD s 18446744073709551615-18446744073709551614 a 1
XADD s * a 1
XADD s * a 1
XADD s 5 a 1
XADD s 18446744073709551616 a 1
XADD s 18446744073709551615-* a 1
XTRIM s
XTRIM s FOO 1
XTRIM s LIMIT 5
XTRIM s LIMIT 0
XTRIM s MAXLEN ~
XTRIM s MAXLEN = 3 LIMIT 5
XTRIM s NOMKSTREAM MAXLEN 3
XTRIM s MAXLEN 3 FOO
XTRIM s MAXLEN ~ 0
XTRIM none MAXLEN 0
XTRIM str MAXLEN 0
XTRIM s MAXLEN 1
XTRIM s MAXLEN 0
XLEN s
TYPE s
OBJECT ENCODING s
EXISTS s
XREAD STREAMS s
XREAD NOACK STREAMS s 1
XREAD GROUP a b STREAMS s 1
XREAD GROUP a STREAMS s 1
XREAD STREAMS s >
XREAD STREAMS s -
XREAD COUNT x STREAMS s 1
XREAD COUNT
XREAD FOO STREAMS s 1
XREAD COUNT 1 BLOCK 1
XREAD BLOCK x STREAMS s $
XREAD BLOCK -1 STREAMS s $
XREAD STREAMS none $
XREAD STREAMS str none 0 0
XREAD STREAMS none str x 0
XREAD STREAMS s 5
DEL s
XADD s 1 a 1
XADD s 2 a 1 b 2
XADD s 3 c 1
XREAD STREAMS s 0
XREAD STREAMS s none q s 0 0 $ 2
XREAD COUNT 1 STREAMS q s 0 0
XREAD COUNT 0 STREAMS s 1
XREAD COUNT -1 STREAMS s 1
XREAD STREAMS s 3
XREAD STREAMS s 2-18446744073709551615
XDEL s 3
XREAD STREAMS s 2
XREAD STREAMS s $
XDEL none x
XDEL none 1
XDEL str x
XDEL s 1 x
XDEL s -
XDEL s 1 1 3
XLEN s
XLEN none
XLEN str
XRANGE s - +
XRANGE s - + COUNT
XRANGE s - + COUNT 0
XRANGE s - + COUNT -5
XRANGE s - + COUNT x
XRANGE s - + COUNT 1 COUNT 2
XRANGE s - + FOO
XRANGE none - + COUNT 0
XRANGE str - x
XRANGE str - +
XRANGE s x +
XRANGE s (- +
XRANGE s ( +
XRANGE s - (0-0
XRANGE s - (0
XRANGE s (18446744073709551615-18446744073709551615 +
XRANGE s (2 +
XRANGE s (1-18446744073709551615 +
XRANGE s - (2
XRANGE s 2 2
XRANGE s 2 1
XREVRANGE s + -
XREVRANGE s + - COUNT 1
XREVRANGE s - +
XREVRANGE s + x
XREVRANGE s x -
XSETID s x
XSETID s -
XSETID none 5
XSETID str 5
XSETID s 0
XSETID s 5 ENTRIESADDED x
XSETID s 5 ENTRIESADDED -1
XSETID s 5 ENTRIESADDED 0
XSETID s 5 MAXDELETEDID 6
XSETID s 5 MAXDELETEDID x
XSETID s 5 FOO
XSETID s 5 ENTRIESADDED
XSETID s 5 entriesadded 10 maxdeletedid 4
XINFO STREAM s
XSETID s 4 MAXDELETEDID 0
XSETID q 0
XINFO STREAM q
XADD s 5 a 1
XACK s
XACK none g 1
XACK none g x
XACK str g x
XACK s gx x
XGROUP CREATE none g
XGROUP CREATE none g 0
XGROUP CREATE none g x
XGROUP CREATE none g x MKSTREAM
EXISTS none
XGROUP CREATE none g 0 MKSTREAM
XGROUP CREATE none g 0 MKSTREAM
XGROUP CREATE none g x MKSTREAM
XGROUP CREATE none g2 $
XGROUP CREATE none2 g $ mkstream
XGROUP CREATE str g 0
XGROUP CREATE str g 0 FOO
XGROUP CREATE str g 0 ENTRIESREAD
XGROUP CREATE str g 0 ENTRIESREAD -5
XGROUP CREATE none g3 -
XGROUP CREATE none g3 +
XGROUP CREATE none g3 0 ENTRIESREAD x
XGROUP CREATE none g3 0 ENTRIESREAD 5 ENTRIESREAD 6 MKSTREAM
XGROUP CREATE none g3 0 MKSTREAM MKSTREAM MKSTREAM
XGROUP CREATE none g4 0 MKSTREAM MKSTREAM MKSTREAM MKSTREAM
XGROUP CREATE none3 g4 0 MKSTREAM MKSTREAM MKSTREAM MKSTREAM
XGROUP CREATE none g5 0 entriesread 5
XGROUP CREATE none g6 0 ENTRIESREAD -1
XGROUP SETID none g7 0 MKSTREAM
XGROUP SETID none g7 -
XGROUP SETID none g7 0
XGROUP SETID none4 g7 0
XGROUP SETID none g -
XGROUP SETID none g +
XGROUP SETID none g >
XGROUP SETID none g x
XGROUP SETID none g 0 ENTRIESREAD 5 ENTRIESREAD 6
XGROUP SETID none g 0 ENTRIESREAD 7
XGROUP SETID none g 0 ENTRIESREAD -2
XGROUP SETID none g 5-5
XINFO GROUPS none
XGROUP SETID none g $
XINFO GROUPS none
XGROUP DESTROY none4 gx
XGROUP DESTROY none gx
XGROUP DESTROY none g6
XGROUP DESTROY str gx
XGROUP CREATECONSUMER none gx c
XGROUP CREATECONSUMER none4 gx c
XGROUP CREATECONSUMER str gx c
XGROUP CREATECONSUMER none g c
XGROUP CREATECONSUMER none g c
XGROUP DELCONSUMER none g c
XGROUP DELCONSUMER none g c
XGROUP DELCONSUMER none gx c
XGROUP CREATE
XGROUP DESTROY a
XINFO STREAM
XINFO STREAM none4
XINFO STREAM none4 FOO
XINFO STREAM str
XINFO STREAM none FOO
XINFO STREAM none FULL FOO
XINFO STREAM none FULL FOO 5
XINFO STREAM none FULL COUNT x
XINFO STREAM none FULL COUNT
XINFO STREAM none full count -4
XINFO GROUPS
XINFO GROUPS none4
XINFO GROUPS str
XINFO GROUPS s
XINFO CONSUMERS none
XINFO CONSUMERS none gx
XINFO CONSUMERS none4 gx
XINFO CONSUMERS none g
XREADGROUP BLOCK 5 COUNT 3 STREAMS s 1
XREADGROUP GROUP g c STREAMS s $
XREADGROUP GROUP g c STREAMS str >
XREADGROUP GROUP g c STREAMS none4 >
XGROUP CREATE s g 0
XGROUP CREATE s h $
XREADGROUP GROUP g c STREAMS s $
XREADGROUP GROUP g c STREAMS s +
XREADGROUP GROUP g c STREAMS s -
XREADGROUP GROUP g c STREAMS s none4 0 >
XREADGROUP GROUP g c BLOCK abc STREAMS s >
XREADGROUP GROUP g c BLOCK -1 STREAMS s >
XINFO CONSUMERS s g
XREADGROUP GROUP g c STREAMS s 0
XINFO CONSUMERS s g
XREADGROUP GROUP g c COUNT 1 STREAMS s >
XREADGROUP GROUP g c NOACK STREAMS s >
XREADGROUP GROUP g c STREAMS s >
XREADGROUP GROUP g d STREAMS s >
XADD s 6 x y
XADD s 7 x y
XADD s 8 x y
XREADGROUP GROUP g d COUNT 1 STREAMS s s > >
XREADGROUP GROUP g d COUNT 2 STREAMS s s > >
XREADGROUP GROUP g c COUNT 1 STREAMS s 0
XREADGROUP GROUP g c STREAMS s 2
XREADGROUP GROUP g d STREAMS s 18446744073709551615-18446744073709551615
XREADGROUP GROUP g d STREAMS s 18446744073709551615-18446744073709551614
XINFO GROUPS s
XINFO STREAM s FULL
XINFO STREAM s FULL COUNT 1
XINFO STREAM s FULL COUNT 0
XINFO CONSUMERS s g
XPENDING s g
XPENDING s h
XPENDING none4 g
XPENDING str g
XPENDING s gx
XPENDING s g -
XPENDING s g - +
XPENDING s g - + x
XPENDING s g x + x
XPENDING s g - + 10
XPENDING s g - + 1
XPENDING s g - + 0
XPENDING s g - + -5
XPENDING s g - + 10 d
XPENDING s g - + 10 none
XPENDING s g IDLE 5 - +
XPENDING s g IDLE x - + 5
XPENDING s g IDLE 100000 - + 5
XPENDING s g IDLE 0 - + 5
XPENDING s g IDLE 0 - + 5 c
XPENDING s g IDLE 5 - + 5 c foo
XPENDING s g - + 10 c foo
XPENDING s g - + 10 c foo bar
XPENDING s g (18446744073709551615-18446744073709551615 + 5
XPENDING s g - (0 5
XPENDING s g - (0-0 5
XPENDING s g - (x 5
XPENDING s g (2 (8 5
XDEL s 6
XREADGROUP GROUP g d STREAMS s 0
XCLAIM s g c x 1
XCLAIM none4 g c x 1
XCLAIM str g c x 1
XCLAIM s g c 0 1 foo
XCLAIM s g c 0 x
XCLAIM s g c 0 FORCE
XCLAIM s g c 0 1 IDLE
XCLAIM s g c 0 1 IDLE x
XCLAIM s g c 0 1 TIME x
XCLAIM s g c 0 1 RETRYCOUNT x
XCLAIM s g c 0 1 LASTID x
XCLAIM s g c 0 1 LASTID
XCLAIM s g c 0 1 FORCE 2
XCLAIM s g e 0 1
XINFO CONSUMERS s g
XCLAIM s g e 100000 7
XINFO CONSUMERS s g
XCLAIM s g e 0 7 JUSTID
XCLAIM s g e 0 8 RETRYCOUNT 9
XCLAIM s g e 0 8 TIME 1000
XCLAIM s g e 0 7 IDLE 500000
XCLAIM s g e 0 7 IDLE -5 RETRYCOUNT -1
XCLAIM s g e -5 7 TIME -5
XCLAIM s g e 0 6
XCLAIM s g e 0 5 FORCE
XACK s g 5
XCLAIM s g e 0 5 FORCE JUSTID
XACK s g 5
XCLAIM s g e 0 5 FORCE JUSTID LASTID 9
XINFO STREAM s FULL COUNT 0
XCLAIM s h e 0 9 LASTID 99
XINFO GROUPS s
XACK s g x
XACK s g -
XACK s g 7 7 7 1
XAUTOCLAIM s g c x 0
XAUTOCLAIM s g c 0 x
XAUTOCLAIM s g c 0 (
XAUTOCLAIM s g c 0 (18446744073709551615-18446744073709551615
XAUTOCLAIM s g c 0 0 COUNT 0
XAUTOCLAIM s g c 0 0 COUNT x
XAUTOCLAIM s g c 0 0 COUNT -5
XAUTOCLAIM s g c 0 0 COUNT 9223372036854775807
XAUTOCLAIM s g c 0 0 COUNT 576460752303423487
XAUTOCLAIM s g c 0 0 COUNT
XAUTOCLAIM none4 g c 0 0 foo
XAUTOCLAIM none4 g c 0 0
XAUTOCLAIM str g c 0 0
XAUTOCLAIM s g f 100000 -
XAUTOCLAIM s g f 0 - COUNT 1
XAUTOCLAIM s g f 0 (2 COUNT 1 JUSTID
XAUTOCLAIM s g f 0 -
XDEL s 5
XAUTOCLAIM s g c 0 - COUNT 1
XAUTOCLAIM s g c 0 - COUNT 1
XAUTOCLAIM s g c 0 - JUSTID
XGROUP DELCONSUMER s g c
XINFO STREAM s FULL COUNT 0
COPY s s2
XADD s2 100 a b
XACK s2 g 8 1 2
XINFO STREAM s2 FULL
XINFO STREAM s FULL
RENAME s2 s3
XGROUP DESTROY s3 g
XINFO GROUPS s3
SCAN 0 TYPE stream COUNT 1000 MATCH s3
DEL s3
XLEN s3
`

// tree parses a reply into strings and slices for comparison.
func tree(b []byte) (v any, rest []byte) {
	line, rest, _ := bytes.Cut(b, []byte("\r\n"))
	n, _ := strconv.Atoi(string(line[1:]))
	switch line[0] {
	case '%', '*', '~':
		if n < 0 {
			break
		}
		if line[0] == '%' {
			n *= 2
		}
		list := make([]any, n+1)
		list[0] = string(line)
		for i := range n {
			list[i+1], rest = tree(rest)
		}
		return list, rest
	case '$':
		if n >= 0 {
			return "$" + string(rest[:n]), rest[n+2:]
		}
	}
	return string(line), rest
}

// sameStreamReply compares replies, allowing for small time differences.
func sameStreamReply(got, want any, timed bool) bool {
	a, ok := got.([]any)
	b, ok2 := want.([]any)
	if !ok || !ok2 {
		g, _ := got.(string)
		w, _ := want.(string)
		return g == w || timed && strings.HasPrefix(g, ":") && strings.HasPrefix(w, ":") && cmdtest.Near([]byte(g), []byte(w), 3000)
	}
	if len(a) != len(b) {
		return false
	}
	pending := len(a) == 5 && strings.HasPrefix(fmt.Sprint(a[1]), "$") && strings.HasPrefix(fmt.Sprint(a[3]), ":")
	own := len(a) == 4 && strings.HasPrefix(fmt.Sprint(a[1]), "$") && strings.HasPrefix(fmt.Sprint(a[2]), ":")
	claimed := len(a) == 5 && strings.HasPrefix(fmt.Sprint(a[2]), "[") && strings.HasPrefix(fmt.Sprint(a[3]), ":")
	for i := range a {
		before := any("")
		if i > 0 {
			before = a[i-1]
		}
		switch before {
		case "$radix-tree-nodes": // known difference
			continue
		case "$idle", "$seen-time": // 7.0 updates the seen time only on delivery
			g, w := number(a[i]), number(b[i])
			if late := int64(3000); before == "$idle" && g > w+late || before == "$seen-time" && g < w-late {
				return false
			}
			continue
		default:
			timed = (pending || claimed) && i == 3 || own && i == 2
		}
		if !sameStreamReply(a[i], b[i], timed) {
			return false
		}
	}
	return true
}

func number(v any) int64 {
	text, _ := v.(string)
	n, _ := strconv.ParseInt(strings.TrimPrefix(text, ":"), 10, 64)
	return n
}

func checkStream(t *testing.T, our *cmdtest.Store, real *cmdtest.Redis, args []string) {
	t.Helper()
	our.Now = time.Now().UnixMilli()
	want := real.Do(args...)
	b, _ := tree(want)
	if id, is := b.(string); is && args[0] == "XADD" { // Redis's clock has advanced
		text, _, _ := strings.Cut(strings.TrimPrefix(id, "$"), "-")
		if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms > our.Now && ms <= time.Now().UnixMilli() {
			our.Now = ms
		}
	}
	got := cmdtest.As70(our.Do(args...))
	cmdtest.MakeConsumer(real, args, got)
	a, _ := tree(got)
	if !bytes.Equal(got, want) && !sameStreamReply(a, b, false) {
		t.Errorf("%.200q\n got %.900q\nwant %.900q", args, got, want)
	}
}

func TestStreamsSameAsRedisDirected(t *testing.T) {
	cmdtest.WithRedis70(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		for _, line := range strings.Split(strings.Trim(streamScript, "\n"), "\n") {
			checkStream(t, our, real, strings.Split(line, " "))
		}
		for _, args := range [][]string{
			{"XADD", "s", " 900-1", "a", "1"}, {"XADD", "s", "901-1\x00junk", "", "\x00"}, {"XADD", "s", "\t+902", "a", "1"},
			{"XADD", "s", "903" + strings.Repeat("0", 124), "a", "1"}, {"XADD", "s", strings.Repeat("0", 124) + "903", "a", "1"},
			{"XADD", "s", strings.Repeat("0", 125) + "904", "a", "1"}, {"XADD", "s", "*\x00", "a", "1"}, {"XADD", "s", "", "a", "1"}, {"XADD", "s", " ", "a", "1"},
			{"XGROUP", "CREATE", "s", "g\x00x", "0"}, {"XINFO", "CONSUMERS", "s\x00", "no\x00x"}, {"XINFO", "CONSUMERS", "s", "no\x00x"}, {"XINFO", "GROUPS", "s"},
			{"XPENDING", "s", "no\x00x"}, {"XCLAIM", "s", "g\x00x", "c", "0", "1", "fo\x00o"}, {"XRANGE", "s", "-", "+"},
		} {
			checkStream(t, our, real, args)
		}
	})
}

// TestStreamsSameAsRedisRandom runs random commands. IDs are explicit or follow a last ID in the
// future.
func TestStreamsSameAsRedisRandom(t *testing.T) {
	steps := tier.Size(2000, 20000)
	cmdtest.WithRedis70(t, func(t *testing.T, real *cmdtest.Redis, our *cmdtest.Store) {
		g := &streamGenerator{Generator: cmdtest.NewGenerator(uint64(our.Out.Proto()), 7)}
		var last []string
		for step := range steps {
			for _, args := range g.next() {
				last = append(last[max(0, len(last)-400):], fmt.Sprintf("%.80q", args))
				checkStream(t, our, real, args)
			}
			if t.Failed() {
				t.Fatalf("step %d, after\n%s", step, strings.Join(last[max(0, len(last)-40):], "\n"))
			}
			if step%300 == 0 {
				our.Space.Snapshot() // force copy-on-write
			}
		}
	})
}

type streamGenerator struct {
	cmdtest.Generator
	top [3]int // milliseconds of each key's last ID
}

func (g *streamGenerator) next() [][]string {
	n := g.IntN(3)
	key := "s" + strconv.Itoa(n)
	base := 9_000_000_000_000 // in the future, so that * increments the last ID
	id := func() string {
		ms := base + g.top[n] - g.IntN(min(g.top[n], 60)+1)
		if g.IntN(40) == 0 {
			return g.Pick("0", "x", "0-0", "1-1", "99999999999999", "18446744073709551615-18446744073709551615")
		}
		return strconv.Itoa(ms) + g.Pick("", "", "-0", "-1", "-5")
	}
	group, consumer := g.Pick("g", "h"), g.Pick("alice", "bob", "al", "zoe")
	info := [][]string{{"XINFO", "STREAM", key}, {"XINFO", "GROUPS", key}}
	switch g.IntN(30) {
	case 0:
		if g.IntN(6) == 0 {
			return [][]string{{"DEL", key}}
		}
	case 1:
		return [][]string{{"XGROUP", "CREATE", key, group, g.Pick("$", "0", id()), "MKSTREAM"}}
	case 2:
		return [][]string{g.With([]string{"XGROUP", "SETID", key, group, g.Pick("$", "0", id())}, "ENTRIESREAD", strconv.Itoa(g.IntN(300)))}
	case 3:
		if g.IntN(5) == 0 {
			return [][]string{{g.Pick("XGROUP"), "DESTROY", key, group}}
		}
		return [][]string{{"XGROUP", g.Pick("CREATECONSUMER", "DELCONSUMER"), key, group, consumer}}
	case 4, 5:
		args := []string{"XDEL", key, id()}
		for range g.IntN(20) {
			args = append(args, id())
		}
		return append([][]string{args}, info...)
	case 6, 7:
		args := []string{"XTRIM", key, "MAXLEN", g.Pick("=", "~", "~"), strconv.Itoa(g.IntN(400))}
		if g.IntN(2) == 0 {
			args = []string{"XTRIM", key, "MINID", g.Pick("=", "~", "~"), id()}
		}
		if args[3] == "~" && g.IntN(3) == 0 {
			args = append(args, "LIMIT", strconv.Itoa(g.IntN(300)))
		}
		return append([][]string{args}, info...)
	case 8:
		return [][]string{g.With([]string{g.Pick("XRANGE"), key, g.Pick("-", id(), "("+id()), g.Pick("+", id(), "("+id())}, "COUNT", strconv.Itoa(g.IntN(9)))}
	case 9:
		return [][]string{g.With([]string{g.Pick("XREVRANGE"), key, g.Pick("+", id(), "("+id()), g.Pick("-", id(), "("+id())}, "COUNT", strconv.Itoa(g.IntN(9)))}
	case 10:
		return [][]string{{"XREAD", "COUNT", strconv.Itoa(g.IntN(5)), "STREAMS", key, "s0", id(), g.Pick("0", "$")}}
	case 11, 12, 13:
		return [][]string{{"XREADGROUP", "GROUP", group, consumer, g.Pick("NOACK", "noack", "BLOCK"), g.Pick("5", "COUNT"), g.Pick("3", "STREAMS"), key, ">"},
			{"XREADGROUP", "GROUP", group, consumer, "COUNT", strconv.Itoa(g.IntN(9)), "STREAMS", key, g.Pick(">", ">", id(), "0")}}
	case 14:
		return append([][]string{{"XREADGROUP", "GROUP", group, consumer, "COUNT", strconv.Itoa(g.IntN(5)), "NOACK", "STREAMS", key, ">"}}, info...)
	case 15, 16:
		args := []string{"XACK", key, group}
		for range 1 + g.IntN(9) {
			args = append(args, id())
		}
		return [][]string{args, {"XPENDING", key, group}}
	case 17, 18:
		args := []string{"XCLAIM", key, group, consumer, g.Pick("0", "0", "1000000"), id(), id()}
		for range g.IntN(4) {
			args = append(args, g.Pick("FORCE", "JUSTID", "RETRYCOUNT", "3", "IDLE", "2000000", "TIME", "1000", "LASTID", id()))
		}
		return [][]string{args, {"XPENDING", key, group, "-", "+", "50"}}
	case 19:
		args := []string{"XAUTOCLAIM", key, group, consumer, g.Pick("0", "0", "1000000"), g.Pick("-", id(), "("+id())}
		return [][]string{g.With(args, "COUNT", strconv.Itoa(g.IntN(5)), "JUSTID"), {"XAUTOCLAIM", key, group, consumer, "0", "-", "COUNT", strconv.Itoa(g.IntN(9))}}
	case 20:
		return [][]string{{"XPENDING", key, group, "IDLE", "100000", g.Pick("-", id()), g.Pick("+", id()), "5"}, {"XPENDING", key, group, "-", "+", "9", consumer}}
	case 21:
		return [][]string{{"XINFO", "STREAM", key, "FULL", "COUNT", strconv.Itoa(g.IntN(20))}, {"XINFO", "CONSUMERS", key, group}}
	case 22:
		if g.IntN(3) == 0 {
			to := g.IntN(3)
			g.top[to] = g.top[n]
			return [][]string{{"COPY", key, "s" + strconv.Itoa(to), "REPLACE"}}
		}
		return append([][]string{g.With([]string{"XSETID", key, id()}, "ENTRIESADDED", strconv.Itoa(g.IntN(400)), "MAXDELETEDID", id())}, info...)
	}
	var list [][]string
	for range g.IntN(6) {
		list = append(list, g.add(n, key, base))
	}
	return append(list, info[0])
}

// add generates entries whose sizes and fields make Redis start new nodes.
func (g *streamGenerator) add(n int, key string, base int) []string {
	g.top[n] += g.IntN(3)
	args := []string{"XADD", key}
	switch g.IntN(12) {
	case 0:
		args = append(args, "MAXLEN", g.Pick("~", "="), strconv.Itoa(g.IntN(300)))
	case 1:
		args = append(args, "MINID", g.Pick("~", "="), strconv.Itoa(base+g.top[n]-g.IntN(200)))
	case 2:
		args = append(args, "NOMKSTREAM")
	}
	ms := strconv.Itoa(base + g.top[n])
	args = append(args, g.Pick(ms+"-*", ms+"-*", ms+"-"+strconv.Itoa(g.IntN(100000)), ms))
	if g.IntN(30) == 0 {
		args[len(args)-1] = ms + "-*"
	}
	value := func() string {
		switch g.IntN(5) {
		case 0:
			return strconv.FormatInt(int64(g.Uint64())>>g.IntN(64), 10)
		case 1:
			return strings.Repeat("v", []int{0, 1, 63, 64, 126, 127, 500, 4095, 4096, 20000}[g.IntN(10)])
		}
		return strings.Repeat("w", g.IntN(30))
	}
	args = append(args, "field", value())
	for g.IntN(3) == 0 {
		args = append(args, g.Pick("field", "other", "12", ""), value())
	}
	return slices.Clip(args)
}
