package search

import (
	"errors"
	"fmt"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/workmem"
)

// watchedHeap finds the most that the process allocates beyond the latest claim.
type watchedHeap struct {
	allocated, claim int64 // at the latest claim
	unclaimed        int64
	full             bool
	pace             func() // may be nil
}

func (h *watchedHeap) Claim(n int64) bool {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	now := int64(sample[0].Value.Uint64())
	h.unclaimed = max(h.unclaimed, now-h.allocated-h.claim)
	h.allocated, h.claim = now, n
	return !h.full
}

func (*watchedHeap) Unclaim(int64)        {}
func (*watchedHeap) Overdraws(int64) bool { return false }

func (h *watchedHeap) Pace() {
	if h.pace != nil {
		h.pace()
	}
}

// measure returns the most that f allocates beyond a claim.
func (h *watchedHeap) measure(f func()) int64 {
	h.Claim(0)
	h.unclaimed = 0
	f()
	h.Claim(0)
	return h.unclaimed
}

// writeNumbers writes hashes with the keys [from, to) in one entry.
func (r *rig) writeNumbers(from, to int) {
	var writes []entry.Command
	for i := from; i < to; i++ {
		writes = append(writes, command("HSET", fmt.Sprint(i), "n", fmt.Sprint(i)))
	}
	r.apply(proposal(writes...))
}

// While it works off a backlog, the indexer lets the collector keep up, and predicts growth only for new documents.
func TestBacklogIsPacedAndPredicted(t *testing.T) {
	const n = 20_000
	r := newRig(t)
	var pauses, predicted atomic.Int64
	r.m.SetHeap(&watchedHeap{pace: func() {
		pauses.Add(1)
		if pending := r.Totals().Pending; pending > n/2 {
			used, pending := r.indexMemory()
			predicted.Store(used + pending)
		}
	}})
	r.line("FT.CREATE i SCHEMA n TAG")
	for round, keys := range [][2]int{{0, n}, {n, 2 * n}, {0, n}} {
		r.query("FT.SEARCH", "i", "*")
		r.writeNumbers(keys[0], keys[1])
		r.query("FT.SEARCH", "i", "*")
		if got, want := predicted.Load(), r.Bytes(); round > 0 && (got < want*9/10 || got > want*11/10) {
			t.Errorf("round %d: halfway through the backlog, it predicted %d bytes for an index of %d", round, got, want)
		}
	}
	if _, pending := r.Memory(); pauses.Load() < n/strideKeys || pending != 0 {
		t.Errorf("it paced %d times, and %d bytes are still pending", pauses.Load(), pending)
	}
}

// A claim protects a full node only from what is allocated before the next one.
func TestQueriesClaimMemoryJustBeforeUse(t *testing.T) {
	const documents = 60_000
	r, heap := newRig(t), new(watchedHeap)
	r.m.SetHeap(heap)
	r.writeNumbers(0, documents)
	r.line("FT.CREATE i SCHEMA n NUMERIC v VECTOR FLAT 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2")
	r.query("FT.SEARCH", "i", "*")
	for _, line := range []string{
		"FT.SEARCH i * NOCONTENT LIMIT 0 60000 TIMEOUT 0",
		"FT.AGGREGATE i * GROUPBY 0 REDUCE TOLIST 1 n TIMEOUT 0",
		"FT.AGGREGATE i * GROUPBY 0 REDUCE COLLECT 3 FIELDS 1 @n TIMEOUT 0",
		"FT.AGGREGATE i * LOAD * GROUPBY 0 REDUCE COLLECT 10 FIELDS * DISTINCT SORTBY 2 @n DESC LIMIT 0 20000 TIMEOUT 0",
		"FT.HYBRID i SEARCH * VSIM @v $q COMBINE RRF 2 WINDOW 20000 EXPLAINSCORE PARAMS 2 q a TIMEOUT 0",
		"FT.HYBRID i SEARCH * VSIM @v $q COMBINE RRF 2 WINDOW 60000 PARAMS 2 q a TIMEOUT 0",
	} {
		j, err := r.parse(r.current(), Call{Args: argsOf(strings.Fields(line)), Authorize: func(*schema.Definition) error { return nil }})
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		j.partial = true
		var sent, received groupResponse
		var body []byte
		codec := r.searchTopic().Codec
		for _, phase := range []struct {
			name string
			run  func()
		}{
			{"run", func() { sent.Part, err = r.runAlone(t.Context(), j, r.clock(0), scope{Partial: true}) }},
			{"encoding", func() { body, err = codec.EncodeResponse(sent, nil) }},
			{"decoding", func() { err = codec.DecodeResponse(body, &received) }},
			{"merge", func() { _, err = j.reply(t.Context(), []*part{received.Part}) }},
		} {
			if unclaimed := heap.measure(phase.run); err != nil {
				t.Fatalf("%s: %s: %v", line, phase.name, err)
			} else if unclaimed > 4*workmem.Ordinary {
				t.Errorf("%s: the %s allocated %d bytes without a claim", line, phase.name, unclaimed)
			}
		}
	}
}

func TestFullNodeRefusesALargePart(t *testing.T) {
	r, heap := newRig(t), new(watchedHeap)
	r.m.SetHeap(heap)
	codec := r.searchTopic().Codec
	for _, full := range []struct{ sender, receiver bool }{{true, false}, {false, true}} {
		var got groupResponse
		heap.full = full.sender
		body, err := codec.EncodeResponse(groupResponse{Part: &part{Tags: []string{strings.Repeat("x", workmem.Ordinary)}}}, nil)
		heap.full = full.receiver
		if err = errors.Join(err, codec.DecodeResponse(body, &got)); err != nil || got.Part != nil || got.Error != errNoMemory {
			t.Errorf("%+v: got %q and %v, want OOM", full, got.Error, err)
		}
	}
}
