package importer

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/system"
)

const heldClusterID = "c89fe70f-540d-479f-a303-f48315c4169a"

// loadHeld checks a file as for an empty running cluster, and sends what the check has held to l.To.
func loadHeld(t *testing.T, l *Load, file *bytes.Reader) error {
	t.Helper()
	defer l.begin(0)()
	if err := l.connect(t.Context(), "file file"); err != nil {
		t.Fatal(err)
	}
	l.targets = targets{{Group: Group{Cluster: &Cluster{id: heldClusterID}}, empty: true}}
	l.held, l.conv.offline = l.newHeldFile(), true // as in Load.RDB
	c := &fileCheck{Load: l, ctx: t.Context(), file: file, size: newSizer().bound}
	if err := c.eachKey(l.held, func(*target, sizedKey) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if !l.held.complete() {
		return nil
	}
	if err := l.w.open(system.SharedImport, false); err != nil {
		t.Fatal(err)
	}
	if err := l.sendHeld(l.held, time.Now().UnixMilli()); err != nil {
		t.Fatal(err)
	}
	return l.finish(time.Now())
}

func TestHeldKeysArriveInTheClustersOrder(t *testing.T) {
	m, err := fsm.Bootstrap(heldClusterID, system.Member{ID: "n"})
	if err != nil {
		t.Fatal(err)
	}
	var sent []string
	run := NewLocal(m)
	load := &Load{Out: io.Discard, DB: client.AllDatabases, Spare: 64 << 20, To: Local(func(args [][]byte) []byte {
		if string(args[1]) == "RUN" {
			eachCommand(t, args[6], func(args [][]byte) { sent = append(sent, string(args[1])) })
		}
		return run(args)
	})}
	const keys = 20_000
	if err := loadHeld(t, load, stringFile(t, keys)); err != nil {
		t.Fatal(err)
	}
	stored := slices.DeleteFunc(strings.Fields(string(run(client.Args("KEYS", "*")))), func(s string) bool { return s[0] != 'k' })
	if len(sent) != keys || !slices.Equal(sent, stored) {
		t.Errorf("sent %d keys and stored %d; want %d, in the same order", len(sent), len(stored), keys)
	}
}

func TestHeldFileStaysWithinSpareMemory(t *testing.T) {
	for spare, want := range map[int64]bool{0: false, 1 << 20: false, 16 << 20: true} {
		load := &Load{Out: io.Discard, DB: client.AllDatabases, Spare: spare, To: NewLocal(fsm.New())}
		if err := loadHeld(t, load, stringFile(t, 10_000)); err != nil || load.held.complete() != want {
			t.Errorf("with %d bytes: held = %v, %v; want %v", spare, load.held.complete(), err, want)
		}
	}
}

// mixedFile returns an RDB file with each kind of record that a heldFile treats differently.
func mixedFile(t *testing.T) *bytes.Reader {
	var file bytes.Buffer
	key := func(name string) rdb.Key { return rdb.Key{Name: []byte(name)} }
	f := rdb.NewFile(&file, rdb.Oldest, false)
	f.Aux("note", "text")
	f.Library([]byte("#!lua name=lib\nredis.register_function('one', function() return 1 end)"))
	f.Database(0, 7, 1)
	f.String(key("a:new"), []byte("new"))
	f.String(key("a:exists"), []byte("new"))
	f.String(key("b:other"), []byte("new"))
	f.String(rdb.Key{Name: []byte("a:expired"), Expires: 1}, []byte("new"))
	f.String(key("a:large"), make([]byte, 2*stepSize))
	f.Set(key("a:corrupt"), 2, slices.Values([][]byte{[]byte("twice"), []byte("twice")}))
	s, id, text := f.Stream(key("a:stream"), 1), rdb.ID{MS: 1}, [][]byte{[]byte("x")}
	s.Node(&rdb.StreamNode{First: id, Last: id, Total: 1, Fields: text, Entries: []rdb.StreamEntry{{ID: id, Same: true, Items: text}}})
	s.Head(&rdb.StreamHead{Length: 5, Last: id, First: id, EntriesAdded: 5}, 0)
	f.Database(3, 1, 0)
	f.String(key("a:new"), []byte("third"))
	f.Database(fsm.MaxDatabases, 1, 0)
	f.String(key("a:skipped"), []byte("new"))
	if _, err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return bytes.NewReader(file.Bytes())
}

func TestHeldFileLoadsLikeAStreamedFile(t *testing.T) {
	for name, options := range map[string]Load{
		"all":      {DB: client.AllDatabases},
		"replace":  {DB: client.AllDatabases, Replace: true},
		"prefix":   {DB: client.AllDatabases, Prefix: "a:"},
		"database": {DB: 3},
		"no keys":  {DB: client.AllDatabases, NoKeys: true},
	} {
		outcome := func(send func(*Load) error) string {
			var out strings.Builder
			m, l := fsm.New(), options
			applyLocally(m, 0, client.Args("SET", "a:exists", "old"))
			l.To, l.Out, l.Spare = NewLocal(m), &out, 16<<20
			l.OnAux = func(name, value string) { fmt.Fprintln(&out, name, value) }
			fmt.Fprintln(&out, send(&l))
			for _, line := range []string{"KEYS *", "MGET a:new a:exists", "STRLEN a:large", "XLEN a:stream", "FUNCTION LIST"} {
				args := client.Args(strings.Fields(line)...)
				fmt.Fprintf(&out, "%q %q\n", applyLocally(m, 0, args), applyLocally(m, 3, args))
			}
			return elapsed.ReplaceAllString(out.String(), "")
		}
		got := outcome(func(l *Load) error { return loadHeld(t, l, mixedFile(t)) })
		want := outcome(func(l *Load) error { return l.RDB(t.Context(), "file", mixedFile(t), 0) })
		if got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	}
}

var elapsed = regexp.MustCompile(` in [0-9.]+[mµ]?s`)
