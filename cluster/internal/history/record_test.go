package history

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/fsm/entry"
)

// spans returns a record, given the term, the first and last index, and the ID of each span.
func spans(committed uint64, all ...[4]uint64) record {
	r := record{committed: committed}
	for _, s := range all {
		r.spans = append(r.spans, span{term: s[0], first: s[1], last: s[2], id: s[3]})
	}
	return r
}

func TestCompare(t *testing.T) {
	type s = [4]uint64
	own := spans(25, s{2, 1, 9, 20}, s{3, 10, 19, 30}, s{5, 20, 29, 50})
	for _, c := range []struct {
		name  string
		other record
		want  difference
	}{
		{"empty", record{}, difference{}},
		{"prefix", own.upTo(12), difference{}},
		{"longer", spans(40, s{3, 10, 19, 30}, s{5, 20, 35, 50}, s{6, 36, endless, 60}), difference{}},
		{"unknown IDs", spans(25, s{3, 15, 15, 0}, s{5, 25, 25, 0}), difference{}},
		{"no overlap", spans(90, s{9, 80, 90, 90}), difference{}},
		{"own tail is replaced", spans(30, s{5, 20, 26, 50}, s{6, 27, 30, 60}), difference{27, false}},
		{"other tail is stale", spans(15, s{3, 10, 22, 30}), difference{20, false}},
		{"committed in a later term", spans(16, s{3, 10, 14, 30}, s{7, 15, 16, 70}), difference{15, true}},
		{"committed in an earlier term", spans(90, s{3, 10, 19, 30}, s{4, 20, 90, 40}), difference{20, true}},
		{"earlier term beyond the log", spans(90, s{4, 90, 90, 0}), difference{20, true}},
		{"reused term", spans(0, s{3, 10, 19, 30}, s{5, 20, endless, 51}), difference{20, true}},
		{"reused term at other indexes", spans(0, s{3, 10, 19, 30}, s{4, 20, 39, 40}, s{5, 40, endless, 0}), difference{20, true}},
	} {
		if got, reverse := compare(own, c.other), compare(c.other, own); got != c.want || reverse != c.want {
			t.Errorf("%s: got %+v, and %+v in reverse, want %+v", c.name, got, reverse, c.want)
		}
	}
}

// extend returns log with the entries of a new term.
func extend(random *rand.Rand, log []*raft.Log, term uint64) []*raft.Log {
	log = append(slices.Clip(log), &raft.Log{Index: uint64(len(log) + 1), Term: term, Type: raft.LogNoop})
	for range 1 + random.IntN(20) {
		data := entry.Append(nil, &entry.Batch{Version: 1, ID: random.Uint64()})
		log = append(log, &raft.Log{Index: uint64(len(log) + 1), Term: term, Data: data})
	}
	return log
}

func recordOf(log []*raft.Log) (r record) {
	for _, e := range log {
		r.append(e)
	}
	return r
}

// Two logs continue a random prefix with terms of their own, whose numbers often coincide.
func TestRandomForks(t *testing.T) {
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		grow := func(log []*raft.Log, term uint64) []*raft.Log {
			for range 1 + random.IntN(4) {
				term += 1 + random.Uint64N(2)
				log = extend(random, log, term)
			}
			return log
		}
		common := grow(nil, 0)
		term := common[len(common)-1].Term
		kept := len(common) - random.IntN(2)
		logA, logB := grow(common, term), grow(common[:kept], term)
		a, b := recordOf(logA), recordOf(logB)
		a.committed, b.committed = a.tail().last, b.tail().last
		if got, want := compare(a, b), (difference{uint64(kept + 1), true}); got != want {
			t.Fatalf("seed %d: got %+v, want %+v", seed, got, want)
		}
		if got := compare(a, recordOf(logA[:random.IntN(len(logA))])); got != (difference{}) {
			t.Fatalf("seed %d: got %+v for a prefix, want no difference", seed, got)
		}
		if got, err := decode(a.encode()); err != nil || !reflect.DeepEqual(got, a) {
			t.Fatalf("seed %d: decoded %+v, %v, want %+v", seed, got, err, a)
		}
		store := raft.NewInmemStore()
		if err := store.StoreLogs(logA); err != nil {
			t.Fatal(err)
		}
		if got, err := scan(store, 0); err != nil || !slices.Equal(got.spans, a.spans) {
			t.Fatalf("seed %d: scanned %+v, %v, want %+v", seed, got, err, a)
		}
	}
}

func TestRecordKeepsTheNewestTerms(t *testing.T) {
	var r record
	for i := range uint64(maxSpans + 10) {
		r.append(&raft.Log{Index: (i + 1) << 40, Term: i + 1})
	}
	if got := r.spans[0].term; len(r.spans) != maxSpans || got != 11 {
		t.Errorf("got %d spans from term %d, want %d from term 11", len(r.spans), got, maxSpans)
	}
	if got, limit := len(r.encode()), 30<<10; got > limit {
		t.Errorf("the record takes %d bytes, but its file has space for %d", got, limit)
	}
}

func TestFormat(t *testing.T) {
	got := string(spans(7, [4]uint64{2, 1, 4, 0x0102}, [4]uint64{5, 5, 7, 0}).encode())
	if want := "\x07\x02" + "\x02\x01\x03\x02\x01\x00\x00\x00\x00\x00\x00" + "\x03\x01\x02\x00\x00\x00\x00\x00\x00\x00\x00"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(spans(7, [4]uint64{2, 1, 4, 9}, [4]uint64{5, 5, endless, 0}).encode())
	f.Add([]byte{0, 200})
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := decode(data); err == nil && compare(r, r) != (difference{}) {
			t.Errorf("%+v differs from itself", r)
		}
	})
}
