package json_test

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/peer"
)

// replyAt runs commands at a cluster version, and returns the last reply. Semicolons separate commands, and bars arguments.
func replyAt(version uint64, commands string) string {
	m, w := fsm.New(), resp.NewWriter(2, nil)
	apply := func(p entry.Proposal) {
		w.Reset(2)
		index := m.Applied().Index + 1
		m.Apply(fsm.Position{Index: index, Term: 1}, &entry.Batch{Version: feature.Newest, ID: index, Now: 1, Proposals: []entry.Proposal{p}}, []*resp.Writer{w})
	}
	apply(entry.Proposal{System: true, Commands: []entry.Command{system.ClusterInit("json"), system.ClusterVersion(version)}})
	for line := range strings.SplitSeq(commands, ";") {
		apply(entry.Proposal{Commands: []entry.Command{peer.Command(strings.Split(line, "|")...)}})
	}
	if v, _ := resp.Parse(w.Bytes()); w.Bytes()[0] == '$' && v.Str != nil {
		return v.Text()
	}
	return strings.TrimSpace(strings.ReplaceAll(string(w.Bytes()), "\r\n", " "))
}

func TestRedis810NeedsItsVersion(t *testing.T) {
	const (
		doc        = `JSON.SET|a|$|{"n":7,"o":{"x":1},"list":[1,2,3]};`
		large      = `JSON.SET|u|$|[9223372036854775808,9223372036854775807,18446744073709551615,2];`
		syntax     = "-Error occurred at position"
		projection = "-ERR computed/projection expressions are only supported by JSON.GET/JSON.MGET/JSON.RESP"
		overflow   = "-ERR numeric overflow"
	)
	for _, tt := range []struct{ commands, before, after string }{
		{doc + "JSON.MSET|a|$.p.q|1|b|$|2", "+OK", "$-1"},
		{doc + "JSON.MSET|a|$.p.q|1|b|$|2;JSON.GET|b", "2", "2"},
		{doc + "JSON.MSET|a|$.o|1|a|$.o.x|2", "+OK", "$-1"},
		{doc + "JSON.MSET|a|$.n.x|1", "+OK", "$-1"},
		{doc + "JSON.MSET|a|$.o.y|1|a|$.list[*]|0|b|$|2", "+OK", "+OK"},

		{large + "JSON.NUMINCRBY|u|$[0]|1;JSON.GET|u|$[0]", "[9.223372036854776e18]", "[9223372036854775809]"},
		{large + "JSON.NUMINCRBY|u|$[0]|-9223372036854775807", "[0.0]", "[1]"},
		{large + "JSON.NUMINCRBY|u|$[1]|1", overflow, "[9223372036854775808]"},
		{large + "JSON.NUMINCRBY|u|$[2]|1", "[1.8446744073709552e19]", overflow},
		{large + "JSON.NUMINCRBY|u|$[3]|9223372036854775809", "[9.223372036854776e18]", "[9223372036854775811]"},
		{large + "JSON.NUMINCRBY|u|$[0]|1.0", "[9.223372036854776e18]", "[9.223372036854776e18]"},
		{large + "JSON.NUMMULTBY|u|$[1]|2", overflow, "[18446744073709551614]"},
		{large + "JSON.NUMPOWBY|u|$[3]|63", overflow, "[9223372036854775808]"},
		{large + "JSON.NUMPOWBY|u|$[3]|4000000000", overflow, overflow},
		{"JSON.SET|u|$|9223372036854775807;JSON.NUMINCRBY|u|$|1", overflow, overflow},
		{"JSON.SET|u|$|9223372036854775808;JSON.NUMINCRBY|u|$|1", "[9.223372036854776e18]", "[9223372036854775809]"},
		{"JSON.SET|u|$|9223372036854775808;JSON.NUMMULTBY|u|$|2", "[1.8446744073709552e19]", "[1.8446744073709552e19]"},

		{doc + "JSON.GET|a|$.n + 1", syntax, "[8]"},
		{doc + "JSON.GET|a|n + 1", syntax, "[8]"},
		{doc + "JSON.GET|a|$.o~", "[]", `["x"]`},
		{doc + "JSON.GET|a|.n|length($.list)", `{".n":7}`, `{".n":[7],"length($.list)":[3]}`},
		{doc + "JSON.GET|a|FORMAT|EXPAND|$.list.last()", "*1 *0", "*1 *1 :3"},
		{doc + "JSON.GET|a|FORMAT|EXPAND|$.n +", "*1 *0", syntax},
		{doc + "JSON.MGET|a|absent|$.list.sum()", "*2 $-1 $-1", "*2 $5 [6.0] $-1"},
		{doc + "JSON.RESP|a|$.list.length()", syntax, "*1 :3"},
		{doc + "JSON.DEL|a|$.list[?(@ in [1,3])];JSON.GET|a|list", "[1,2,3]", "[2]"},
		{doc + "JSON.TYPE|a|n + 1", "$-1", projection},
		{doc + "JSON.OBJLEN|a|o.keys()", "$-1", projection},
		{doc + "JSON.SET|a|$.n + 1|0", syntax, projection},
		{doc + "JSON.DEL|a|($)", syntax, projection},
		{doc + "JSON.SET|a|$.o~|5;JSON.GET|a|.o~", "5", "5"},
	} {
		for version, want := range map[uint64]string{feature.JSON810 - 1: tt.before, feature.JSON810: tt.after} {
			if got := replyAt(version, tt.commands); got != want && (want != syntax || !strings.HasPrefix(got, want)) {
				t.Errorf("version %d: %s: got %s, want %s", version, tt.commands, got, want)
			}
		}
	}
}
