package describe

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
)

func proposal(lines ...string) entry.Proposal {
	var p entry.Proposal
	for _, line := range lines {
		var c entry.Command
		for word := range strings.FieldsSeq(line) {
			c.Args = append(c.Args, []byte(word))
		}
		p.Commands = append(p.Commands, c)
	}
	return p
}

func TestCommand(t *testing.T) {
	long := strings.Repeat("k", maxKeyBytes)
	for _, tt := range []struct {
		line   string
		system bool
		detail Detail
		want   string
	}{
		{"set k private", false, Keys, `SET "k" (+1 argument, 7 bytes)`},
		{"set k private", false, Values, `SET "k" "private"`},
		{"MSET a 1 b 2", false, Keys, `MSET "a" "b" (+2 arguments, 2 bytes)`},
		{"DEL \x1b[2J\xff\u202e", false, Keys, `DEL "\x1b[2J\xff\u202e"`},
		{"SET k \x1b[2J", false, Values, `SET "k" "\x1b[2J"`},
		{"a\x1bb x", false, Keys, `"a\x1bb" (+1 argument, 1 byte)`},
		{"DEL " + long + "x", false, Keys, `DEL "` + long + `"...`},
		{"EVAL private 1 k private", false, Keys, `EVAL "k" (+3 arguments, 15 bytes)`},
		{"EVAL private 9 k", false, Keys, `EVAL (+3 arguments, 9 bytes)`},
		{"FCALL f 1 k private", false, Keys, `FCALL "f" "k" (+2 arguments, 8 bytes)`},
		{"XGROUP CREATE s g 0", false, Keys, `XGROUP CREATE "s" (+2 arguments, 2 bytes)`},
		{"RAFT.FENCE INCR n", false, Keys, `RAFT.FENCE INCR "n"`},
		{"FLUSHALL", false, Keys, `FLUSHALL`},
		{"", false, Values, `(empty)`},
		{"SETTINGS-SET name 1", true, Values, `SETTINGS-SET "name" "1"`},
		{"USERS-SET hash", true, Values, `USERS-SET (+1 argument, 4 bytes)`},
		{"TOKEN-ADD hash", true, Values, `TOKEN-ADD (+1 argument, 4 bytes)`},
		{"USERS-SET hash", true, Secrets, `USERS-SET "hash"`},
	} {
		p := proposal(tt.line)
		p.System = tt.system
		if got := Command(&p, 0, tt.detail); got != tt.want {
			t.Errorf("%q at detail %d: got %s, want %s", tt.line, tt.detail, got, tt.want)
		}
	}
}

// One unusual command must stand out among thousands of common ones.
func TestSummary(t *testing.T) {
	common, rare, local := proposal(slices.Repeat([]string{"SET a private"}, 5000)...), proposal("EVAL private 1 jobs"), proposal("SET b 1")
	common.Client, rare.Client, local.Client = 4, 9, 5
	text, clients := Summary(&entry.Batch{Proposals: []entry.Proposal{common, local, rare}})
	if want := `SET "a" and 5000 more, EVAL "jobs"`; text != want || !slices.Equal(clients, []int64{4, 9}) {
		t.Errorf("got %s from %v, want %s from [4 9]", text, clients, want)
	}
	many := proposal("A", "B", "C", "D", "E", "F", "G", "H", "I", "J")
	if text, _ := Summary(&entry.Batch{Proposals: []entry.Proposal{many}}); !strings.HasSuffix(text, "H, 2 other commands") {
		t.Errorf("got %s", text)
	}
}
