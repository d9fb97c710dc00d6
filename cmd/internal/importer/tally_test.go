package importer

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb"
)

func TestLoadRepairsStreamsAndCountsOnlyStoredKeys(t *testing.T) {
	var file bytes.Buffer
	f := rdb.NewFile(&file, rdb.Oldest, false)
	f.Library([]byte("no library"))
	f.Database(0, 3, 0)
	f.String(rdb.Key{Name: []byte("good")}, []byte("v"))
	f.Set(rdb.Key{Name: []byte("bad")}, 2, func(fn func([]byte) bool) {
		fn([]byte("twice"))
		fn([]byte("twice"))
	})
	s, id, text := f.Stream(rdb.Key{Name: []byte("s")}, 1), rdb.ID{MS: 1}, [][]byte{[]byte("x")}
	s.Node(&rdb.StreamNode{First: id, Last: id, Total: 1, Fields: text, Entries: []rdb.StreamEntry{{ID: id, Same: true, Items: text}}})
	s.Head(&rdb.StreamHead{Length: 5, Last: id, First: id, EntriesAdded: 5}, 0)
	f.Aux("lua", "no script")
	if _, err := f.Close(); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	run := NewLocal(fsm.New())
	load := Load{Out: &out, To: run, DB: client.AllDatabases}
	if err := load.RDB(t.Context(), "file", &file, 0); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "failed commands: 3") {
		t.Errorf("got error %v, want three failed commands", err)
	}
	for _, want := range []string{"Loaded 2 keys", `the stream "s" in database 0 has a stored length of 5`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
	if got := run(client.Args("XTRIM", "s", "MAXLEN", "0")); string(got) != ":1\r\n" {
		t.Errorf("XTRIM replies %q, want 1", got)
	}
}
