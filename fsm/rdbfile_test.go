package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// fileRig builds a keyspace for an RDB file. Its log time is far in the future, so a real server
// keeps every key, even one that should have been omitted. Its wall clock is a day ahead.
type fileRig struct {
	clockRig
	*rand.Rand
}

func newFileRig(t testing.TB, seed uint64) *fileRig {
	r := &fileRig{clockRig{newRig(t), day}, rand.New(rand.NewPCG(seed, 1))}
	r.now = 4_000_000_000_000
	return r
}

// write logs a command that must not fail.
func (r *fileRig) write(db int, args ...string) {
	r.t.Helper()
	c := entry.Command{}
	for _, a := range args {
		c.Args = append(c.Args, []byte(a))
	}
	if reply := r.apply(entry.Proposal{DB: db, Commands: []entry.Command{c}}); reply[0] == '-' {
		r.t.Fatalf("%.60q: %s", args, reply)
	}
}

// text returns a number, or compressible or incompressible bytes.
func (r *fileRig) text(longest int) string {
	if r.IntN(3) == 0 {
		return strconv.FormatInt(r.Int64()>>r.IntN(64)*int64(1-2*r.IntN(2)), 10)
	}
	b, letters := make([]byte, r.IntN(longest+1)), 1+255*r.IntN(2)
	for i := range b {
		b[i] = byte(r.IntN(letters))
	}
	return string(b)
}

// items returns first followed by n generated items.
func items(n int, make func(i int) []string, first ...string) []string {
	for i := range n {
		first = append(first, make(i)...)
	}
	return first
}

// fill creates every type in every encoding, and returns reads for what a digest does not cover.
func (r *fileRig) fill(db int) (reads []string) {
	for _, size := range []struct{ n, longest int }{{1, 0}, {5, 30}, {100, 30}, {700, 30}, {3, 20_000}, {2, 3 << 20}} {
		name := fmt.Sprint(size.n, "x", size.longest)
		one := func(int) []string { return []string{r.text(size.longest)} }
		pair := func(int) []string { return []string{r.text(size.longest), r.text(size.longest)} }
		r.write(db, items(1, one, "SET", "string"+name)...)
		r.write(db, items(size.n, one, "LPUSH", "list"+name)...)
		r.write(db, items(size.n, one, "SADD", "set"+name)...)
		r.write(db, items(size.n, func(int) []string { return []string{fmt.Sprint(r.Int64() >> r.IntN(64))} }, "SADD", "ints"+name)...)
		r.write(db, items(size.n, pair, "HSET", "hash"+name)...)
		// Redis 7.0's digest formats a score such as 0.1 differently.
		score := func(int) []string { return []string{fmt.Sprint(float64(r.IntN(999)-500) / 8), r.text(size.longest)} }
		r.write(db, items(size.n, score, "ZADD", "zset"+name, "inf", "top", "-inf", "bottom")...)
		s := "stream" + name
		for i := range size.n {
			r.write(db, items(1+r.IntN(2), pair, "XADD", s, fmt.Sprint(i+1, "-", r.IntN(9)))...)
		}
		r.write(db, "XGROUP", "CREATE", s, "g", "0")
		r.write(db, "XREADGROUP", "GROUP", "g", "ann", "COUNT", "2", "STREAMS", s, ">")
		r.write(db, "XREADGROUP", "GROUP", "g", "bob", "COUNT", "150", "STREAMS", s, ">")
		r.write(db, "XTRIM", s, "MAXLEN", fmt.Sprint(size.n*3/4))
		reads = append(reads, "XPENDING "+s+" g", "XINFO STREAM "+s)
		for _, kind := range []string{"string", "list", "set", "ints", "hash", "zset", "stream"} {
			switch r.IntN(3) {
			case 0:
				r.write(db, "PEXPIRE", kind+name, fmt.Sprint(day+r.IntN(day)))
			case 1:
				r.write(db, "PEXPIREAT", kind+name, fmt.Sprint(r.now+2*day+r.Int64N(day)))
			}
			reads = append(reads, "PEXPIRETIME "+kind+name)
		}
	}
	r.write(db, "SET", "", "")
	r.write(db, "SETRANGE", "sparse", "100000", "x")
	r.write(db, "SETRANGE", "long", "2000000", "x")
	r.write(db, "PFADD", "hll", "a", "b")
	return reads
}

