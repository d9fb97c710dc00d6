package importer

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// splitEvery makes offline loads split values at the given size until the test ends.
func splitEvery(t *testing.T, size int) {
	was := splitDivisor
	t.Cleanup(func() { splitDivisor = was })
	splitDivisor = int64(memoryShare(int64(size)))
}

func newOffline(t *testing.T) (*fsm.Machine, Local) {
	m, err := fsm.Bootstrap("test", system.Member{ID: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	return m, NewLocal(m)
}

// longValuesFile returns an RDB file with a list and two streams that have several nodes each.
func longValuesFile(t *testing.T, target string) []byte {
	m, run := newOffline(t)
	lines := []string{"SET plain 1"}
	for i := 1; i <= 450; i++ {
		lines = append(lines, fmt.Sprintf("RPUSH list element%d %[1]d", i), fmt.Sprintf("XADD {s}tream %d-1 f%d %[1]d", i, i%2), fmt.Sprintf("XADD log %d f v", i))
	}
	lines = append(lines, "PEXPIREAT list 99999999999999", "XGROUP CREATE {s}tream new 0", "XGROUP CREATE {s}tream done $", "XGROUP CREATE {s}tream busy 0",
		"XREADGROUP GROUP busy worker COUNT 150 STREAMS {s}tream >", "XGROUP CREATECONSUMER {s}tream busy idle", "XACK {s}tream busy 7-1",
		"XDEL {s}tream 1-1 120-1 450-1", "XTRIM log MAXLEN 333")
	if target == "" {
		lines = append(lines, "XADD log IDMP producer first * f v", "XNACK {s}tream busy FAIL IDS 1 9-1")
	}
	for _, line := range lines {
		if reply := run(client.Args(strings.Fields(line)...)); reply[0] == '-' {
			t.Fatalf("%s: %s", line, reply)
		}
	}
	var file bytes.Buffer
	format, _ := rdbfile.ParseTarget(target)
	backup, err := m.Snapshot().RDB(rdbfile.Options{Content: rdbfile.All, For: format})
	if err == nil {
		_, err = backup.WriteTo(&file)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// quicklistFile returns an RDB file without a checksum, whose list is in nodes as Redis writes it.
func quicklistFile() []byte {
	const footer = 10
	payload := rdb.ListPayload(nil, 7, func(fn func([]byte) bool) {
		for i := 0; i < 1000 && fn(fmt.Append(nil, "element", i)); i++ {
		}
	})
	return slices.Concat([]byte("REDIS0010"), payload[:1], []byte("\x04list"), payload[1:len(payload)-footer], []byte{0xff}, make([]byte, 8))
}

var nodeCounts = regexp.MustCompile(`radix-tree-(keys|nodes)\r\n:\d+`)

// describeLongValues returns the names of the keys in database 0, and all that clients can see of its lists and streams.
func describeLongValues(run Local) (lines []string) {
	keys, _ := resp.Parse(run(client.Args("KEYS", "*")))
	for _, key := range keys.Elems {
		name := key.Text()
		stream := nodeCounts.ReplaceAll(run(client.Args("XINFO", "STREAM", name, "FULL", "COUNT", "0")), nil)
		lines = append(lines, fmt.Sprintf("%q %q %q %q", name, run(client.Args("PEXPIRETIME", name)), run(client.Args("LRANGE", name, "0", "-1")), stream))
	}
	slices.Sort(lines)
	return lines
}

// loadOffline returns the result of a load, with its report.
func loadOffline(t *testing.T, l Load, file []byte) (report string, err error) {
	var out strings.Builder
	l.Out, l.DB = &out, client.AllDatabases
	err = l.RDB(t.Context(), "file", bytes.NewReader(file), 0)
	return regexp.MustCompile(` in [0-9.]+ ?[a-zµ]+\.`).ReplaceAllString(out.String(), ""), err
}

func hasParts(file []byte) bool {
	records, err := rdbfile.NewReader(bytes.NewReader(file))
	for err == nil {
		var r *rdb.Record
		records.SplitAt = 1
		if r, err = records.Next(); err == nil && r.Part != rdb.Whole {
			return true
		}
	}
	return false
}

func TestValuesInPartsEqualWholeValues(t *testing.T) {
	files := map[string][]byte{"newest": longValuesFile(t, ""), "redis-6.2": longValuesFile(t, "redis-6.2"), "quicklist": quicklistFile()}
	for name, file := range files {
		if !hasParts(file) {
			t.Fatalf("%s has no value to split", name)
		}
		_, whole := newOffline(t)
		wantReport, wantErr := loadOffline(t, Load{To: whole, Replace: true}, file)
		want := describeLongValues(whole)
		for _, size := range []int{1, 3000} {
			t.Run(fmt.Sprint(name, "/", size), func(t *testing.T) {
				splitEvery(t, size)
				_, split := newOffline(t)
				if report, err := loadOffline(t, Load{To: split, Replace: size == 1}, file); report != wantReport || fmt.Sprint(err) != fmt.Sprint(wantErr) {
					t.Fatalf("got %q, %v; want %q, %v", report, err, wantReport, wantErr)
				}
				got := describeLongValues(split)
				for i := range min(len(got), len(want)) {
					if g, w := got[i], want[i]; g != w {
						at := 0
						for at < min(len(g), len(w)) && g[at] == w[at] {
							at++
						}
						t.Fatalf("%.30s:\n got %.200s\nwant %.200s", w, g[max(at-100, 0):], w[max(at-100, 0):])
					}
				}
				if len(got) != len(want) {
					t.Errorf("got %d keys, want %d", len(got), len(want))
				}
			})
		}
	}
}

func TestValueInPartsKeepsAnExistingKey(t *testing.T) {
	splitEvery(t, 1000)
	_, run := newOffline(t)
	run(client.Args("SET", "list", "mine"))
	report, err := loadOffline(t, Load{To: run, KeepExisting: true}, longValuesFile(t, ""))
	if err != nil || !strings.Contains(report, "Loaded 3 keys") || !strings.Contains(report, "Kept 1 key") {
		t.Errorf("got %q, %v", report, err)
	}
	if got := string(run(client.Args("GET", "list"))) + string(run(client.Args("TTL", "list"))) + string(run(client.Args("DBSIZE"))); got != "$4\r\nmine\r\n:-1\r\n:4\r\n" {
		t.Errorf("got %q", got)
	}
}

func TestIncompleteValueNeverGetsItsName(t *testing.T) {
	splitEvery(t, 100)
	var file bytes.Buffer
	f := rdb.NewFile(&file, 0, false)
	f.Database(0, 1, 0)
	f.List(rdb.Key{Name: []byte("list")}, 1000, func(fn func([]byte) bool) {
		for i := 0; i < 1000 && fn(fmt.Appendf(nil, "element%d", i)); i++ {
		}
	})
	if _, err := f.Close(); err != nil {
		t.Fatal(err)
	}
	temporary := string(temporaryName([]byte("list")))
	if resp.Slot([]byte(temporary)) != resp.Slot([]byte("list")) {
		t.Errorf("%s is in another slot", temporary)
	}

	_, run := newOffline(t)
	if _, err := loadOffline(t, Load{To: run}, file.Bytes()[:file.Len()/2]); !errors.Is(err, rdb.ErrTruncated) || string(run(client.Args("EXISTS", "list"))) != ":0\r\n" {
		t.Errorf("from a truncated file: %v, and the keys %q", err, run(client.Args("KEYS", "*")))
	}
	evicting := func(args [][]byte) []byte {
		defer run(client.Args("DEL", temporary))
		return run(args)
	}
	if _, err := loadOffline(t, Load{To: Local(evicting)}, file.Bytes()); !errors.Is(err, ErrIncomplete) || string(run(client.Args("DBSIZE"))) != ":0\r\n" {
		t.Errorf("with eviction: %v, and the keys %q", err, run(client.Args("KEYS", "*")))
	}
}

func TestDryRunCountsAValueInPartsOnce(t *testing.T) {
	splitEvery(t, 1000)
	refuse := func([][]byte) []byte { panic(io.ErrClosedPipe) }
	if report, err := loadOffline(t, Load{To: Local(refuse), DryRun: true, Replace: true}, longValuesFile(t, "")); err != nil || !strings.Contains(report, "has 4 keys") {
		t.Errorf("got %q, %v", report, err)
	}
}
