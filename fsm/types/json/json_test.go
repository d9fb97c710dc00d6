package json_test

import (
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/json"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/peer"
)

type node struct{ *peer.Node }

func newNode(t testing.TB) node { return node{peer.NewNode(t)} }

// do returns the text of the reply, or else its redis-cli form.
func (n node) do(words ...string) string {
	v, err := resp.Parse(n.Apply(entry.Proposal{Commands: []entry.Command{peer.Command(words...)}}))
	if err != nil {
		n.Fatal(err)
	}
	if v.Str != nil {
		return v.Text()
	}
	return resp.FormatCLI(v)
}

func (n node) want(want any, words ...string) {
	n.Helper()
	if got := n.do(words...); got != fmt.Sprint(want) {
		n.Errorf("%.60q: got %.200s, want %.200v", words, got, want)
	}
}

func nested(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }

func TestDepthOfResult(t *testing.T) {
	const doc = `{"a":[0],"o":{}}`
	for _, c := range []struct {
		command string
		fits    int
	}{
		{"JSON.SET k $.a[0] %s", 125}, {"JSON.SET k $.o.new %s", 125}, {"JSON.MSET k $.a 1 k $.o %s", 126}, {"JSON.MERGE k $.o %s", 126},
		{`JSON.MERGE k $.o {"x":%s}`, 125}, {"JSON.ARRAPPEND k $.a 1 %s", 125}, {"JSON.ARRINSERT k $.a 0 %s", 125},
	} {
		n := newNode(t)
		n.do("JSON.SET", "k", "$", doc)
		n.want(json.ErrDepth, strings.Fields(fmt.Sprintf(c.command, nested(c.fits+1)))...)
		n.want(doc, "JSON.GET", "k")
		if n.do(strings.Fields(fmt.Sprintf(c.command, nested(c.fits)))...); !strings.Contains(n.do("JSON.GET", "k"), nested(c.fits)) {
			t.Errorf("%s does not store %d levels", c.command, c.fits)
		}
		n.want("OK", "RESTORE", "copy", "0", n.do("DUMP", "k"))
	}
}

func TestLimitsChangeNothing(t *testing.T) {
	n := newNode(t)
	doc := `{"n":[` + strings.Repeat("[],", 300) + `1],"s":"` + strings.Repeat("a", 100_000) + `"}`
	n.do("JSON.SET", "k", "$", doc)
	expensive := `$[?(@=~"` + strings.Repeat("a{1000}", 10) + `")]`
	for _, command := range []string{"JSON.GET", "JSON.MGET", "JSON.TYPE", "JSON.OBJLEN", "JSON.RESP", "JSON.DEL", "JSON.CLEAR", "JSON.ARRPOP"} {
		n.want(json.ErrTooMuchWork, command, "k", expensive)
		n.want(json.ErrPathLimit, command, "k", strings.Repeat("a", 70_000))
	}
	n.want(json.ErrTooMuchWork, "JSON.SET", "k", expensive, "1", "XX")
	n.want(json.ErrTooLarge, "JSON.ARRAPPEND", "k", "$.n[*]", `"`+strings.Repeat("x", 1<<20)+`"`)
	n.Apply(entry.Proposal{Atomic: true, Commands: []entry.Command{peer.Command("JSON.DEL", "k", "$.n"), peer.Command("JSON.DEL", "k", expensive)}})
	n.want(doc, "JSON.GET", "k")
}

func TestMaxMemoryLimitsMultipliedValues(t *testing.T) {
	const maxMemory = 1 << 20
	n := newNode(t)
	doc := "[" + strings.Repeat("[],", 99) + "[]]"
	n.do("JSON.SET", "k", "$", doc)
	n.Budget = entry.Limits{Steps: 1 << 40, MaxMemory: maxMemory, Threshold: maxMemory}
	value := `"` + strings.Repeat("x", 1<<20) + `"`
	n.want(resp.ErrGrowth, "JSON.ARRAPPEND", "k", "$[*]", value)
	n.want(doc, "JSON.GET", "k")
	n.want("OK", "JSON.SET", "k", "$[:10]", value)
}

