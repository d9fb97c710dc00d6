package translate

import (
	"errors"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// applyLines translates and applies commands, and returns the words of the last reply.
func applyLines(t *testing.T, m *fsm.Machine, lines ...string) string {
	t.Helper()
	var reply resp.Value
	for _, line := range lines {
		commands, err := Append(nil, words(line), 1000)
		if err != nil {
			t.Fatal(err)
		}
		if commands == nil { // a read
			commands = []command{words(line)}
		}
		for _, args := range commands {
			at, w := m.Applied(), resp.NewWriter(2, nil)
			at.Index++
			proposals := []entry.Proposal{{Commands: []entry.Command{{Args: args}}}}
			m.Apply(at, &entry.Batch{Version: feature.Newest, Now: 1000, Proposals: proposals}, []*resp.Writer{w})
			if reply, err = resp.Parse(w.Bytes()); err != nil || reply.Err() != nil {
				t.Fatalf("%s: %s", line, w.Bytes())
			}
		}
	}
	var texts []string
	for _, v := range reply.Elems {
		texts = append(texts, v.Text())
	}
	return strings.Join(texts, " ")
}

// None of the reference servers has these commands, so the expected results come from the tests in
// Redis's source.
func TestMoves(t *testing.T) {
	for _, c := range []struct{ move, source, destination string }{
		{"LMOVEM s d left left COUNT 3 obo", "4 5", "3 2 1 x"},
		{"LMOVEM s d LEFT LEFT COUNT 3 BULK", "4 5", "1 2 3 x"},
		{"LMOVEM s d RIGHT RIGHT EXACTLY 3 OBO", "1 2", "x 5 4 3"},
		{"LMOVEM s d RIGHT RIGHT EXACTLY 3 BULK", "1 2", "x 3 4 5"},
		{"LMOVEM s d RIGHT LEFT COUNT 2 OBO", "1 2 3", "4 5 x"},
		{"LMOVEM s d LEFT RIGHT COUNT 100 OBO", "", "x 1 2 3 4 5"},
		{"LMOVEM s s LEFT RIGHT COUNT 2 BULK", "3 4 5 1 2", "x"},
		{"LMOVEM s s RIGHT RIGHT COUNT 2 OBO", "1 2 3 5 4", "x"},
		{"ZMOVE s d MIN", "b 0.1 c inf", "a -1 b 9"},
		{"ZMOVE s d max count 2", "a -1", "b 0.1 c inf"},
		{"ZMOVE s d BYSCORE (-1 +inf", "a -1", "b 0.1 c inf"},
		{"ZMOVE s d BYSCORE (-1 +inf COUNT 1", "a -1 c inf", "b 0.1"},
		{"ZMOVEMEMBER s d MEMBERS 3 a a NX", "b 0.1 c inf", "a -1 b 9"},
		{"ZMOVEMEMBER s d nx MEMBERS 2 a b", "b 0.1 c inf", "a -1 b 9"},
		{"ZMOVEMEMBER s d MEMBERS 2 a b XX", "a -1 c inf", "b 0.1"},
	} {
		m, read := fsm.New(), "ZRANGE @ 0 -1 WITHSCORES"
		if c.move[0] == 'L' {
			read = "LRANGE @ 0 -1"
			applyLines(t, m, "RPUSH s 1 2 3 4 5", "RPUSH d x", c.move)
		} else {
			applyLines(t, m, "ZADD s -1 a 0.1 b inf c", "ZADD d 9 b", c.move)
		}
		for key, want := range map[string]string{"s": c.source, "d": c.destination} {
			if got := applyLines(t, m, strings.Replace(read, "@", key, 1)); got != want {
				t.Errorf("%s: %s has %q, want %q", c.move, key, got, want)
			}
		}
	}
}

func TestSaddexAddsMembersAndReportsTheirExpiry(t *testing.T) {
	got, err := Append(nil, words("SADDEX s PXAT 5000 MEMBERS 2 a b"), 1000)
	if e, is := errors.AsType[*Error](err); !is || e.Reason != noMemberExpiry || text(got) != "SADD s a b" {
		t.Errorf("got %q, %v", text(got), err)
	}
}
