package importer

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
)

func TestSizer(t *testing.T) {
	s, conv := newSizer(), converter{out: newReporter(io.Discard)}
	for _, line := range []string{
		"SET k abcde", "SET k 12345", "SET k abcde EX 1000", "SETRANGE k 100000 x", "HSET k f v", "SADD k 1 2 3", "ZADD k 1 a", "XADD k 1 f v",
		"RPUSH k" + strings.Repeat(" compressible", 10000),
	} {
		var file bytes.Buffer
		m := fsm.New()
		applyLocally(m, 0, client.Args(strings.Fields(line)...))
		backup, _ := m.Snapshot().RDB(rdbfile.Options{Content: rdbfile.Keys})
		_, _ = backup.WriteTo(&file)
		records, err := rdb.NewReader(&file)
		var r *rdb.Record
		for err == nil && (r == nil || r.What != rdb.Value) {
			r, err = records.Next()
		}
		if err != nil {
			t.Fatal(err)
		}
		c, _ := conv.key(r)
		loaded := fsm.New()
		applyLocally(loaded, 0, c.Args)
		if want := loaded.Bytes(); want == 0 || s.exact(c) != want || s.bound(c) < want {
			t.Errorf("%.30s: got %d, at most %d; want %d", line, s.exact(c), s.bound(c), want)
		}
	}
}
