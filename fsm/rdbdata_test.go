package fsm

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/realredis"
)

// store is a real server or a Machine, between which data moves.
type store struct {
	t    *testing.T
	send func(args [][]byte) []byte
	dir  string // of a server
	rig  *rig   // of a Machine
}

func serverStore(t *testing.T, ref *realredis.Reference, flags ...string) *store {
	server := ref.Run(t, append([]string{"--sanitize-dump-payload", "yes"}, flags...)...)
	c := server.Client(t)
	return &store{t: t, dir: server.Dir, send: func(args [][]byte) []byte {
		reply, err := c.Do(args)
		realredis.Must(t, err)
		return reply
	}}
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
		r.m.Apply(Position{Index: r.index, Term: 1}, &entry.Batch{Version: entry.Version, ID: r.index, Now: r.now, Proposals: []entry.Proposal{p}}, []*resp.Writer{w})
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

func (s *store) has(command string) bool { return s.do("COMMAND", "INFO", command)[0] != "-1" }

const farOff = 4_000_000_000_000

// generate makes all types in all encodings that the server has.
func (s *store) generate(db int) {
	g := &fileRig{Rand: rand.New(rand.NewPCG(uint64(db), 3))}
	s.do("SELECT", db)
	for _, size := range []struct{ n, longest int }{{1, 0}, {5, 30}, {100, 30}, {700, 30}, {3, 20_000}} {
		name := fmt.Sprint(size.n, "x", size.longest)
		one := func(int) []string { return []string{g.text(size.longest)} }
		pair := func(int) []string { return []string{g.text(size.longest), g.text(size.longest)} }
		score := func(int) []string { return []string{fmt.Sprint(g.NormFloat64() * 1e9), g.text(size.longest)} }
		s.do("SET", "string"+name, one(0))
		s.do("LPUSH", "list"+name, items(size.n, one))
		s.do("SADD", "set"+name, items(size.n, one))
		s.do("SADD", "ints"+name, items(size.n, func(int) []string { return []string{fmt.Sprint(g.Int64() >> g.IntN(64))} }))
		s.do("HSET", "hash"+name, items(size.n, pair))
		s.do("ZADD", "zset"+name, items(size.n, score, "inf", "top", "-inf", "bottom", "5e-324", "tiny", "1.7976931348623157e308", "huge", "7", "7"))
		s.generateStream("stream"+name, size.n, pair)
		if s.has("HPEXPIREAT") {
			s.do("HSET", "timed"+name, items(size.n, pair, "a", "1", "b", "2", "c", "3"))
			s.do("HPEXPIREAT", "timed"+name, farOff+g.IntN(day), "FIELDS", 1, "a")
			s.do("HPEXPIREAT", "timed"+name, farOff+g.IntN(day), "FIELDS", 1, "c")
		}
		for _, kind := range []string{"string", "list", "set", "hash", "zset", "stream"} {
			if g.IntN(2) == 0 {
				s.do("PEXPIREAT", kind+name, farOff+g.IntN(day))
			}
		}
	}
	for n := 16376; n < 16381; n++ { // where an entry of a listpack needs one more byte for its length
		s.do("RPUSH", "edges", strings.Repeat("e", n))
		s.do("XADD", "edge stream", "*", "f", strings.Repeat("e", n))
	}
	s.do("RPUSH", "long list", items(3000, func(i int) []string { return []string{fmt.Sprint("element ", i)} }))
	s.do("MSET", "", "", 12, -128, "int16", 30000, "int32", -2147483648, "int64", 1<<40, "\xff\x00\r\n", "007")
	s.do("SETRANGE", "sparse", 1_200_000, "x")
	s.do("PFADD", "hll", "a", "b")
	s.do("XGROUP", "CREATE", "never filled", "g", "$", "MKSTREAM")
	s.generateStream("emptied", 5, func(int) []string { return []string{"f", "v"} })
	s.do("XTRIM", "emptied", "MAXLEN", 0)
	s.generateOddStreams()
}

// generateOddStreams makes what a server keeps although it looks like damage.
func (s *store) generateOddStreams() {
	for _, key := range []string{"dead node", "set back", "odd group"} {
		for i := range 3 {
			s.do("XADD", key, i+1, "f", "v")
		}
		s.do("XDEL", key, 3)
	}
	s.do("XTRIM", "dead node", "MINID", 3)
	if s.try("XSETID", "set back", 2)[0] != '-' { // which only Redis 6.2 allows
		s.do("XADD", "set back", "2-5", "f", "behind a deleted entry with a higher ID")
	}
	s.do("XGROUP", "CREATE", "odd group", "", "999-9")
	s.do("XCLAIM", "odd group", "", "", 0, 1, "FORCE", "TIME", 5, "RETRYCOUNT", 0)
	s.do("XADD", "highest", "1-18446744073709551615", "", "")
	s.do("XADD", "highest", "18446744073709551615-0", "", "")
}

// generateStream leaves deleted entries at both ends and between, of which some are pending.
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

// content describes every key. Redis 6.2 cannot tell when a key expires, only that it does.
func (s *store) content(exactTimes bool) map[string]string {
	all := map[string]string{}
	for _, db := range []int{0, 15} {
		s.do("SELECT", db)
		for _, key := range s.do("KEYS", "*") {
			expires := fmt.Sprint(s.do("PTTL", key)[0] != "-1")
			if exactTimes {
				expires = s.do("PEXPIRETIME", key)[0]
			}
			all[fmt.Sprint(db, " ", key)] = fmt.Sprintf("%s %q", expires, s.value(key))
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
	// Of a stream, what is left out tells how it is stored, or is not in all versions.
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
			t.Errorf("%s: key %q:\n got %.200s\nwant %.200s", what, key, a, b)
		}
	}
}

// save returns a server's file.
func (s *store) save() []byte {
	s.do("SAVE")
	file, err := os.ReadFile(filepath.Join(s.dir, "dump.rdb"))
	realredis.Must(s.t, err)
	return file
}

// reload gives a server the data of a file in place of its own.
func (s *store) reload(file []byte) {
	realredis.Must(s.t, os.WriteFile(filepath.Join(s.dir, "dump.rdb"), file, 0o600))
	s.do("DEBUG", "RELOAD", "NOSAVE")
}

// load writes what a file has by commands, and returns a line for each thing that is not kept.
func (s *store) load(file []byte) (notes []string) {
	s.t.Helper()
	r, err := rdb.NewReader(bytes.NewReader(file))
	realredis.Must(s.t, err)
	for {
		rec, err := r.Next()
		if err == io.EOF {
			slices.Sort(notes)
			return notes
		}
		realredis.Must(s.t, err)
		s.do("SELECT", rec.DB)
		for _, loss := range rec.Lost {
			notes = append(notes, fmt.Sprintf("%s: %s", rec.Key, loss))
		}
		switch {
		case rec.What == rdb.Foreign:
			notes = append(notes, fmt.Sprintf("%s: %s", rec.Key, rec.Why))
		case rec.What == rdb.Library:
			s.do("FUNCTION", "LOAD", rec.Value)
		case rec.What != rdb.Value:
		case rec.Kind != rdb.String:
			s.do("RESTORE", rec.Key, rec.Expires, rec.Value, "ABSTTL")
		case rec.Expires != 0:
			s.do("SET", rec.Key, rec.Value, "PXAT", rec.Expires)
		default:
			s.do("SET", rec.Key, rec.Value)
		}
	}
}

// export returns a Machine's file.
func (s *store) export(o RDBOptions) ([]byte, *RDB, error) {
	snap := s.rig.m.Snapshot()
	defer snap.Release()
	o.Content = RDBAll
	file, err := snap.RDB(o)
	if err != nil {
		return nil, nil, err
	}
	var b bytes.Buffer
	_, err = file.WriteTo(&b)
	return b.Bytes(), file, err
}
