package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
)

// Listeners receive every change in log order. An expiry is reported at the entry that reaches its
// deadline, even if removal lags.
func TestEvents(t *testing.T) {
	r := newRig(t)
	var told []string
	stop := r.m.Listen(func(events []Event) {
		for _, e := range events {
			kind := [...]string{Changed: "changed", Removed: "removed", Expired: "expired", Flushed: "flushed", Replaced: "replaced"}[e.Kind]
			told = append(told, strings.TrimSpace(fmt.Sprintf("%s %d %s", kind, e.DB, e.Key)))
		}
	})
	// A command may report a change more than once.
	want := func(what string, events ...string) {
		t.Helper()
		if got := strings.Join(slices.Compact(told), ", "); got != strings.Join(events, ", ") {
			t.Errorf("%s: got %s, want %s", what, got, strings.Join(events, ", "))
		}
		told = nil
	}
	r.do("SET a 1", "GET a", "APPEND a 2", "SETRANGE a 0 x", "DEL nosuch", "EXPIRE a 100")
	want("a string", "changed 0 a")
	r.doIn(3, "RPUSH l 1 2", "LPOP l", "RPOP l", "SET s 1 PX 5")
	want("a list", "changed 3 l", "removed 3 l", "changed 3 s")
	r.do("RENAME a b", "COPY b c", "HSET h f 1", "HSET h g 1", "HPEXPIRE h 20 FIELDS 1 f")
	want("several keys", "removed 0 a", "changed 0 b", "changed 0 c", "changed 0 h")
	r.now += 5
	r.do("GET s")
	want("a time that has come", "expired 3 s")
	r.now += 20
	r.do("GET h")
	want("a field's time", "expired 0 h")

	for i := range 3 * expireBeforeCommands {
		r.do(fmt.Sprintf("SET due%d 1 PX 1000", i))
	}
	told = nil
	r.now += 1000
	r.do("SET x 1")
	if len(told) != 3*expireBeforeCommands+1 {
		t.Errorf("%d events came when %d keys expired and one was set", len(told), 3*expireBeforeCommands)
	}
	told = nil
	r.do("SWAPDB 0 1")
	r.do("FLUSHDB")
	want("many keys", "replaced 0", "flushed 0")
	if err := r.m.Restore(bytes.NewReader(stream(t, r.m))); err != nil {
		t.Fatal(err)
	}
	want("a snapshot", "replaced 0")
	stop()
	r.do("SET a 1")
	want("nobody listens")
}

// An Expired event has no client, even if a client wrote the key last.
func TestExpiryHasNoClient(t *testing.T) {
	r := newRig(t)
	r.apply(entry.Proposal{Client: 7, Commands: writes("SET k v PX 5")})
	var told []int64
	r.m.Listen(func(events []Event) {
		for _, e := range events {
			told = append(told, e.Client)
		}
	})
	r.now += 5
	r.do("GET k")
	if !slices.Equal(told, []int64{0}) {
		t.Errorf("changes by clients %d, want one by 0", told)
	}
}
