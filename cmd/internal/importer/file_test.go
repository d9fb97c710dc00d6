package importer

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

func TestOnlyLocalAcceptsOversizedValues(t *testing.T) {
	defer func(was int) { maxStepSize = was }(maxStepSize)
	maxStepSize = 1 << 20
	element := make([]byte, maxStepSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(element)
	var file bytes.Buffer
	m := fsm.New()
	NewLocal(m)([][]byte{[]byte("RPUSH"), []byte("large"), element, element})
	backup, err := m.Snapshot().RDB(rdbfile.Options{Content: rdbfile.All})
	if err == nil {
		_, err = backup.WriteTo(&file)
	}
	if err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	dry := Load{Out: &out, DryRun: true, DB: client.AllDatabases}
	if err := dry.RDB(t.Context(), "file", bytes.NewReader(file.Bytes()), 0); !errors.Is(err, ErrIncomplete) || !strings.Contains(out.String(), "restore --node-id") {
		t.Errorf("for a running cluster: %v, %s", err, &out)
	}
	run := NewLocal(fsm.New())
	local := Load{Out: &out, To: run, DB: client.AllDatabases}
	if err := local.RDB(t.Context(), "file", &file, 0); err != nil {
		t.Fatal(err)
	}
	if got := run(client.Args("RPUSH", "large", "third")); string(got) != ":3\r\n" {
		t.Errorf("RPUSH answers %q", got)
	}
}

func TestOversizedStringIsSkipped(t *testing.T) {
	var out strings.Builder
	c := converter{out: newReporter(&out), offline: true}
	if c.accept(&rdb.Record{What: rdb.Value, Kind: rdb.String, Key: []byte("k"), Size: rdb.MaxValue + 1}) || !strings.Contains(out.String(), "512 MB") {
		t.Errorf("output = %q", &out)
	}
}

func TestAbortedTransactionStopsTheImport(t *testing.T) {
	var file []byte
	for _, line := range []string{"MULTI", "SET first 1", "EVAL return('x'):rep(2^29) 0", "EXEC", "SET later 1"} {
		file = append(file, respclient.Encode(strings.Fields(line)...)...)
	}
	path := filepath.Join(t.TempDir(), "appendonly.aof")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	run := NewLocal(fsm.New())
	load := Load{Out: new(strings.Builder), To: run, DB: client.AllDatabases}
	if err := load.Path(t.Context(), path); errors.Is(err, ErrIncomplete) || !strings.Contains(fmt.Sprint(err), "script-max-memory") {
		t.Errorf("got %v, want an error that names the limit", err)
	}
	if got := run(client.Args("DBSIZE")); string(got) != ":0\r\n" {
		t.Errorf("DBSIZE is %q", got)
	}
}

func TestSearchIndexesSurviveABackup(t *testing.T) {
	source, restored := fsm.New(), fsm.New()
	for _, line := range []string{"FT.CREATE i SCHEMA t TEXT", "FT.ALTER i SCHEMA ADD weight NUMERIC", "FT.ALIASADD a i", "FT.SYNUPDATE i g x y"} {
		NewLocal(source)(client.Args(strings.Fields(line)...))
	}
	var file bytes.Buffer
	backup, err := source.Snapshot().RDB(rdbfile.Options{Content: rdbfile.All})
	if err == nil {
		_, err = backup.WriteTo(&file)
	}
	const want = `FT.CREATE i ON HASH PREFIX 1 "" SCHEMA t TEXT; FT.ALTER i SCHEMA ADD weight NUMERIC; FT.SYNUPDATE i g x y; FT.ALIASADD a i`
	if got := strings.Join(backup.IndexCommands(), "; "); err != nil || got != want {
		t.Fatalf("got %s, %v, want %s", got, err, want)
	}
	run := NewLocal(restored)
	run(client.Args(strings.Fields("FT.CREATE i SCHEMA other TAG")...))
	for i, replace := range []bool{false, true, false} { // only the first load conflicts
		var out strings.Builder
		load := Load{Out: &out, To: run, DB: client.AllDatabases, Replace: replace}
		err := load.RDB(t.Context(), "file", bytes.NewReader(file.Bytes()), 0)
		if missing := restored.Catalog().CommandsTo(source.Catalog()); (err != nil) != (i == 0) || i > 0 && missing != nil {
			t.Errorf("load %d: %v, lacks %q\n%s", i, err, missing, &out)
		}
	}
}

func TestSearchCommandsOfAStreamAreImported(t *testing.T) {
	var file []byte
	for _, line := range []string{
		"FT._CREATEIFNX i SCHEMA t TEXT", "FT._CREATEIFNX j SCHEMA t TEXT", "FT._ALTERIFNX i SCHEMA ADD n TAG", "_FT._CREATEIFNX i SCHEMA t TEXT",
		"_FT._ALTERIFNX i SCHEMA ADD n TAG", "FT._ALIASADDIFNX a i", "FT._ALIASADDIFNX a i", "FT._ALIASDELIFX b", "HSET d t x",
		"FT._DROPIFX j", "FT._DROPINDEXIFX j _FORCEKEEPDOCS",
	} {
		file = append(file, respclient.Encode(strings.Fields(line)...)...)
	}
	path, m := filepath.Join(t.TempDir(), "appendonly.aof"), fsm.New()
	var out strings.Builder
	load := Load{Out: &out, To: NewLocal(m), DB: client.AllDatabases}
	if err := errors.Join(os.WriteFile(path, file, 0o600), load.Path(t.Context(), path)); err != nil {
		t.Fatal(err, &out)
	}
	if c := m.Catalog(); len(c.List()) != 1 || len(c.Resolve("a").Fields) != 2 || string(NewLocal(m)(client.Args("DBSIZE"))) != ":1\r\n" {
		t.Errorf("got the indexes %+v, or lost the document", c.List())
	}
}