func (r *fileRig) file(content rdbfile.Content) []byte {
	r.t.Helper()
	s := r.m.Snapshot()
	defer s.Release()
	var b bytes.Buffer
	if n, err := plainRDB(s, content).WriteTo(&b); err != nil || n != int64(b.Len()) {
		r.t.Fatalf("WriteTo = %d, %v; %d bytes written", n, err, b.Len())
	}
	return b.Bytes()
}

// ask returns our reply to a read, as bytes.
func (r *fileRig) ask(db int, line string) string {
	w := resp.NewWriter(2, nil)
	if err := r.m.Read(&entry.Proposal{DB: db, Commands: writes(line)}, r.now, w); err != nil {
		r.t.Fatal(err)
	}
	return string(w.Bytes())
}

const fileLibrary = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)"

func TestRDBContent(t *testing.T) {
	r := newFileRig(t, 1)
	r.write(0, "SET", "some key", "v")
	r.write(0, "FUNCTION", "LOAD", fileLibrary)
	for _, content := range []rdbfile.Content{0, rdbfile.Keys, rdbfile.Libraries, rdbfile.All} {
		file := string(r.file(content))
		if strings.Contains(file, "some key") != (content&rdbfile.Keys != 0) || strings.Contains(file, "#!lua") != (content&rdbfile.Libraries != 0) {
			t.Errorf("content %d: %q", content, file)
		}
		for _, want := range []string{"REDIS0010", "raftkv-cluster-id\x04test", "raftkv-index\xc0\x03", fmt.Sprint("raftkv-time-ms\x0d", r.now+day)} {
			if !strings.Contains(file, want) {
				t.Errorf("content %d: %q lacks %q", content, file, want)
			}
		}
	}
}

// writerFunc makes an io.Writer of a function.
type writerFunc func(b []byte) error

func (f writerFunc) Write(b []byte) (int, error) { return len(b), f(b) }

// A stream's entries and pending entries are written incrementally too.
func TestRDBWritesStreamIncrementally(t *testing.T) {
	r := newFileRig(t, 1)
	for range 20_000 {
		r.write(0, "XADD", "s", "*", "f", fmt.Sprint("v", r.Uint64()))
	}
	r.do("XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >")
	s := r.m.Snapshot()
	defer s.Release()
	longest := 0
	n, _ := plainRDB(s, rdbfile.All).WriteTo(writerFunc(func(b []byte) error { longest = max(longest, len(b)); return nil }))
	if n < 1<<20 || longest > 128<<10 {
		t.Errorf("%d of %d bytes were written at once", longest, n)
	}
}

// Applying entries concurrently does not change the file.
func TestRDBDuringApply(t *testing.T) {
	r, g := newRig(t), newGenerator(3)
	for round := range tier.Size(10, 30) {
		s := r.m.Snapshot()
		var want, got bytes.Buffer
		_, _ = plainRDB(s, rdbfile.All).WriteTo(&want)
		var writer sync.WaitGroup
		writer.Go(func() { _, _ = plainRDB(s, rdbfile.All).WriteTo(&got) })
		for range 20 {
			r.index++
			r.m.Apply(Position{Index: r.index, Term: 1}, g.batch(r.m), nil)
		}
		writer.Wait()
		s.Release()
		if !bytes.Equal(got.Bytes(), want.Bytes()) {
			t.Fatalf("round %d: the files differ at %d", round, difference(got.Bytes(), want.Bytes()))
		}
	}
}

// plainRDB returns the file for the default target, which supports everything.
func plainRDB(s *Snapshot, content rdbfile.Content) *rdbfile.File {
	file, err := s.RDB(rdbfile.Options{Content: content})
	if err != nil {
		panic(err)
	}
	return file
}