func TestIntegerArithmetic(t *testing.T) {
	n := newNode(t)
	numbers := []int64{0, 1, -1, 2, -2, 3, 62, 63, 64, 3037000500, -1 << 63, 1<<63 - 1}
	for _, a := range numbers {
		for _, b := range numbers {
			x, y := big.NewInt(a), big.NewInt(b)
			check := func(command string, exact *big.Int) {
				n.do("JSON.SET", "k", "$", x.String())
				if exact.IsInt64() {
					n.want(exact, command, "k", ".", y.String())
				} else {
					n.want(json.ErrOverflow, command, "k", ".", y.String())
				}
			}
			check("JSON.NUMINCRBY", new(big.Int).Add(x, y))
			check("JSON.NUMMULTBY", new(big.Int).Mul(x, y))
			if 0 <= b && b <= 64 {
				check("JSON.NUMPOWBY", new(big.Int).Exp(x, y, nil))
			}
		}
	}
}

func TestNotificationsAndEffects(t *testing.T) {
	n := newNode(t)
	var got []string
	n.FSM().OnNotifications(keyspace.ByEvent|keyspace.AllClasses, func(_ fsm.Class, list []fsm.Notification) {
		for _, each := range list {
			got = append(got, each.Event)
		}
	})
	n.FSM().EnableBacklog(1 << 20)
	start, feed, err := n.FSM().Follow(backlog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	start.Release()
	defer feed.Close()
	for _, c := range []struct{ command, want string }{
		{`JSON.SET k $ {"a":[{"n":1},{"n":2}],"it's":[true]}`, `json.set JSON.SET k $ {"a":[{"n":1},{"n":2}],"it's":[true]}`},
		{`JSON.SET k $ 1 NX`, ``},
		{`JSON.NUMINCRBY k $.absent 1`, ``},
		{`JSON.NUMINCRBY k .a[-1].n 0.5`, `json.numincrby JSON.SET k $["a"][1]["n"] 2.5`},
		{`JSON.SET k $.a[?(@.n==1)].n 0`, `json.set JSON.SET k $["a"][0]["n"] 0`},
		{`JSON.DEL k $..n`, `json.del JSON.DEL k $["a"][1]["n"] JSON.DEL k $["a"][0]["n"]`},
		{`JSON.ARRPOP k FORMAT EXPAND $.a 0`, `json.arrpop JSON.ARRPOP k $.a 0`},
		{`JSON.TOGGLE k $.*[0]`, `json.toggle JSON.TOGGLE k $["it's"][0]`},
		{`JSON.MERGE k $.a[*] {"\"\\":[]}`, `json.merge JSON.MERGE k $["a"][0] {"\"\\":[]}`},
		{`JSON.ARRAPPEND k $.a[0].* 1 2`, `json.arrappend JSON.ARRAPPEND k $["a"][0]["\"\\"] 1 2`},
		{`JSON.SET k $.a[0].v [0.33333333333] FPHA FP16`, `json.set JSON.SET k $["a"][0]["v"] [0.3333]`},
		{`JSON.MSET k $.a[*] 1 j $ 2 k $.no.x 3`, `json.mset json.mset JSON.SET k $["a"][0] 1 JSON.SET j $ 2`},
		{`JSON.ARRAPPEND k .a "s"`, `json.arrappend JSON.ARRAPPEND k .a "s"`},
		{`JSON.STRAPPEND k .a[1] "s"`, `json.strappend JSON.STRAPPEND k .a[1] "s"`},
		{`JSON.ARRINSERT k .a 0 3`, `json.arrinsert JSON.ARRINSERT k .a 0 3`},
		{`JSON.ARRTRIM k .a 0 0`, `json.arrtrim JSON.ARRTRIM k .a 0 0`},
		{`JSON.ARRAPPEND k .a 4 [] "s" 7 8`, `json.arrappend JSON.ARRAPPEND k .a 4 [] "s" 7 8`},
		{`JSON.ARRTRIM k .a 0 -2`, `json.arrtrim JSON.ARRTRIM k $["a"] 0 4`},
		{`JSON.ARRPOP k .a invalid`, `json.arrpop JSON.ARRPOP k .a`},
		{`JSON.STRAPPEND k .a[3] "s" surplus`, `json.strappend JSON.STRAPPEND k .a[3] "s"`},
		{`JSON.DEL k .a[2] surplus`, `json.del JSON.DEL k .a[2]`},
		{`JSON.SET k $.a[-9] 5`, `json.set JSON.SET k $["a"][0] 5`},
		{`JSON.SET k $.a[0] 6 FORMAT JSON`, `json.set JSON.SET k $["a"][0] 6`},
		{`JSON.MSET k $.a[0].x 1 k $.a[1] 2`, `json.mset JSON.SET k $["a"][1] 2`},
		{`JSON.ARRTRIM k .a -1 0`, `json.arrtrim JSON.ARRTRIM k $["a"] 1 0`},
		{`JSON.NUMMULTBY j . 2`, `json.nummultby JSON.SET j $ 4`},
		{`JSON.NUMPOWBY j . 2`, `json.numpowby JSON.SET j $ 16`},
		{`JSON.CLEAR j`, `json.clear JSON.SET j $ 0`},
		{`JSON.MERGE k $ {"a":null}`, `json.merge JSON.MERGE k $ {"a":null}`},
		{`JSON.FORGET k $.*`, `json.del DEL k`},
	} {
		got = nil
		n.do(strings.Fields(c.command)...)
		for change, _ := feed.Next(); change != nil; change, _ = feed.Next() {
			for _, arg := range change.Args(nil) {
				got = append(got, string(arg))
			}
		}
		got = slices.DeleteFunc(got, func(word string) bool { return word == "MULTI" || word == "EXEC" })
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%s: got %s, want %s", c.command, got, c.want)
		}
	}
}

