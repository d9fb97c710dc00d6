//lint:file-ignore SA1019 S2 is part of the stored format

package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/hash"
	"github.com/raftkv/raftkv/fsm/types/stream"
)

var readers = map[string]func(io.Reader) (*Loaded, error){"Read": readAll, "Validate": validate, "ValidateSerially": validateSerially}

// mixed adds every type and every kind of deadline, and a value too long for a buffered block.
func mixed(f filler) {
	for i := range 5000 {
		deadline := []keyspace.Deadline{0, f.deadline(), keyspace.ByWall(now + 5), keyspace.Deadline(now + 7)}[i%4]
		f.SetString(name("key", i), f.document(i), deadline)
	}
	for i := range 24 {
		members := []int{3, 600}[i%2]
		f.hash(name("hash", i), members)
		f.set(name("set", i), members)
		f.zset(name("zset", i), members)
		f.list(name("list", i), members)
		h := hash.New(f.Workspace())
		for j := range members {
			field := hash.Field{Name: name("field", j), Value: []byte("v"), Expires: int64(f.deadline())}
			if j == 0 && i%5 == 0 {
				field.Expires = 0
			}
			h.Set(field, now, hash.LimitsAt(&f.View))
		}
		f.Set(name("timed", i), h, []keyspace.Deadline{0, f.deadline(), keyspace.ByWall(now + 1e8)}[i%3])
		s := stream.New(f.Workspace())
		s.Append(stream.ID{MS: 1}, [][]byte{[]byte("f"), []byte("v")}, stream.Limits{Bytes: 4096, Entries: 100})
		f.Set(name("stream", i), s, 0)
	}
	f.SetString([]byte("long"), bytes.Repeat(f.noise(1000), maxBlockChunks*chunkPayload/900), 0)
}

// split returns the chunks of a snapshot.
func split(t *testing.T, data []byte) (parts []part) {
	t.Helper()
	frames, err := readFrames(bytes.NewReader(data))
	for err == nil && frames.offset < int64(len(data)) {
		var f frame
		err = frames.next(&f)
		parts = append(parts, part{f.tag, f.flags, f.payload})
	}
	if err != nil {
		t.Fatal(err)
	}
	return parts
}

func countFlag(parts []part, flag byte) (n int) {
	for _, p := range parts {
		if p.flags&flag != 0 {
			n++
		}
	}
	return n
}

func TestBlocksRoundTrip(t *testing.T) {
	for _, version := range []uint64{feature.SnapshotBlocks - 1, feature.SnapshotBlocks} {
		s := filled(t, version, mixed)
		plain := write(t, s)
		s.Compress = true
		stored := write(t, s)
		if n, _ := Write(io.Discard, s); n != int64(len(plain)) {
			t.Errorf("version %d: Write = %d, want the uncompressed size %d", version, n, len(plain))
		}
		parts, gated := split(t, stored), version >= feature.SnapshotBlocks
		if blocks, compressed := countFlag(parts, flagBlockEnd), countFlag(parts, flagCompressed); blocks > 0 != gated || compressed > 0 != gated {
			t.Errorf("version %d: %d blocks and %d compressed chunks", version, blocks, compressed)
		}
		for name, read := range readers {
			if _, err := read(bytes.NewReader(stored)); err != nil {
				t.Fatalf("version %d: %s: %v", version, name, err)
			}
		}
		l, _ := readAll(bytes.NewReader(stored))
		if !bytes.Equal(write(t, l.frozen()), plain) {
			t.Errorf("version %d: the snapshot does not round-trip", version)
		}
	}
}

// Loading builds the deadline indexes and totals that writes maintain one key at a time.
func TestLoadedStateExpiresLikeTheOriginal(t *testing.T) {
	s, want := filledSpace(t, feature.Newest, mixed)
	l, err := readAll(bytes.NewReader(write(t, s)))
	if err != nil {
		t.Fatal(err)
	}
	s.Keys.Release()
	got := l.Space
	for at := now; at <= now+1.1e8; at += 1e7 {
		for _, limit := range []int{100, 1 << 30} {
			gotDue, _ := got.NextDue()
			wantDue, _ := want.NextDue()
			if got.Stats(0, at) != want.Stats(0, at) || got.Bytes() != want.Bytes() || gotDue != wantDue {
				t.Fatalf("at %d: got %+v, %d bytes, due %d; want %+v, %d bytes, due %d",
					at, got.Stats(0, at), got.Bytes(), gotDue, want.Stats(0, at), want.Bytes(), wantDue)
			}
			got.RemoveDue(at, limit)
			want.RemoveDue(at, limit)
		}
	}
}

func TestIncompressibleChunksAreSkipped(t *testing.T) {
	f := filler{rand: newRand()}
	var z compressor
	attempts, noise := 0, f.noise(minCompressed)
	for range 10 * maxSkip {
		if z.skip == 0 {
			attempts++
		}
		if z.compress(noise) != nil {
			t.Fatal("noise was stored compressed")
		}
	}
	if attempts > 16 {
		t.Errorf("%d attempts on %d chunks of noise", attempts, 10*maxSkip)
	}
	for skipped := 0; z.compress(make([]byte, minCompressed)) == nil; skipped++ {
		if skipped == maxSkip {
			t.Fatal("compression did not resume")
		}
	}
}

