package keyspace

import (
	"testing"
)

const benchKeys = 1_000_000

// benchKey formats the ith 16-byte key into buf. A precomputed array would add a cache miss.
func benchKey(buf []byte, i int) []byte {
	buf = append(buf[:0], "key:000000000000"...)
	for p := 15; i > 0; p-- {
		buf[p] = byte('0' + i%10)
		i /= 10
	}
	return buf
}

// filled is a space of benchKeys keys with values of 64 bytes.
func filled() *Space {
	s := newSpace()
	value := make([]byte, 64)
	var key []byte
	for i := range benchKeys {
		key = benchKey(key, i*7919%benchKeys)
		s.Txn(0, 1, 0).SetString(key, value, 0)
	}
	return s
}

func BenchmarkGet(b *testing.B) {
	s := filled()
	b.ReportAllocs()
	i, key := 0, []byte(nil)
	for b.Loop() {
		i = (i + 611953) % benchKeys
		key = benchKey(key, i)
		if _, ok, _ := s.View(0, Instant{1, 1}).String(key); !ok {
			b.Fatal("missing")
		}
	}
}

func BenchmarkSet(b *testing.B) {
	s := filled()
	value := make([]byte, 64)
	b.ReportAllocs()
	i, key := 0, []byte(nil)
	for b.Loop() {
		i = (i + 611953) % benchKeys
		key = benchKey(key, i)
		s.Txn(0, 1, 0).SetString(key, value, 0)
	}
}

func BenchmarkAppendToLongString(b *testing.B) {
	s := newSpace()
	tx, key, data := s.Txn(0, 1, 0), []byte("k"), make([]byte, 10)
	tx.SetString(key, make([]byte, 64<<20), 0)
	i := 0
	for b.Loop() {
		if i++; i%1000 == 0 {
			s.Snapshot() // everything is shared again
		}
		if i%1_000_000 == 0 {
			tx.SetString(key, make([]byte, 64<<20), 0)
		}
		text, _, _ := tx.String(key)
		if _, err := tx.WriteString(key, text.Len(), data); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkSnapshot(b *testing.B) {
	s := filled()
	s.Txn(0, 1, 0).Delete(benchKey(nil, 0))
	for b.Loop() {
		s.Snapshot()
	}
}
