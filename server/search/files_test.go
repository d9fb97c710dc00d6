package search

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/keyring"
)

func TestGraphsSurviveRestartsAndKeyChanges(t *testing.T) {
	var texts [3][]byte
	for i := range texts {
		texts[i], _, _ = keyring.Generate()
	}
	ring := func(texts ...[]byte) *keyring.Keyring {
		k, err := keyring.Parse(bytes.Join(texts, nil))
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	dir := filepath.Join(t.TempDir(), "search")
	path := filepath.Join(dir, fileName("idx"))
	r := newRig(t, func(c *Config) { c.Dir = dir })
	r.fill(0, 300)
	r.line("FT.CREATE idx SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
	linked := func(s Totals) bool { return s.Documents == 300 && s.Building == 0 && s.Unlinked == 0 }
	r.await("the links", linked)
	r.stop()
	for _, step := range []struct {
		name    string
		keys    *keyring.Keyring
		damaged bool
		loads   bool
	}{
		{"plaintext", nil, false, true},
		{"damaged", nil, true, false},
		{"encryption is turned on", ring(texts[0]), false, true},
		{"rotation", ring(texts[1], texts[0]), false, true},
		{"the old key is removed", ring(texts[1]), false, true},
		{"the key is lost", ring(texts[2]), false, false},
	} {
		if step.damaged {
			if err := os.Truncate(path, 100); err != nil {
				t.Fatal(err)
			}
		}
		var log bytes.Buffer
		r.start(func(c *Config) { c.Dir, c.Keys, c.Log = dir, step.keys, slog.New(slog.NewTextHandler(&log, nil)) })
		r.await("the links", linked)
		v := r.query("FT.SEARCH", "idx", "*=>[KNN 1 @v $q]", "PARAMS", "2", "q", blob(70, 0), "NOCONTENT", "DIALECT", "2")
		r.stop()
		if got := v.Elems[1].Text(); got != "doc:70" || strings.Contains(log.String(), "loaded the saved graph") != step.loads {
			t.Errorf("%s: found %s, and logged %q", step.name, got, &log)
		}
		data, err := os.ReadFile(path)
		if id, _ := keyring.KeyOf(bytes.NewReader(data)); err != nil || id != step.keys.Primary() {
			t.Errorf("%s: the file has key %q, want %q: %v", step.name, id, step.keys.Primary(), err)
		}
	}
	r.start(func(c *Config) { c.Dir, c.Keys = dir, ring(texts[2]) })
	r.await("the links", linked)
	r.line("FT.DROPINDEX idx")
	r.await("the file's removal", func(Totals) bool { return len(r.files.list()) == 0 })
}
