package ftsearch

import (
	"bytes"
	"encoding/gob"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/server/search/index"
)

// A store is an index with the documents that it holds.
type store struct {
	def    *schema.Definition
	ix     *index.Index
	docs   map[string]index.Document
	fields map[string][]Field
	loads  int // calls of All and Load
}

func arguments(words []string) [][]byte {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	return args
}

func newStore(t testing.TB, create []string) *store {
	t.Helper()
	def, err := schema.ParseCreate(arguments(create))
	if err != nil {
		t.Fatal(err)
	}
	ix, err := index.New(def)
	if err != nil {
		t.Fatal(err)
	}
	return &store{def: def, ix: ix, docs: make(map[string]index.Document), fields: make(map[string][]Field)}
}

// withHashes returns a store with the given schema and hashes, each a key followed by fields and values.
func withHashes(t testing.TB, definition string, hashes ...[]string) *store {
	t.Helper()
	s := newStore(t, strings.Fields("FT.CREATE idx "+definition))
	for i, h := range hashes {
		s.putHash(t, h[0], uint64(i), h[1:])
	}
	return s
}

func (s *store) putHash(t testing.TB, key string, version uint64, pairs []string) {
	t.Helper()
	d := index.Document{Version: version, Values: make([]index.Value, len(s.def.Fields))}
	s.fields[key] = nil
	for pair := range slices.Chunk(pairs, 2) {
		s.fields[key] = append(s.fields[key], Field{pair[0], pair[1]})
		for i, f := range s.def.Fields {
			if f.Identifier == pair[0] {
				d.Values[i] = index.Value{Present: true, Strings: pair[1:], Vectors: [][]byte{[]byte(pair[1])}}
			}
		}
		switch pair[0] {
		case s.def.ScoreField:
			d.Score = pair[1]
		case s.def.LanguageField:
			d.Language = pair[1]
		}
	}
	s.put(t, key, d)
}

func (s *store) put(t testing.TB, key string, d index.Document) {
	t.Helper()
	e, err := s.ix.Analyze(d)
	if err == nil {
		err = s.ix.Put(key, e)
	}
	if err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
	s.docs[key] = d
}

func (s *store) Vector(key string, field, nth int) []byte {
	return s.docs[key].Values[field].Vectors[nth]
}

func (s *store) All(key string, _ bool) ([]Field, error) {
	s.loads++
	return s.fields[key], nil
}

func (s *store) Load(key, identifier string, multi bool) (string, bool, error) {
	s.loads++
	for _, f := range s.fields[key] {
		if f.Name == identifier && multi {
			return "[" + f.Value + "]", true, nil
		} else if f.Name == identifier {
			return f.Value, true, nil
		}
	}
	return "", false, nil
}

func (s *store) search(t testing.TB, args ...string) (*Request, *Result) {
	t.Helper()
	r, err := Parse(arguments(args), s.def, schema.DefaultSettings, nil)
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	result, err := r.Run(t.Context(), s.ix, s)
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return r, result
}

// searchParts runs r as a cluster with several groups does.
func searchParts(t *testing.T, r *Request, groups []*store) *Result {
	t.Helper()
	var stats *index.Statistics
	if r.NeedsStatistics() {
		stats = new(index.Statistics)
		for _, g := range groups {
			share, err := g.ix.Statistics(t.Context(), r.Query, nil)
			stats.Add(transmit(t, share, err))
		}
	}
	var parts []*Result
	for _, g := range groups {
		part, err := r.RunPart(t.Context(), g.ix, g, stats)
		parts = append(parts, transmit(t, part, err))
	}
	result, err := r.Merge(parts, nil)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func transmit[T any](t *testing.T, sent *T, err error) *T {
	t.Helper()
	var wire bytes.Buffer
	received := new(T)
	if err == nil {
		err = gob.NewEncoder(&wire).Encode(sent)
	}
	if err == nil {
		err = gob.NewDecoder(&wire).Decode(received)
	}
	if err != nil {
		t.Fatal(err)
	}
	return received
}

func keysOf(result *Result) []string {
	keys := make([]string, len(result.Rows))
	for i, row := range result.Rows {
		keys[i] = row.Key
	}
	return keys
}

func (*store) Meter() *workmem.Meter { return nil }
