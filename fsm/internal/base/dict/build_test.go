package dict

import (
	"encoding/binary"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
)

func (e entry) addTo(b *Builder) bool {
	half := len(e.data) / 2
	return b.Add(e.pos, []byte(e.data[:half]), Record{Key: []byte(e.key), Data: []byte(e.data[half:]), Ref: e.ref})
}

func randomModel(r *rand.Rand, pick picker, n int) (m model) {
	for range n {
		e := entry{data: randomData(r)}
		if e.pos, e.key = pick(r); r.Intn(20) == 0 {
			e.ref = new(Object)
		}
		m.put(e)
	}
	return m
}

func TestBuilder(t *testing.T) {
	for _, p := range pickers {
		for _, order := range []string{"ascending", "one swap", "shuffled"} {
			t.Run(p.name+"/"+order, func(t *testing.T) {
				r := rand.New(rand.NewSource(1))
				var all, run Builder // reused for each size
				for _, n := range []int{0, 1, 30, 2000} {
					want := randomModel(r, p.pick, n)
					input := slices.Clone(want)
					swap := func(i, j int) { input[i], input[j] = input[j], input[i] }
					if order == "shuffled" {
						r.Shuffle(len(input), swap)
					} else if order == "one swap" && n > 1 {
						swap(len(input)/2, len(input)-1)
					}
					for i, e := range input {
						if !e.addTo(&run) || (r.Intn(100) == 0 || i == len(input)-1) && !all.Join(&run) {
							t.Fatalf("record %d was taken for a duplicate", i)
						}
					}
					tab := all.Table()
					check(t, tab)
					equal(t, "built", tab, want)
					emptyOut(t, r, tab, want)
				}
			})
		}
	}
}

func TestBuilderRejectsDuplicates(t *testing.T) {
	records := []entry{{pos: 0, key: "a"}, {pos: 1, key: "a"}, {pos: 1, key: "b"}}
	for _, again := range records {
		var direct, joined, next Builder
		for _, e := range records {
			e.addTo(&direct)
			e.addTo(&joined)
		}
		if again.addTo(&next); again.addTo(&direct) || joined.Join(&next) {
			t.Errorf("%v was accepted twice", again)
		}
	}
}

// The sizes are around the point where the tree gains a level.
func TestBuilderBalancesInnerNodes(t *testing.T) {
	data := make([]byte, maxPage/2)
	for _, leaves := range []int{2, maxInner, maxInner + 1, 2*maxInner + 1} {
		var b Builder
		for i := range leaves {
			b.Add(uint64(i/3), nil, Record{Key: []byte{byte(i % 3)}, Data: data})
		}
		tab := b.Table()
		check(t, tab)
		for i := range leaves {
			if rank, found := tab.Rank(uint64(i/3), []byte{byte(i % 3)}); !found || rank != i {
				t.Fatalf("%d leaves: Rank of record %d = %d, %v", leaves, i, rank, found)
			}
		}
	}
}

func TestIndexer(t *testing.T) {
	var x Indexer
	latePicker := func(r *rand.Rand) (uint64, string) {
		return 1, strings.Repeat("p", r.Intn(3)*40) + strings.Repeat("\x00", r.Intn(50)) + fmt.Sprint(r.Intn(3))[:r.Intn(2)]
	}
	picks := []picker{latePicker}
	for _, p := range pickers {
		picks = append(picks, p.pick)
	}
	for i, pick := range append(picks, picks...) {
		passes := []int{1, maxPasses}[i/len(picks)]
		r := rand.New(rand.NewSource(1))
		want := randomModel(r, pick, 2000)
		source := New()
		for i, at := range r.Perm(len(want)) {
			put(source, uint64(2*i), want[at].key, fmt.Sprint(at))
			put(source, uint64(2*i+1), "omitted", "")
			want[at].data, want[at].ref = fmt.Sprint(2*i), nil
		}
		got, ok := x.build(source, Index{
			Position: func(r Record) (uint64, bool) {
				var at int
				_, err := fmt.Sscan(string(r.Data), &at)
				return want[at].pos, err == nil
			},
			Data: func(pos uint64, _ Record) []byte { return fmt.Append(nil, pos) },
		}, passes)
		if !ok {
			t.Fatal("Build found a duplicate")
		}
		check(t, got)
		equal(t, "index", got, want)
		if _, ok := x.build(source, Index{Position: func(Record) (uint64, bool) { return 1, true }}, passes); ok {
			t.Error("Build accepted a key twice at one position")
		}
	}
}

func TestLargeIndexIsSortedInPasses(t *testing.T) {
	var b Builder
	for i := range uint64(passRecords) {
		b.Add(i, nil, Record{Key: binary.LittleEndian.AppendUint64(nil, i)})
	}
	var x Indexer
	position := func(r Record) (uint64, bool) { return binary.LittleEndian.Uint64(r.Key) / 2, true }
	index, ok := x.Build(b.Table(), Index{Len: passRecords, Position: position})
	if !ok || index.Len() != passRecords || cap(x.entries) > passRecords*6/10 {
		t.Errorf("ok %v, with temporary memory for %d of %d records", ok, cap(x.entries), passRecords)
	}
}
