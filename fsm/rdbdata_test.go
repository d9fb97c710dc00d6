//go:build integration

package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// store is a real server or a Machine.
type store struct {
	t    *testing.T
	send func(args [][]byte) []byte
	dir  string // of a server
	rig  *rig   // of a Machine
}

func machineStore(t *testing.T) *store {
	r, db := newRig(t), 0
	r.now = time.Now().UnixMilli()
	return &store{t: t, rig: r, send: func(args [][]byte) []byte {
		if string(args[0]) == "SELECT" {
			db, _ = strconv.Atoi(string(args[1]))
			return []byte("+OK\r\n")
		}
		w, p := resp.NewWriter(2, nil), entry.Proposal{DB: db, Commands: []entry.Command{{Args: args}}}
		r.index++
		r.m.Apply(Position{Index: r.index, Term: 1}, &entry.Batch{Version: feature.Newest, ID: r.index, Now: r.now, Proposals: []entry.Proposal{p}}, []*resp.Writer{w})
		return w.Bytes()
	}}
}

// try returns the reply to a command, as bytes.
func (s *store) try(args ...any) []byte {
	var list [][]byte
	for _, arg := range args {
		switch arg := arg.(type) {
		case []byte:
			list = append(list, bytes.Clone(arg))
		case []string:
			for _, word := range arg {
				list = append(list, []byte(word))
			}
		default:
			list = append(list, fmt.Append(nil, arg))
		}
	}
	return s.send(list)
}

// do is try for a command that must not fail. It returns the numbers and strings in the reply.
func (s *store) do(args ...any) []string {
	s.t.Helper()
	reply := s.try(args...)
	if reply[0] == '-' {
		s.t.Fatalf("%.60q: %s", args, reply)
	}
	return leaves(reply)
}

func leaves(reply []byte) (all []string) {
	if elements, is := realredis.Elements(reply); is {
		for _, e := range elements {
			all = append(all, leaves(e)...)
		}
		return all
	}
	line, rest, _ := bytes.Cut(reply, []byte("\r\n"))
	if len(rest) > 0 {
		return []string{string(rest[:len(rest)-2])}
	}
	return []string{string(line[1:])}
}

const farOff = 4_000_000_000_000

// generateStream creates a stream with deleted entries at both ends and in the middle, some of them
// pending.
func (s *store) generateStream(key string, n int, pair func(int) []string) {
	for i := range n + 2 {
		fields := []string{"same", pair(i)[0]}
		if i%3 == 1 {
			fields = items(2, pair)
		}
		s.do("XADD", key, fmt.Sprint(i+1, "-1"), fields)
	}
	s.do("XGROUP", "CREATE", key, "g", 0)
	s.do("XGROUP", "CREATE", key, "late", "$")
	s.do("XGROUP", "CREATECONSUMER", key, "g", "idle")
	s.do("XREADGROUP", "GROUP", "g", "ann", "COUNT", 2, "STREAMS", key, ">")
	s.do("XREADGROUP", "GROUP", "g", "bob", "COUNT", 150, "STREAMS", key, ">")
	s.do("XCLAIM", key, "g", "bob", 0, "2-1")
	s.do("XDEL", key, "4-1", fmt.Sprint(n+2, "-1"))
	s.do("XTRIM", key, "MINID", n/4+2)
}

// content describes every key. Redis 6.2 reports only whether a key expires, not when.
func (s *store) content(exactTimes bool) map[string]string {
	all := map[string]string{}
	for _, db := range []int{0, 15} {
		s.do("SELECT", db)
		for _, key := range s.do("KEYS", "*") {
			expires := fmt.Sprint(s.do("PTTL", key)[0] != "-1")
			if exactTimes {
				expires = s.do("PEXPIRETIME", key)[0]
			}
			text := []byte(expires)
			for _, part := range s.value(key) { // quoting them all would take most of a test's time
				text = append(append(strconv.AppendInt(append(text, ' '), int64(len(part)), 10), ':'), part...)
			}
			all[fmt.Sprint(db, " ", key)] = string(text)
		}
	}
	return all
}

func (s *store) value(key string) (v []string) {
	switch s.do("TYPE", key)[0] {
	case "string":
		return s.do("GET", key)
	case "list":
		return s.do("LRANGE", key, 0, -1)
	case "set":
		return slices.Sorted(slices.Values(s.do("SMEMBERS", key)))
	case "zset":
		v = s.do("ZRANGE", key, 0, -1, "WITHSCORES")
		for i := 1; i < len(v); i += 2 { // the servers write different digits
			score, _ := strconv.ParseFloat(v[i], 64)
			v[i] = fmt.Sprint(score)
		}
		return v
	case "hash":
		for pair := range slices.Chunk(s.do("HGETALL", key), 2) {
			v = append(v, pair[0]+"="+pair[1])
		}
		slices.Sort(v)
		times := s.try("HPEXPIRETIME", key, "FIELDS", 3, "a", "b", "c")
		if times[0] != '-' && bytes.Contains(times, []byte(":4")) {
			v = append(v, leaves(times)...)
		}
		return v
	}
	// Omit the stream fields that describe storage or vary by version.
	left := []string{"radix-tree-keys", "radix-tree-nodes", "max-deleted-entry-id", "entries-added", "recorded-first-entry-id",
		"entries-read", "lag", "active-time", "nacked-count", "idmp-duration", "idmp-maxsize", "pids-tracked", "iids-tracked", "iids-added", "iids-duplicates"}
	full := s.do("XINFO", "STREAM", key, "FULL", "COUNT", 0)
	for i := 0; i < len(full); i++ {
		if slices.Contains(left, full[i]) {
			i++
		} else {
			v = append(v, full[i])
		}
	}
	return v
}

func sameContent(t *testing.T, what string, got, want map[string]string) {
	t.Helper()
	if len(got) != len(want) || len(want) == 0 {
		t.Errorf("%s: %d keys, want %d", what, len(got), len(want))
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		a, b := got[key], want[key]
		for len(a) > 80 && len(b) > 80 && a[:80] == b[:80] {
			a, b = a[40:], b[40:]
		}
		if a != b {
			t.Errorf("%s: key %q:\n got %.200q\nwant %.200q", what, key, a, b)
		}
	}
}
