//go:build integration

package fsm

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func serverStore(t *testing.T, ref *realredis.Reference, flags ...string) *store {
	server := ref.Run(t, append([]string{"--sanitize-dump-payload", "yes"}, flags...)...)
	c := server.Client(t)
	return &store{t: t, dir: server.Dir, send: func(args [][]byte) []byte {
		reply, err := c.Do(args)
		realredis.Must(t, err)
		return reply
	}}
}

func (s *store) has(command string) bool { return s.do("COMMAND", "INFO", command)[0] != "-1" }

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

// generateOddStreams creates streams that look corrupt but that a real server accepts.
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

// load replays a file as commands, and returns a note for each item it skips.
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
func (s *store) export(o rdbfile.Options) ([]byte, *rdbfile.File, error) {
	snap := s.rig.m.Snapshot()
	defer snap.Release()
	o.Content = rdbfile.All
	file, err := snap.RDB(o)
	if err != nil {
		return nil, nil, err
	}
	var b bytes.Buffer
	_, err = file.WriteTo(&b)
	return b.Bytes(), file, err
}
