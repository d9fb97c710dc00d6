package verify

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm/rdb"
)

func TestDifference(t *testing.T) {
	const horizon = 1000
	payload := func(body string) []byte { return rdb.Seal([]byte(body), 12) }
	text := func(s string, deadline, slack int64) value {
		return value{payload: rdb.StringPayload(nil, []byte(s)), deadline: deadline, slack: slack}
	}
	of := func(body string) value { return value{payload: payload(body)} }
	// A hash whose fields expire at the given time plus their first byte minus 1, or never if that byte is 0.
	timed := func(at byte, fields ...string) value {
		return of("\x18\x00" + string([]byte{at}) + "\x00\x00\x00\x00\x00\x00" + string([]byte{byte(len(fields))}) + strings.Join(fields, ""))
	}
	hll := func(count, registers string) value { return text("HYLL\x01\x00\x00\x00"+count+registers, 0, 0) }
	const counted, stale = "\x03\x00\x00\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x00\x00\x00\x80"
	const other = "has another value"
	for _, c := range []struct {
		name         string
		theirs, ours value
		want         string
	}{
		{"neither", value{}, value{}, ""},
		{"missing", text("a", horizon+1, 0), value{}, "is missing"},
		{"expired here", text("a", horizon, 0), value{}, ""},
		{"empty hash", of("\x0d\x0b\x0b\x00\x00\x00\x0a\x00\x00\x00\x00\x00\xff"), value{}, ""},
		{"unreadable", of("\x0d\x0b"), value{}, "is missing"},
		{"extra", value{}, text("a", 0, 0), "is not in the source"},
		{"expired there", value{}, text("a", horizon, 0), ""},
		{"about to expire", text("a", horizon, 0), text("b", horizon, 0), other},
		{"exact deadline", text("a", 5000, 0), text("a", 5001, 0), "has another expiry time"},
		{"relative deadline", text("a", 5000, 10), text("a", 5010, 0), ""},
		{"no deadline", text("a", 5, 10), text("a", 0, 0), "has another expiry time"},
		{"integer encoding", of("\x00\xc0\x07"), of("\x00\x017"), ""},
		{"order of a set", of("\x02\x02\x01a\x01b"), of("\x02\x02\x01b\x01a"), ""},
		{"intset", of("\x0b\x0a\x02\x00\x00\x00\x01\x00\x00\x00\x07\x00"), of("\x02\x01\x017"), ""},
		{"order of a list", of("\x01\x02\x01a\x01b"), of("\x01\x02\x01b\x01a"), other},
		{"type", of("\x01\x01\x01a"), of("\x02\x01\x01a"), other},
		{"swapped values", of("\x04\x02\x01a\x011\x01b\x012"), of("\x04\x02\x01a\x012\x01b\x011"), other},
		{"boundary of a field", of("\x04\x01\x02ab\x01c"), of("\x04\x01\x01a\x02bc"), other},
		{"expired field", timed(1, "\x00\x01a\x01x", "\x01\x01b\x01y"), of("\x04\x01\x01a\x01x"), ""},
		{"live field", timed(9, "\x00\x01a\x01x", "\x01\x01b\x01y"), of("\x04\x01\x01a\x01x"), other},
		{"all fields expired", timed(1, "\x01\x01b\x01y"), value{}, ""},
		{"deadline of a field", timed(9, "\x01\x01b\x01y"), timed(9, "\x02\x01b\x01y"), other},
		{"cached count", hll(counted, "r"), hll(stale, "r"), ""},
		{"registers", hll(counted, "r"), hll(stale, "s"), other},
	} {
		if got := (comparer{horizon: horizon}).difference(c.theirs, c.ours); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// A long value is decoded in parts, whose boundaries depend on its encoding.
func TestEveryPartIsCompared(t *testing.T) {
	const items = 30_000
	list := func(first, item string) value {
		head := string([]byte{1, 0x80, 0, 0, items >> 8, items & 0xff})
		return value{payload: rdb.Seal([]byte(head+first+strings.Repeat(item, items-1)), 12)}
	}
	plain := list("\x01a", "\x017")
	if got := new(comparer).difference(plain, list("\x01a", "\xc0\x07")); got != "" {
		t.Errorf("another encoding %s", got)
	}
	if got := new(comparer).difference(plain, list("\x01b", "\x017")); got == "" {
		t.Error("another first element makes no difference")
	}
}

// queued lists the keys that wait in c, as database:name.
func queued(c *changes) (list []string) {
	for q, names := range c.queues {
		for name := range names {
			list = append(list, fmt.Sprint(q.db, ":", name))
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// A batch holds the keys a and b of database 0, and was read between the offsets 10 and 20.
func TestNoteDuringABatch(t *testing.T) {
	for _, c := range []struct {
		offset          int64
		line, contested string
		queued          string
	}{
		{10, "INCR a", "[false false]", ""},
		{11, "INCR a", "[true false]", ""},
		{11, "RENAME c b", "[false true]", "0:c"},
		{11, "MOVE a 3", "[true false]", "3:a"},
		{11, "COPY c d DB 3 REPLACE", "[false false]", "0:c 0:d 3:d"},
		{11, "SORT c STORE b", "[false true]", "0:c"},
		{11, "FUTURE.SET b 1", "[false true]", ""},
		{10, "FLUSHALL", "[false false]", ""},
		{11, "FLUSHALL", "[true true]", ""},
		{11, "EVAL script 0", "[true true]", ""},
		{10, "SWAPDB 1 0", "[false false]", "0:a 0:b 1:a 1:b"},
	} {
		checker := New(Config{Printf: t.Logf})
		checker.batch = newBatch(0, []string{"a", "b"})
		checker.batch.first, checker.batch.last = 10, 20
		checker.Note(c.offset, 0, client.Args(strings.Fields(c.line)...))
		if got := fmt.Sprint(checker.batch.contested); got != c.contested {
			t.Errorf("%s at %d: contested is %s, want %s", c.line, c.offset, got, c.contested)
		}
		if got := strings.Join(queued(&checker.changes), " "); got != c.queued {
			t.Errorf("%s at %d: queued %q, want %q", c.line, c.offset, got, c.queued)
		}
	}
}

func TestFinishSelectsLargeKeys(t *testing.T) {
	for all, want := range map[bool]string{false: "0:document 0:modest", true: "0:document 0:list 0:modest"} {
		c := New(Config{Printf: t.Logf})
		for name, size := range map[string]int{"document": 100 << 20, "list": 100 << 20, "idle": 100 << 20, "modest": largeSize} {
			c.changes.noteSize(key{0, name}, size)
		}
		for _, line := range []string{"JSON.DEL document $.a", "RPUSH list a", "RPUSH modest a"} {
			c.Note(1, 0, client.Args(strings.Fields(line)...))
		}
		if got := queued(&c.changes); got != nil {
			t.Errorf("%q are queued before they are due", got)
		}
		c.Finish(all)
		if got := strings.Join(queued(&c.changes), " "); got != want {
			t.Errorf("Finish(%v) queues %q, want %q", all, got, want)
		}
		if got := c.Report().Unchecked; (len(got) == 0) != all {
			t.Errorf("Finish(%v) leaves %q unchecked", all, got)
		}
	}
}

func TestOverflowIsReported(t *testing.T) {
	c := New(Config{Printf: t.Logf})
	c.changes.queued[ordinary] = maxQueued
	c.Note(1, 0, client.Args("SET", "k", "v"))
	c.Note(2, 0, client.Args("BF.ADD", "filter", "v"))
	if got := fmt.Sprint(queued(&c.changes), c.Report().Unchecked); !strings.HasPrefix(got, "[0:filter] [some changed keys") {
		t.Errorf("got %s", got)
	}
}
