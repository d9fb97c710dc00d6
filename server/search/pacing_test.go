package search

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
)

// Clients can repeat estimates and queries without any commit that would slow them.
func TestEstimatesAndQueriesArePaced(t *testing.T) {
	r, _ := newLimitedRig(t, 1<<30)
	var pauses atomic.Int64
	r.m.SetHeap(&watchedHeap{pace: func() { pauses.Add(1) }})
	r.writeNumbers(0, maxSampleKeys)
	pauses.Store(0)
	if err := r.Admit(t.Context(), argsOf(strings.Fields("FT.CREATE i SCHEMA n TAG")), func(*schema.Definition) bool { return true }); err != nil {
		t.Fatal(err)
	}
	if got, want := pauses.Load(), int64(2*maxSampleKeys/strideKeys); got < want {
		t.Errorf("copying and indexing the sample paced %d times, want %d", got, want)
	}

	r.line("FT.CREATE i SCHEMA n TAG")
	r.count("i", "*")
	defer r.pause()()
	pauses.Store(0)
	if r.count("i", "*"); pauses.Load() == 0 {
		t.Error("a query is not paced")
	}
}

func TestEstimatesHoldOneSampleAtATime(t *testing.T) {
	r, _ := newLimitedRig(t, 1<<30)
	r.writeNumbers(0, maxSampleKeys)
	var pauses atomic.Int64
	admit := func(ctx context.Context) error {
		return r.Admit(ctx, argsOf(strings.Fields("FT.CREATE i SCHEMA n TAG")), func(*schema.Definition) bool { return true })
	}
	r.workers = make(chan struct{}, 2)
	r.m.SetHeap(&watchedHeap{pace: func() {
		if pauses.Add(1) > 1 {
			return
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if err := admit(ctx); err == nil || pauses.Load() > 1 {
			t.Errorf("a second estimate took %d strides meanwhile, and returned %v", pauses.Load()-1, err)
		}
	}})
	if err := admit(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Only the walker and the journal count the names that they hold.
func TestStrideOfAWalkLeavesNoNames(t *testing.T) {
	r := newRig(t)
	defer r.pause()()
	r.line("FT.CREATE i SCHEMA n TAG")
	x := r.current().byName["i"]
	x.tryStride() // starts the walk
	r.write(maxFound, func(i int) []string { return []string{fmt.Sprint(i), "n", "1"} })
	if x.tryStride(); len(x.stale.keys) > 0 || x.documents.Load() != maxFound {
		t.Errorf("%d keys are indexed, and %d are left in the stale set", x.documents.Load(), len(x.stale.keys))
	}
}

func TestSavedGraphIsLoadedOnlyIfItFits(t *testing.T) {
	r, heap := newRig(t, func(c *Config) { c.Dir = t.TempDir() }), new(watchedHeap)
	r.m.SetHeap(heap)
	r.files.save("i", func(w io.Writer) error {
		_, err := w.Write(make([]byte, workmem.Ordinary))
		return err
	})
	for _, heap.full = range []bool{true, false} {
		loaded := false
		r.loadGraphs("i", func(io.Reader) error {
			loaded = true
			return nil
		})
		if loaded == heap.full {
			t.Errorf("full: %t, loaded: %t", heap.full, loaded)
		}
	}
}
