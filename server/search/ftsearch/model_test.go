package ftsearch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/server/search/index"
	"github.com/raftkv/raftkv/tests/support/searchmodel"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestAgainstScan compares the index with a scan under random writes. It also splits the documents
// among three indexes, whose merged result must have the same rows, order and scores.
func TestAgainstScan(t *testing.T) {
	scorers := []string{"BM25STD", "BM25STD.TANH", "BM25", "TFIDF", "TFIDF.DOCNORM", "DISMAX"}
	for seed := range uint64(tier.Size(4, 200)) {
		r := rand.New(rand.NewPCG(seed, 53))
		onJSON, keys := seed%2 == 1, []int{40, 40, 900, 200}[seed%4] // 900 turns postings into bitmaps
		var stores []*store
		for range 4 {
			stores = append(stores, newStore(t, searchmodel.Create("idx", "", onJSON)))
		}
		whole, groups := stores[0], stores[1:]
		docs := make(map[string]searchmodel.Document)
		version := uint64(0)
		write := func(deletions int) {
			n := r.IntN(keys)
			key, group := fmt.Sprint("doc:", n), groups[n%len(groups)]
			if r.IntN(10) < deletions {
				delete(docs, key)
				whole.ix.Delete(key)
				group.ix.Delete(key)
				return
			}
			docs[key], version = searchmodel.NewDocument(r, onJSON), version+uint64(r.IntN(2))
			whole.putModel(t, key, version, docs[key], onJSON)
			group.putModel(t, key, version, docs[key], onJSON)
		}
		for range 2 * keys {
			write(0)
		}
		queries := 20000 / (keys + 40)
		for step := range queries {
			for range 1 + 3*keys/queries {
				write(1 + 8*step/queries)
			}
			q := searchmodel.NewQuery(r)
			request, got := whole.search(t, append(q.Args, "WITHSCORES", "SCORER", scorers[r.IntN(len(scorers))])...)
			if err := q.Check(docs, got.Total, keysOf(got)); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			merged := searchParts(t, request, groups)
			same := func(a, b Row) bool { return a.Key == b.Key && a.Score == b.Score }
			if merged.Total != got.Total || !slices.EqualFunc(merged.Rows, got.Rows, same) {
				t.Fatalf("seed %d: %q: merged parts = %v, want %v", seed, q.Args, merged, got)
			}
		}
	}
}

func (s *store) putModel(t *testing.T, key string, version uint64, d searchmodel.Document, onJSON bool) {
	t.Helper()
	if !onJSON {
		s.putHash(t, key, version, d.Hash())
		return
	}
	var places []string
	for _, p := range d.Places {
		places = append(places, p.String())
	}
	var vectors [][]byte
	for _, v := range d.Vectors {
		vectors = append(vectors, []byte(searchmodel.Blob(v)))
	}
	values := []index.Value{{Strings: d.Title}, {Strings: d.Body}, {Strings: d.Tags}, {Numbers: d.Numbers}, {Strings: places}, {Vectors: vectors}}
	for i, v := range values {
		values[i].Present = len(v.Strings)+len(v.Numbers)+len(v.Vectors) > 0
	}
	s.put(t, key, index.Document{Version: version, Values: values})
}
