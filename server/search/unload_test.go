package search

import (
	"bytes"
	"runtime"
	"testing"
	"time"
	"weak"

	"github.com/raftkv/raftkv/fsm"
)

func TestReloadFreesTheIndexesFirst(t *testing.T) {
	r := newRig(t)
	r.do("FT.CREATE", "i", "SCHEMA", "t", "TEXT", "v", "VECTOR", "HNSW", "6", "TYPE", "FLOAT32", "DIM", "1", "DISTANCE_METRIC", "L2")
	r.do("HSET", "k", "t", "word", "v", "abcd")
	r.count("i", "word")
	var file bytes.Buffer
	s := r.m.Snapshot()
	if _, err := s.WriteTo(&file); err != nil {
		t.Fatal(err)
	}
	s.Release()
	old := weak.Make(r.current().byName["i"].build.Load())
	err := r.m.Reload(func() (*fsm.Machine, error) {
		for start := time.Now(); old.Value() != nil; runtime.GC() {
			if time.Since(start) > time.Minute {
				t.Error("the old index is still in memory")
				break
			}
		}
		fresh := r.m.NewEmpty()
		return fresh, fresh.Restore(&file)
	})
	if got := r.count("i", "word"); err != nil || got != 1 {
		t.Errorf("after the reload, got %d documents and error %v", got, err)
	}
}
