//go:build linux

package load

import (
	"errors"
	"regexp"
	"strings"
	"sync"
	"testing"
)

func TestStream(t *testing.T) {
	var mu sync.Mutex
	keys, values := map[string]bool{}, map[string]bool{}
	addr := serve(t, func(args []string) string {
		mu.Lock()
		defer mu.Unlock()
		keys[args[1]], values[args[2]] = true, true
		return "+OK\r\n"
	})
	if err := Stream(t.Context(), addr, Keyspace{Keys: 2000, Size: 250}); err != nil {
		t.Fatal(err)
	}
	mu.Lock()
	defer mu.Unlock()
	if len(keys) != 2000 || len(values) != 2000 {
		t.Errorf("got %d keys and %d distinct values, want 2000 of each", len(keys), len(values))
	}
}

func TestStreamStopsAtAnError(t *testing.T) {
	addr := serve(t, func([]string) string { return "-OOM\r\n" })
	if err := Stream(t.Context(), addr, Keyspace{Keys: 1e9, Size: 250}); !errors.Is(err, ReplyError("OOM")) {
		t.Errorf("got %v, want the OOM reply", err)
	}
}

func TestClosedFillsInEveryRandomNumber(t *testing.T) {
	want := regexp.MustCompile(`^ZADD z 0{10}\d\d m:0{10}\d\d$`)
	addr := serve(t, func(args []string) string {
		if got := strings.Join(args, " "); !want.MatchString(got) {
			return "-ERR " + got + "\r\n"
		}
		return ":0\r\n"
	})
	l := Closed{Addr: addr, Command: []string{"ZADD", "z", randomMark, "m:" + randomMark}, Conns: 2, Pipeline: 16, Over: Keyspace{Keys: 100}}
	if out, err := l.Run(t.Context(), 0); err != nil || out.Requests != 32 {
		t.Errorf("got %+v, %v; want 32 requests", out, err)
	}
}