func TestBadBlocksAreRejected(t *testing.T) {
	key := []byte{0, 0, 4, 1, 'k', 1, 'v'}
	chunk := func(flags byte, payload ...byte) part { return part{secDatabase, flags, payload} }
	one, two := chunk(flagBlockEnd, 0, 1), chunk(flagBlockEnd, 0, 2)
	long := s2.Encode(nil, slices.Concat([]byte{0, 0, 4, 1, 'k'}, binary.AppendUvarint(nil, chunkPayload), make([]byte, chunkPayload)))
	for name, parts := range map[string][]part{
		"key in two blocks":        {two, chunk(flagBlockEnd, key...), chunk(flagLast, key...)},
		"key spans two blocks":     {one, chunk(flagBlockEnd, key[:3]...), chunk(flagLast, key[3:]...)},
		"too few keys":             {two, chunk(flagLast, key...)},
		"no last block":            {one, chunk(flagBlockEnd, key...)},
		"block in another section": {{secMembers, flagBlockEnd, []byte{0}}, {secMembers, flagLast, []byte{0}}},
		"not compressed":           {one, chunk(flagLast|flagCompressed, 7, 0xff, 0xff)},
		"decompresses too far":     {one, chunk(flagLast|flagCompressed, long...)},
		"claims 4 GB":              {one, chunk(flagLast|flagCompressed, binary.AppendUvarint(nil, 1<<32-1)...)},
	} {
		data := build(slices.Concat([]part{goodHeader}, parts, []part{goodEnd})...)
		for how, read := range readers {
			if _, err := read(bytes.NewReader(data)); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s: %s: got error %v", name, how, err)
			}
		}
	}
}

// A few compressed chunks can stand for gigabytes, so an impossible length must fail before its data
// is read.
func TestImpossibleLengthIsRejectedAtOnce(t *testing.T) {
	zeros := slices.Repeat([]part{{secDatabase, flagCompressed, s2.Encode(nil, make([]byte, chunkPayload))}}, 1000)
	for name, prefix := range map[string][]byte{
		"key":    {0, 0, 4},
		"string": {0, 0, 4, 1, 'k'},
		"member": {byte(hash.TypeID), 0, 4, 1, 'k'},
	} {
		start := []part{goodHeader, {secDatabase, flagBlockEnd, []byte{0, 1}}, {secDatabase, 0, binary.AppendUvarint(prefix, 1<<40)}}
		data := build(slices.Concat(start, zeros, []part{{secDatabase, flagLast, nil}, goodEnd})...)
		for how, read := range readers {
			if _, err := read(bytes.NewReader(data)); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "is too large") {
				t.Errorf("%s: %s: got error %v", name, how, err)
			}
		}
	}
}

// Audits compare digests of the uncompressed form between binaries, so the boundaries of chunks and
// blocks must not move within a cluster version.
func TestBoundariesAreFrozen(t *testing.T) {
	for version, want := range map[uint64]string{
		9:  "c531ed1402369ef214619e543cada9f0c2d016a10a8439322a33cbce498e42d6",
		10: "5c0a55ab943799f3dda07efe820e846e655467ce52438b8283617e1d1c52bad5",
	} {
		data := write(t, filled(t, version, func(f filler) {
			for i := range 3000 {
				f.SetString(name("key", i), make([]byte, i%500), 0)
			}
			f.SetString([]byte("long"), make([]byte, 300_000), 0)
		}))
		if got := fmt.Sprintf("%x", sha256.Sum256(data)); got != want {
			t.Errorf("version %d: got digest %s, want %s", version, got, want)
		}
	}
}

func TestDamageInAnyBlockIsDetected(t *testing.T) {
	s := filled(t, feature.Newest, func(f filler) { shapes[1].fill(f, 6000) })
	s.Compress = true
	data := write(t, s)
	for i := 100; i < len(data); i += len(data) / 20 {
		bad := bytes.Clone(data)
		bad[i] ^= 1
		for _, input := range [][]byte{bad, data[:i]} {
			if _, err := readAll(bytes.NewReader(input)); !errors.Is(err, ErrCorrupt) {
				t.Errorf("damage at byte %d: got error %v", i, err)
			}
		}
	}
}

func TestReadLeavesLittleGarbage(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the buffers grow with the number of cores
	data := write(t, filled(t, feature.Newest, func(f filler) { shapes[0].fill(f, 60_000) }))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := readAll(bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if got, want := after.Mallocs-before.Mallocs, uint64(len(data))/3000; got > want {
		t.Errorf("%d allocations for %d bytes, want at most %d", got, len(data), want)
	}
}

// FuzzBlocks reads a database section of three chunks with arbitrary flags. The parallel and the
// serial reader must agree, and accepted input must round-trip.
func FuzzBlocks(f *testing.F) {
	a, b := []byte{0, 0, 4, 1, 'a', 1, 'v'}, []byte{0, 1, 4, 9, 1, 'b', 0}
	f.Add([]byte{0, 2}, a, b, byte(flagBlockEnd), byte(flagBlockEnd))
	f.Add([]byte{0, 2}, s2.Encode(nil, b), a, byte(flagBlockEnd), byte(flagBlockEnd|flagCompressed))
	f.Add([]byte{0, 1}, a[:2], a[2:], byte(flagBlockEnd), byte(0))
	f.Fuzz(func(t *testing.T, first, second, third []byte, flags1, flags2 byte) {
		data := build(goodHeader, part{secDatabase, flags1, first}, part{secDatabase, flags2, second}, part{secDatabase, flagLast, third}, goodEnd)
		_, invalid := validate(bytes.NewReader(data))
		if _, err := validateSerially(bytes.NewReader(data)); (err == nil) != (invalid == nil) {
			t.Fatalf("Validate returns %v, but ValidateSerially %v", invalid, err)
		}
		l, err := readAll(bytes.NewReader(data))
		if err != nil {
			if invalid == nil {
				t.Fatalf("Validate accepts what Read rejects: %v", err)
			}
			return
		}
		if _, err := validate(bytes.NewReader(write(t, l.frozen()))); err != nil {
			t.Fatal(err)
		}
	})
}
