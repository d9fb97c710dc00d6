//go:build integration

package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// expire leaves more expired keys and fields stored than one entry removes.
func (r *fileRig) expire() {
	for i := range 1000 {
		r.write(2, "SET", fmt.Sprint("relative", i), "v", "PX", "10")
		r.write(2, "SET", fmt.Sprint("absolute", i), "v", "PXAT", fmt.Sprint(r.now+day+10))
		r.write(3, "HSET", fmt.Sprint("fields", i), "f", "v", fmt.Sprint("f", strings.Repeat("g", i%2)), "v")
		r.write(3, "HPEXPIRE", fmt.Sprint("fields", i), "10", "FIELDS", "1", "f")
	}
	r.now += 10
	r.write(0, "DEL", "nothing")
	if due := r.m.Stats().Databases; due[2].Due == 0 || due[3].Due == 0 {
		r.t.Fatalf("what has expired was removed: %v", due)
	}
}

// loadRDB loads a file into a real server, and returns the server's reply and a query function.
func loadRDB(t *testing.T, ref *realredis.Reference, file []byte) (loaded string, ask func(line string) string) {
	dir := t.TempDir()
	c := ref.Run(t, "--dir", dir, "--sanitize-dump-payload", "yes").Client(t)
	ask = func(line string) string {
		reply, err := c.Do(words(line))
		realredis.Must(t, err)
		return string(reply)
	}
	realredis.Must(t, os.WriteFile(filepath.Join(dir, "dump.rdb"), file, 0o600))
	return ask("DEBUG RELOAD NOSAVE"), ask
}

// Both real servers load the file and end up with the same data.
func TestRDBLoads(t *testing.T) {
	r := newFileRig(t, 7)
	reads := [...][]string{0: r.fill(0), 1: r.fill(1), 15: r.fill(15)}
	r.write(0, "FUNCTION", "LOAD", fileLibrary)
	r.expire()
	file := r.file(rdbfile.All)
	for _, ref := range []*realredis.Reference{realredis.Former, realredis.Followed} {
		t.Run(ref.Name, func(t *testing.T) {
			loaded, ask := loadRDB(t, ref, file)
			if loaded != "+OK\r\n" || ask("FCALL answer 0") != ":42\r\n" {
				t.Fatalf("loading: %q; the function: %q", loaded, ask("FCALL answer 0"))
			}
			for db, lines := range reads {
				ask(fmt.Sprint("SELECT ", db))
				if db == 0 {
					lines = append(lines, "DEBUG DIGEST")
				}
				for _, line := range append(lines, "DBSIZE") {
					got, want := ask(line), r.ask(db, line)
					if _, after, is := strings.Cut(got, "last-generated-id"); is { // the earlier fields describe the server's storage
						got = after
						_, want, _ = strings.Cut(want, "last-generated-id")
					}
					if got != want {
						t.Errorf("database %d: %s: the real server has %.200q, we have %.200q", db, line, got, want)
					}
				}
			}
			ask("SELECT 0")
			if want := fmt.Sprintf("ann\r\n:%d\r\n", r.now-10+day); !strings.Contains(ask("XINFO STREAM stream5x30 FULL"), want) {
				t.Errorf("no entry was delivered at the wall clock's time %q", want)
			}
		})
	}
	r.m = r.copy()
	if !bytes.Equal(r.file(rdbfile.All), file) {
		t.Error("another replica writes other bytes")
	}
}

// Field deadlines are never dropped silently. The file uses a version that supports them, and older
// servers reject it.
func TestRDBTimedHash(t *testing.T) {
	r := newFileRig(t, 1)
	r.write(0, "HSET", "h", "f", "v", "g", "w")
	r.write(0, "HPEXPIRE", "h", "5000", "FIELDS", "1", "f")
	file := r.file(rdbfile.All)
	dump, err := resp.Parse([]byte(r.ask(0, "DUMP h")))
	realredis.Must(t, err)
	payload := []byte(dump.Str)
	if o, err := rdb.Decode(payload, 1<<20); err != nil || o.Expires[0] != r.now+day+5000 {
		t.Fatal(o, err)
	}
	key := append([]byte{payload[0], 1, 'h'}, payload[1:len(payload)-10]...)
	if !bytes.HasPrefix(file, []byte("REDIS0012")) || !bytes.Contains(file, key) {
		t.Errorf("%q is not of version 12, or lacks %q", file, key)
	}
	for _, ref := range []*realredis.Reference{realredis.Former, realredis.Followed} {
		if loaded, _ := loadRDB(t, ref, file); loaded[0] != '-' {
			t.Errorf("%s: %q", ref.Name, loaded)
		}
	}
	r.write(0, "HPERSIST", "h", "FIELDS", "1", "f")
	if file := r.file(rdbfile.All); !bytes.HasPrefix(file, []byte("REDIS0010")) {
		t.Errorf("without the time: %q", file)
	}
}

// WriteTo copies no large values, is unaffected by concurrent writes, and stops at the first error.
func TestRDBIsStreamed(t *testing.T) {
	const n = 30_000
	r := newFileRig(t, 1)
	member := func(i int) []string { return []string{fmt.Sprint(i, "-", r.Uint64(), r.Uint64(), r.Uint64())} }
	pair := func(i int) []string { return append([]string{fmt.Sprint(i)}, member(i)...) }
	r.write(0, items(n, member, "RPUSH", "list")...)
	r.write(0, items(n, member, "SADD", "set")...)
	r.write(0, items(n, pair, "HSET", "hash")...)
	r.write(0, items(n, pair, "ZADD", "zset")...)
	r.write(0, items(n, pair, "MSET")...)
	r.write(0, "SETRANGE", "string", "8000000", "x")
	r.write(0, "RPUSH", "one", strings.Repeat("x", 4<<20))
	want := r.file(rdbfile.All)
	s := r.m.Snapshot()
	defer s.Release()

	if took := allocatedBy(func() { _, _ = plainRDB(s, rdbfile.All).WriteTo(io.Discard) }, 1); took > 1<<20 {
		t.Errorf("a file of %d bytes took %d of memory", len(want), took)
	}

	var got []byte
	_, err := plainRDB(s, rdbfile.All).WriteTo(writerFunc(func(b []byte) error {
		got = append(got, b...)
		at := fmt.Sprint(r.IntN(n / 2))
		r.do("LSET list "+at+" x", "SPOP set", "HDEL hash "+at, "ZPOPMIN zset", "DEL "+at, "SETRANGE string 7999999 "+at)
		return nil
	}))
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("writes have changed the file (%v)", err)
	}

	full, calls := errors.New("full"), 0
	_, err = plainRDB(s, rdbfile.All).WriteTo(writerFunc(func([]byte) error { calls++; return full }))
	if err != full || calls != 1 {
		t.Errorf("%v after %d writes", err, calls)
	}
}
