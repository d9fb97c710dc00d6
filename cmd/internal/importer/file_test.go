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
	"github.com/raftkv/raftkv/fsm/rdbfile"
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
		file = fmt.Appendf(file, "*%d\r\n", len(strings.Fields(line)))
		for word := range strings.FieldsSeq(line) {
			file = fmt.Appendf(file, "$%d\r\n%s\r\n", len(word), word)
		}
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
