package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// Await and Serving must predict what applying the command does.
func TestServingMatchesApply(t *testing.T) {
	g := newGenerator(7)
	m, index := New(), uint64(0)
	apply := func(p entry.Proposal) string {
		index++
		w := resp.NewWriter(2, nil)
		m.Apply(Position{Index: index}, &entry.Batch{Version: feature.Newest, ID: index, Now: g.now, Proposals: []entry.Proposal{p}}, []*resp.Writer{w})
		return string(w.Bytes())
	}
	waited, served := 0, 0
	for range 2000 {
		for _, p := range g.waiting() {
			if !p.Waits {
				apply(p)
				continue
			}
			var want Wait
			run, serves := false, 0
			m.Await(&p, g.now, func(w *Wait, now bool) {
				if run = now; w != nil {
					want = *w
				}
			})
			m.Serving(0, func(count func(int, *Wait, int) int) {
				for i := range want.Keys {
					serves = max(serves, count(p.DB, &want, i))
				}
			})
			reply := apply(p)
			line := fmt.Sprintf("%q", p.Commands[0].Args)
			switch {
			case !run && reply != "":
				t.Fatalf("%s should wait, but got %q", line, reply)
			case serves > 0 && reply == "":
				t.Fatalf("%s can be served by %d, but got nothing", line, serves)
			case reply == "":
				waited++
			case serves > 0:
				served++
			}
		}
	}
	if waited < 500 || served < 500 {
		t.Errorf("only %d calls waited, and %d were served", waited, served)
	}
}

func TestFills(t *testing.T) {
	for line, want := range map[string]string{
		"LPUSH k a b c":             "0 k 3",
		"RPUSHX k a":                "0 k 1",
		"BLMOVE a b LEFT LEFT 0":    "0 b 1",
		"ZADD k 1 a":                "0 k 1",
		"ZADD k 1 a 2 b":            "0 k 2",
		"GEOADD k 1 2 a":            "0 k 1",
		"XADD s * f v f v":          "0 s 1",
		"RENAME a b":                "0 b 64",
		"SORT a STORE b":            "0 b 64",
		"ZUNIONSTORE k 2 a b":       "0 k 64",
		"RPUSH a 1; ZADD b 1 m 2 n": "0 a 1, 0 b 2",
		"SET k v":                   "",
		"EXPIRE k 10":               "",
		"XACK s g 1-1":              "",
		"LPOP k":                    "",
		"SADD k a":                  "",
		"LPUSH k":                   "",
		"GET k":                     "",
		"NOSUCH k":                  "",
	} {
		var got []string
		New().Fills(&proposals([]string{line})[0], func(f Fill) { got = append(got, fmt.Sprintf("%d %s %d", f.DB, f.Key, f.Max)) })
		if all := strings.Join(got, ", "); all != want {
			t.Errorf("%s: got %s, want %s", line, all, want)
		}
	}
}

// Await resolves "$" to the stream's last ID at the time of the call.
func TestAwaitResolvesLastID(t *testing.T) {
	r := newRig(t)
	r.do("XADD s 5-1 f v")
	p := proposals([]string{"wait XREAD BLOCK 0 STREAMS s none s $ $ 7-0"})[0]
	r.m.Await(&p, r.now, func(w *Wait, run bool) {
		if run || string(w.IDs[0]) != "5-1" {
			t.Errorf("run %v, wait %q", run, w.IDs)
		}
	})
	if got := fmt.Sprintf("%s", p.Commands[0].Args[7:]); got != "[5-1 0-0 7-0]" {
		t.Errorf("the arguments end with %s", got)
	}
}

// An XREADGROUP that finds nothing is logged if it creates a consumer, or if XINFO would
// otherwise show too long an idle time.
func TestConsumersAreSeen(t *testing.T) {
	r := newRig(t)
	r.do("XGROUP CREATE s g $ MKSTREAM")
	p := proposals([]string{"wait XREADGROUP GROUP g c BLOCK 0 STREAMS s >"})[0]
	runs := func(after int64) (now bool) {
		r.m.Await(&p, r.now+after, func(_ *Wait, run bool) { now = run })
		return now
	}
	if !runs(0) {
		t.Error("a new consumer is not logged")
	}
	r.apply(p)
	if runs(50) {
		t.Error("it is logged again at once")
	}
	if !runs(200) {
		t.Error("a later call leaves the consumer idle")
	}
}

// A group at the maximum ID can never be served. Otherwise the leader would log the call endlessly.
func TestNothingAfterTheHighestID(t *testing.T) {
	r := newRig(t)
	r.do("XADD s 1-0 f v")
	r.do("XGROUP CREATE s g 18446744073709551615-18446744073709551615")
	p := proposals([]string{"wait XREADGROUP GROUP g c BLOCK 0 STREAMS s >"})[0]
	r.want("the call", r.apply(p)[0], "")
	r.m.Await(&p, r.now, func(w *Wait, run bool) {
		if n := w.Serves(r.m.keys.View(0, keyspace.Instant{Logged: r.now, Now: r.now}), 0); run || n > 0 {
			t.Errorf("it runs again: %v, and the stream serves %d", run, n)
		}
	})
}