// payload returns a DUMP payload with a string, and the further fields of version 2.
func payload(version int, data string, indexed bool) string {
	return string(rdb.ModulePayload(nil, rdb.ModuleType{Name: "ReJSON-RL", Version: version}, func(w rdb.ModuleWriter) {
		switch w.Bytes([]byte(data)); {
		case indexed:
			w.Uint(1)
			w.Bytes([]byte("index"))
			w.Bytes([]byte("field"))
		case version == 2:
			w.Uint(0)
		}
	}))
}

func TestEncodingVersions(t *testing.T) {
	const text, cbor = `{"b":[1.5],"a":1}`, "\xa2\x61b\xd8\x54\x42\x00\x3e\x61a\x01"
	n := newNode(t)
	for _, valid := range []string{payload(2, text, false), payload(2, text, true), payload(3, text, false), payload(4, cbor, false)} {
		n.want("OK", "RESTORE", "k", "0", valid, "REPLACE")
		n.want(payload(3, text, false), "DUMP", "k")
	}
	for _, invalid := range []string{
		payload(1, text, false), payload(3, text, true), payload(3, cbor, false), payload(4, text, false), payload(5, cbor, false),
		payload(3, nested(128), false),
	} {
		n.want(resp.ErrBadFormat, "RESTORE", "k", "0", invalid, "REPLACE")
	}
}

func FuzzRestore(f *testing.F) {
	const footer = 10
	for _, p := range []string{payload(2, `[1]`, true), payload(3, `{"a":"`+strings.Repeat("ab", 40)+`"}`, false), payload(4, "\x82\x01\xf6", false)} {
		f.Add([]byte(p[:len(p)-footer]))
	}
	n := newNode(f)
	f.Fuzz(func(t *testing.T, value []byte) {
		n.TB = t
		if n.do("RESTORE", "k", "0", string(rdb.Seal(slices.Clone(value), rdb.Version)), "REPLACE") == "OK" && n.do("TYPE", "k") == "ReJSON-RL" {
			n.want("OK", "RESTORE", "copy", "0", n.do("DUMP", "k"), "REPLACE")
			n.want(n.do("JSON.GET", "k"), "JSON.GET", "copy")
		}
	})
}

// records returns an object with n members of about 100 bytes.
func records(n int) string {
	var members []string
	for i := range n {
		members = append(members, fmt.Sprintf(`"user%d":{"id":%[1]d,"name":"Name Number %[1]d","score":%[1]d.25,"active":true,"tags":["red","green"]}`, i))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func BenchmarkCommands(b *testing.B) {
	for _, c := range []struct {
		name    string
		records int
		command entry.Command
	}{
		{"set 1 KB", 11, peer.Command("JSON.SET", "k", "$", records(11))},
		{"get 1 KB", 11, peer.Command("JSON.GET", "k")},
		{"set a field of 1 MB", 10_000, peer.Command("JSON.SET", "k", "$.user7777.id", "1")},
		{"get a field of 1 MB", 10_000, peer.Command("JSON.GET", "k", "$.user7777.id")},
		{"set a field of 10 MB", 100_000, peer.Command("JSON.SET", "k", "$.user7777.id", "1")},
	} {
		b.Run(c.name, func(b *testing.B) {
			n := newNode(b)
			n.want("OK", "JSON.SET", "k", "$", records(c.records))
			p := entry.Proposal{Commands: []entry.Command{c.command}}
			b.ReportAllocs()
			for b.Loop() {
				n.Apply(p)
			}
		})
	}
}
