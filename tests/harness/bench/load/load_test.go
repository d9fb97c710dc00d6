//go:build linux

package load

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestQuantile(t *testing.T) {
	var twenty Latencies
	for i := range 20 {
		twenty = append(twenty, time.Duration(20-i))
	}
	for _, tt := range []struct {
		name string
		l    Latencies
		q    float64
		want time.Duration
	}{
		{"none", nil, 0.5, 0},
		{"one", Latencies{7}, 0.999, 7},
		{"lowest", Latencies{3, 1, 2}, 0, 1},
		{"middle", Latencies{3, 1, 2}, 0.5, 2},
		{"highest", Latencies{3, 1, 2}, 1, 3},
		{"nearest rank", twenty, 0.95, 19},
		{"just above it", twenty, 0.951, 20},
	} {
		if got := tt.l.Quantile(tt.q); got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestAppendKey(t *testing.T) {
	var key []byte
	for number, want := range map[int]string{0: "key:000000000000", 42: "key:000000000042", 5_000_000: "key:000005000000"} {
		if key = AppendKey(key, number); string(key) != want {
			t.Errorf("%d: %s, want %s", number, key, want)
		}
	}
}

func TestSkip(t *testing.T) {
	for _, tt := range []struct{ reply, want string }{
		{"+OK\r\n", ""},
		{":12\r\n", ""},
		{"$5\r\nhel\r\n\r\n", ""},
		{"$-1\r\n", ""},
		{"_\r\n", ""},
		{"-MOVED 1 127.0.0.1:1\r\n", "the server answered: MOVED 1 127.0.0.1:1"},
		{"*2\r\n:1\r\n$1\r\na\r\n", ""},
		{"*-1\r\n", ""},
		{">1\r\n*1\r\n+a\r\n", ""},
		{"%1\r\n+a\r\n*0\r\n", ""},
		{"(1\r\n", "unexpected reply"},
		{"\r\n", "a reply that is none"},
		{"$x\r\n", "invalid syntax"},
	} {
		addr := serve(t, func([]string) string { return tt.reply })
		c, err := Dial(t.Context(), addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		err = c.Do([]byte("X"))
		if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%q: %v, want %q", tt.reply, err, tt.want)
		}
		var reply ReplyError
		if got, want := errors.As(err, &reply), tt.reply[0] == '-'; got != want {
			t.Errorf("%q: a ReplyError is %t, want %t", tt.reply, got, want)
		}
	}
}

// Values larger than the socket buffers need partial reads and writes.
func TestClosedWithLargeValues(t *testing.T) {
	const size = 8 << 20
	value := string(Keyspace{Size: size}.Value())
	addr := serve(t, func(args []string) string {
		if args[0] == "GET" {
			return "$8388608\r\n" + strings.Repeat("\n", size) + "\r\n"
		}
		if args[2] != value {
			return "-ERR another value\r\n"
		}
		return "+OK\r\n"
	})
	for _, reads := range []float64{0, 0.5, 1} {
		out, err := Closed{Addr: addr, Conns: 2, Pipeline: 2, Reads: reads, Over: Keyspace{Keys: 10, Size: size}}.Run(t.Context(), 0)
		if err != nil || out.Requests != 4 {
			t.Fatalf("%.1f reads: %+v, %v", reads, out, err)
		}
	}
}

func TestClosedWaitsForReplicas(t *testing.T) {
	var sets, waits atomic.Int64
	addr := serve(t, func(args []string) string {
		if args[0] == "WAIT" {
			waits.Add(1)
			return ":2\r\n"
		}
		sets.Add(1)
		return "+OK\r\n"
	})
	l := Closed{Addr: addr, Conns: 2, Pipeline: 4, Replicas: 2, Over: Keyspace{Keys: 10, Size: 3}}
	out, err := l.Run(t.Context(), 50*time.Millisecond)
	if err != nil || int64(out.Requests) != sets.Load() || 4*waits.Load() != sets.Load() {
		t.Fatalf("%d SETs and %d WAITs: %+v, %v", sets.Load(), waits.Load(), out, err)
	}
	l.Replicas = 3
	if _, err := l.Run(t.Context(), 0); err == nil || !strings.Contains(err.Error(), "2 replicas have the write, not 3") {
		t.Errorf("too few replicas: %v", err)
	}
}

func TestRepliesSplitAcrossReads(t *testing.T) {
	const text = "+OK\r\n$4\r\n-\r\n+\r\n$-1\r\n$0\r\n\r\n:2\r\n"
	for at := range len(text) {
		r := replies{due: 5}
		if err := r.consume([]byte(text[:at]), 2); err != nil || r.due == 0 {
			t.Errorf("up to %d: %d are due, %v", at, r.due, err)
		}
		if err := r.consume([]byte(text[at:]), 2); err != nil || r.due != 0 {
			t.Errorf("from %d: %d are due, %v", at, r.due, err)
		}
	}
}

// A server that refuses requests is fast. This must not count as throughput.
func TestErrorsEndALoad(t *testing.T) {
	addr := serve(t, func([]string) string { return "-CLUSTERDOWN no leader\r\n" })
	over := Keyspace{Keys: 10, Size: 3}
	if _, err := (Closed{Addr: addr, Conns: 2, Pipeline: 1, Over: over}).Run(t.Context(), time.Minute); err == nil || !strings.Contains(err.Error(), "CLUSTERDOWN") {
		t.Errorf("closed loop: %v", err)
	}
	if _, err := (Open{Addr: addr, Conns: 2, Rate: 100, Over: over}).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "CLUSTERDOWN") {
		t.Errorf("open loop: %v", err)
	}
	if err := Fill(t.Context(), addr, over); err == nil || !strings.Contains(err.Error(), "CLUSTERDOWN") {
		t.Errorf("fill: %v", err)
	}
}

func TestFillStoresEveryKeyOnce(t *testing.T) {
	const keys = 10_000
	var mu sync.Mutex
	stored := map[string]int{}
	addr := serve(t, func(args []string) string {
		mu.Lock()
		defer mu.Unlock()
		stored[strings.Join(args, " ")]++
		return "+OK\r\n"
	})
	if err := Fill(t.Context(), addr, Keyspace{Keys: keys, Size: 2}); err != nil {
		t.Fatal(err)
	}
	if len(stored) != keys {
		t.Errorf("%d different commands, want %d", len(stored), keys)
	}
	for number := range keys {
		if want := fmt.Sprintf("SET key:%012d %s", number, Keyspace{Size: 2}.Value()); stored[want] != 1 {
			t.Fatalf("%s came %d times", want, stored[want])
		}
	}
}

func TestFeedSendsInOrderAndStopsAtAnError(t *testing.T) {
	var got []string
	addr := serve(t, func(args []string) string {
		got = append(got, strings.Join(args, " "))
		if args[1] == "70000" {
			return "-ERR no\r\n"
		}
		return ":1\r\n"
	})
	const size = 100_000 // more than one pipeline
	err := Feed(t.Context(), addr, 3, func(yield func([]string) bool) {
		for i := 0; i < size && yield([]string{"X", fmt.Sprint(i)}); i++ {
		}
	})
	if err == nil || !strings.Contains(err.Error(), "ERR no") {
		t.Errorf("%v, want the server's error", err)
	}
	if len(got) < 70000 || len(got) == size+1 || got[0] != "SELECT 3" || got[1] != "X 0" || got[60001] != "X 60000" {
		t.Errorf("%d commands, the first %q", len(got), got[:2])
	}
}

func TestWatchRecordsAckingNode(t *testing.T) {
	refuses := serve(t, func([]string) string { return "-CLUSTERDOWN no leader\r\n" })
	serves := serve(t, func([]string) string { return "+OK\r\n" })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	acks := Watch(ctx, refuses, serves)
	begun := time.Now()
	a, err := acks.First(ctx, func(a Ack) bool { return a.Sent.After(begun) })
	if err != nil || a.Node != 1 || a.At.Before(a.Sent) {
		t.Errorf("%+v, %v", a, err)
	}
	if _, err := acks.First(expired(t), func(a Ack) bool { return a.Node == 0 }); err == nil {
		t.Error("got an ack from the refusing node")
	}
	cancel()
	if all := acks.Done(); len(all) == 0 {
		t.Error("no acknowledgements are left")
	}
}

// expired returns a context that expires almost immediately.
func expired(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

func TestParseSummary(t *testing.T) {
	const header = `"test","rps","avg_latency_ms","min_latency_ms","p50_latency_ms","p95_latency_ms","p99_latency_ms","max_latency_ms"`
	for _, tt := range []struct {
		name, text string
		want       Summary
		fails      string
	}{
		{"a table", header + "\n" + `"SET","78554.59","0.567","0.160","0.487","0.879","1.559","67.711"` + "\n",
			Summary{78554.59, 0.567, 0.487, 0.879, 1.559, 67.711}, ""},
		{"complaints before it", "WARNING: Could not fetch server CONFIG\n" + header + "\n" + `"GET","1.00","1","2","3","4","5","6"` + "\n",
			Summary{1, 1, 3, 4, 5, 6}, ""},
		{"no table", "Error from server: MOVED 1 127.0.0.1:1\n", Summary{}, "printed no table: Error from server"},
		{"two tests", header + "\n" + strings.Repeat(`"GET","1.00","1","2","3","4","5","6"`+"\n", 2), Summary{}, "printed 3 rows"},
		{"an old one", `"test","rps"` + "\n" + `"SET","1.00"` + "\n", Summary{}, "lacks columns"},
		{"nothing done", header + "\n" + `"SET","0.00","0","0","0","0","0","0"` + "\n", Summary{}, "lacks columns"},
	} {
		got, err := parseSummary(tt.text)
		if tt.fails != "" {
			if err == nil || !strings.Contains(err.Error(), tt.fails) {
				t.Errorf("%s: %v, want %q", tt.name, err, tt.fails)
			}
			continue
		}
		if err != nil || *got != tt.want {
			t.Errorf("%s: %+v, %v, want %+v", tt.name, got, err, tt.want)
		}
	}
}
