package snapshot

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types/hash"
	"github.com/raftkv/raftkv/fsm/types/list"
	"github.com/raftkv/raftkv/fsm/types/set"
	"github.com/raftkv/raftkv/fsm/types/zset"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

// filler adds keys to a state.
type filler struct {
	*keyspace.Txn
	rand *rand.ChaCha8
}

func name(prefix string, i int) []byte { return fmt.Appendf(nil, "%s:%012d", prefix, i) }

// noise returns n incompressible bytes.
func (f filler) noise(n int) []byte {
	b := make([]byte, n)
	_, _ = f.rand.Read(b) // never fails
	return b
}

// document returns about 250 bytes of JSON.
func (f filler) document(i int) []byte {
	return fmt.Appendf(nil, `{"id":%d,"name":"user%d","mail":"user%[2]d@example.com","plan":"free","created":%d,"token":%q,`+
		`"roles":["reader","writer"],"settings":{"theme":"dark","language":"en"},"active":true}`,
		i, f.rand.Uint64()%1e6, now+int64(f.rand.Uint64()%1e9), base64.StdEncoding.EncodeToString(f.noise(36)))
}

func (f filler) deadline() keyspace.Deadline {
	return keyspace.Deadline(now + 1 + int64(f.rand.Uint64()%1e8))
}

func (f filler) hash(key []byte, fields int) {
	h := hash.New(f.Workspace())
	for i := range fields {
		h.Set(hash.Field{Name: name("field", i), Value: f.noise(16)}, now, hash.LimitsAt(&f.View))
	}
	f.Set(key, h, 0)
}

func (f filler) set(key []byte, members int) {
	s := set.New(f.Workspace())
	for i := range members {
		s.Add(name("member", i), set.LimitsAt(&f.View))
	}
	f.Set(key, s, 0)
}

func (f filler) zset(key []byte, members int) {
	z := zset.New(f.Workspace())
	for i := range members {
		z.Set(name("member", i), float64(f.rand.Uint64()%1e6), zset.LimitsAt(&f.View))
	}
	f.Set(key, z, 0)
}

func (f filler) list(key []byte, elements int) {
	l := new(list.List)
	for i := range elements {
		l.PushBack(name("element", i))
	}
	f.Set(key, l, 0)
}

// each returns a function that calls add for n/members keys.
func each(members int, add func(f filler, key []byte, members int)) func(filler, int) {
	return func(f filler, n int) {
		for i := range max(1, n/members) {
			add(f, name("key", i), min(n, members))
		}
	}
}

// shapes lists data sets. fill adds n keys or members.
var shapes = []struct {
	name string
	fill func(f filler, n int)
}{
	{"noise", each(1, func(f filler, key []byte, _ int) { f.SetString(key, f.noise(250), 0) })},
	{"documents", each(1, func(f filler, key []byte, _ int) { f.SetString(key, f.document(int(f.rand.Uint64()%1e7)), 0) })},
	{"expiring", each(1, func(f filler, key []byte, _ int) { f.SetString(key, f.noise(32), f.deadline()) })},
	{"smallHashes", each(5, filler.hash)},
	{"smallZSets", each(20, filler.zset)},
	{"zsets", each(1000, filler.zset)},
	{"oneHash", each(1<<30, filler.hash)},
	{"oneSet", each(1<<30, filler.set)},
	{"oneZSet", each(1<<30, filler.zset)},
	{"oneList", each(1<<30, filler.list)},
}

// filled returns a state of the given cluster version with the keys that fill adds.
func filled(tb testing.TB, version uint64, fill func(filler)) *Frozen {
	tb.Helper()
	s, _ := filledSpace(tb, version, fill)
	return s
}

func newRand() *rand.ChaCha8 { return rand.NewChaCha8([32]byte{}) }

func filledSpace(tb testing.TB, version uint64, fill func(filler)) (*Frozen, *keyspace.Space) {
	tb.Helper()
	state, err := system.NewState("0f8e", version, nil, nil)
	if err != nil {
		tb.Fatal(err)
	}
	space := keyspace.New(allTypes, state.HashKey())
	fill(filler{space.Txn(0, now, 1), newRand()})
	return &Frozen{Meta: Meta{Index: 42, Term: 3, Now: now}, System: state, Keys: space.Snapshot()}, space
}

// BenchmarkShapes reports the CPU time per key or member.
func BenchmarkShapes(b *testing.B) {
	const n = 300_000
	for _, shape := range shapes {
		b.Run(shape.name, func(b *testing.B) {
			s := filled(b, feature.Newest, func(f filler) { shape.fill(f, n) })
			compressed := *s
			compressed.Compress = true
			data, stored := write(b, s), write(b, &compressed)
			b.Logf("%d bytes, %d compressed", len(data), len(stored))
			measure := func(name string, op func() error) {
				b.Run(name, func(b *testing.B) {
					b.ReportAllocs()
					var used time.Duration
					for b.Loop() {
						b.StopTimer()
						runtime.GC()
						b.StartTimer()
						used += cputime.Of(func() {
							if err := op(); err != nil {
								b.Fatal(err)
							}
						})
					}
					b.ReportMetric(float64(used)/float64(b.N)/n, "cpu-ns/item")
				})
			}
			measure("write", func() error { _, err := Write(io.Discard, s); return err })
			measure("compress", func() error { _, err := Write(io.Discard, &compressed); return err })
			measure("validate", func() error { _, err := validateSerially(bytes.NewReader(data)); return err })
			measure("read", func() error { _, err := readAll(bytes.NewReader(data)); return err })
			measure("readCompressed", func() error { _, err := readAll(bytes.NewReader(stored)); return err })
		})
	}
}
