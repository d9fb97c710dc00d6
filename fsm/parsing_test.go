package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

func isMemoryError(reply string) bool { return reply[0] == '-' && strings.Contains(reply, "memory") }

var longScript = "return#{" + strings.Repeat("1,", 20_000) + "}"

func TestParsersReserveMemory(t *testing.T) {
	inScript := func(source string) string { return "EVAL redis.call('SET','x',1)return(" + source + ") 0" }
	for name, line := range map[string]string{
		"a filter":             inScript("redis.pcall('TS.QUERYINDEX','a=('..('1,'):rep(1e5)..'1)')"),
		"a path":               "JSON.DEL doc $" + strings.Repeat(".a", 20_000),
		"a regular expression": `JSON.DEL doc $[?(@=~"` + strings.Repeat(`\\pL`, 200) + `")]`,
		"an index's filter":    "FT.CREATE i FILTER 1" + strings.Repeat("+1", 20_000) + " SCHEMA f TAG",
		"a long key":           "RPUSH " + strings.Repeat("k", 500_000) + " v",
		"a script":             "EVAL " + longScript + " 0",
		"a Lua pattern":        inScript("('a'):find(('b-'):rep(1e4))"),
	} {
		for _, tt := range []struct {
			version uint64
			room    int64
			refused bool
		}{{feature.ReservedMemory, 1, true}, {feature.ReservedMemory, 20e6, false}, {feature.ReservedMemory - 1, 1, false}} {
			r := rigAt(t, tt.version)
			r.do(`JSON.SET doc $ ["a"]`)
			got, _ := r.within(r.withRoom(tt.room), pipelineOf(line))
			if isMemoryError(got[0]) != tt.refused || !tt.refused && got[0][0] == '-' {
				t.Errorf("%s, %+v: got %.100q", name, tt, got[0])
			}
			if tt.refused {
				r.want(name+" leaves no write", r.do("EXISTS x"), ":0")
			}
		}
	}
}

func TestRestoredReplicaRefusesTheSameScript(t *testing.T) {
	r := newRig(t)
	r.do("SCRIPT LOAD " + longScript)
	for _, r.m = range []*Machine{r.m, r.copy()} {
		if got, _ := r.within(r.withRoom(1), pipelineOf("EVAL "+longScript+" 0")); !isMemoryError(got[0]) {
			t.Errorf("got %q, want a refusal", got[0])
		}
	}
}

func TestScriptCacheOfAFullNode(t *testing.T) {
	r, last := newRig(t), ""
	for i := range 100 {
		source := fmt.Sprintf("return(1)--%d%s", i, strings.Repeat("x", 50_000))
		got, _ := r.within(r.withRoom(1), pipelineOf("EVAL "+source+" 0"), pipelineOf("SCRIPT LOAD "+source+"y"))
		r.want("EVAL evicts", got[0], ":1")
		last = got[1]
	}
	if got := r.m.Scripts().Memory; got > 2<<20 || !isMemoryError(last) {
		t.Errorf("the scripts take %d bytes, and SCRIPT LOAD replied %q", got, last)
	}
}

func TestDefinitionsGrowIntoFreeMemory(t *testing.T) {
	const room = 2 << 20
	filler := strings.Repeat("x", 100_000)
	for name, args := range map[string]func(i int) []string{
		"scripts": func(i int) []string { return []string{"SCRIPT", "LOAD", fmt.Sprint("return ", i, "--", filler)} },
		"libraries": func(i int) []string {
			return []string{"FUNCTION", "LOAD", fmt.Sprintf("#!lua name=l%d\nredis.register_function('f%[1]d',function() end)--%s", i, filler)}
		},
		"a catalog": func(i int) []string {
			args := []string{"FT.DICTADD", fmt.Sprint("d", i)}
			for term := range 100 {
				args = append(args, fmt.Sprint(term, filler[:1000]))
			}
			return args
		},
	} {
		define := func(i int) entry.Proposal {
			var c entry.Command
			for _, arg := range args(i) {
				c.Args = append(c.Args, []byte(arg))
			}
			return entry.Proposal{Commands: []entry.Command{c}}
		}
		r := newRig(t)
		limits := r.withRoom(room)
		for i := range 30 { // as in a cache, where eviction keeps memory free
			limits.Definitions = r.m.Definitions()
			if got, _ := r.within(limits, define(i)); got[0][0] == '-' {
				t.Fatalf("%s: got %.100q at %d bytes", name, got[0], r.m.Definitions())
			}
		}
		var ps []entry.Proposal
		for i := range 100 {
			ps = append(ps, define(100+i))
		}
		limits.Definitions, limits.Evicts = r.m.Definitions(), true
		if _, cut := r.within(limits, ps[:50]...); !cut.Set || r.m.Definitions() > limits.Definitions+room/2 {
			t.Errorf("%s: an entry of a cache added %d bytes, and ended at %+v", name, r.m.Definitions()-limits.Definitions, cut)
		}
		limits.Evicts = false
		if got, _ := r.within(limits, ps[50:]...); !isMemoryError(got[49]) || r.m.Definitions() > limits.Definitions+room {
			t.Errorf("%s: two entries added %d bytes, and the last reply is %.100q", name, r.m.Definitions()-limits.Definitions, got[49])
		}
	}
}

func TestScriptThatRepeatsALongKey(t *testing.T) {
	p := pipelineOf("EVAL - 1 " + strings.Repeat("k", 1000))
	p.Commands[0].Args[1] = []byte("for i=1,1e4 do redis.call('INCR',KEYS[1]) end")
	for version, want := range map[uint64]bool{feature.ReservedMemory - 1: false, feature.ReservedMemory: true} {
		r := rigAt(t, version)
		if got, _ := r.within(r.withRoom(10e6), p); isMemoryError(got[0]) != want {
			t.Errorf("version %d: got %q", version, got[0])
		}
	}
}
