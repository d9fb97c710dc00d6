package fsm

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// bootstrapped returns a Machine at the given cluster version, and its position.
func bootstrapped(version uint64) (*Machine, Position) {
	m := New()
	m.Apply(Position{1, 1}, &entry.Batch{Version: uint16(version), ID: 1, Now: 1000, Proposals: []entry.Proposal{{
		System: true, Commands: []entry.Command{system.ClusterInit("7b8b965a-d07b-4a1f-9d3c-0c8f6a1b2c3d"), system.ClusterVersion(version)},
	}}}, nil)
	return m, Position{1, 1}
}

func args(words ...string) (a [][]byte) {
	for _, w := range words {
		a = append(a, []byte(w))
	}
	return a
}

// Chunks of several proposals are interleaved. A follower restored after each chunk must match the
// proposer, and no proposal has any effect before its last chunk.
func TestChunks(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	a, at := bootstrapped(feature.Chunks)
	b, _ := bootstrapped(feature.Chunks)
	type sent struct {
		*chunk.Splitter
		p *entry.Proposal
	}
	var waiting []sent
	for i := range 4 {
		key := string(rune('a' + i))
		p := &entry.Proposal{Atomic: true, Commands: []entry.Command{
			{Args: args("SET", key, string(bytes.Repeat([]byte(key), 50_000+i)))},
			{Args: args("STRLEN", key), Read: true},
			{Args: args("RPUSH", "order", key)},
		}}
		waiting = append(waiting, sent{chunk.Split(p, uint64(i), feature.Chunks), p})
	}
	for len(waiting) > 0 {
		i := rnd.IntN(len(waiting))
		piece := waiting[i].Next(20_000)
		p := piece.Proposal()
		if piece.Last() {
			p.Whole = waiting[i].p
		}
		batch := &entry.Batch{Version: feature.Chunks, ID: rnd.Uint64(), Now: 1000, Proposals: []entry.Proposal{p}}
		at.Index++
		w := resp.NewWriter(2, nil)
		a.Apply(at, batch, []*resp.Writer{w})
		decoded, err := entry.Decode(entry.Append(nil, batch))
		if err != nil {
			t.Fatal(err)
		}
		b.Apply(at, decoded, nil)
		restored := New()
		if err := restored.Restore(bytes.NewReader(stream(t, b))); err != nil {
			t.Fatal(err)
		}
		if b = restored; a.Digest() != b.Digest() {
			t.Fatalf("the states differ after the chunk at %d of %d", piece.Offset, piece.Size)
		}
		key := waiting[i].p.Commands[0].Args[1]
		want := "+OK\r\n"
		if piece.Last() {
			want = "*3\r\n+OK\r\n:" + string(rune('5')) + "000" + string(key[0]-'a'+'0') + "\r\n:"
			waiting = append(waiting[:i], waiting[i+1:]...)
		} else {
			waiting[i].Advance()
			if exists := ask(t, a, "EXISTS", string(key)); exists != ":0\r\n" {
				t.Errorf("a part of %s shows", key)
			}
		}
		if got := string(w.Bytes()); len(got) < len(want) || got[:len(want)] != want {
			t.Errorf("reply %q, want %q", got, want)
		}
	}
	if got := ask(t, b, "LLEN", "order"); got != ":4\r\n" {
		t.Errorf("LLEN = %q", got)
	}
	if _, some := a.PendingChunks(); some {
		t.Error("a chunked proposal is still pending")
	}
}

// A chunked value is stored without a copy. Modifying it must not affect the other values in the
// same buffer.
func TestChunkedValue(t *testing.T) {
	a, at := bootstrapped(feature.Chunks)
	b, _ := bootstrapped(feature.Chunks)
	value := bytes.Repeat([]byte("0123456789"), 30_000)
	p := &entry.Proposal{Atomic: true, Commands: []entry.Command{
		{Args: args("SET", "k", string(value))}, {Args: args("SET", "other", string(value[:9000]))},
	}}
	c := chunk.Split(p, 1, feature.Chunks)
	whole := c.Next(1 << 20)
	changes := entry.Proposal{Commands: []entry.Command{
		{Args: args("COPY", "k", "copy")}, {Args: args("SETRANGE", "k", "65535", "xy")}, {Args: args("APPEND", "k", "end")}, {Args: args("APPEND", "other", "end")},
	}}
	for _, to := range []struct {
		*Machine
		first entry.Proposal
	}{{a, whole.Proposal()}, {b, *p}} {
		for i, p := range []entry.Proposal{to.first, changes} {
			to.Apply(Position{at.Index + 1 + uint64(i), at.Term}, &entry.Batch{Version: feature.Chunks, ID: 1, Now: 1000, Proposals: []entry.Proposal{p}}, nil)
		}
	}
	if a.Digest() != b.Digest() {
		t.Error("the values differ from those of the same commands in one entry")
	}
	if got := ask(t, a, "GETRANGE", "k", "65530", "65540"); got != "$11\r\n01234xy7890\r\n" {
		t.Errorf("GETRANGE = %q", got)
	}
	if got := ask(t, a, "GETRANGE", "copy", "65530", "65540"); got != "$11\r\n01234567890\r\n" {
		t.Errorf("GETRANGE of the copy = %q", got)
	}
}

// ask runs a read.
func ask(t *testing.T, m *Machine, words ...string) string {
	t.Helper()
	w := resp.NewWriter(2, nil)
	if err := m.Read(&entry.Proposal{Commands: []entry.Command{{Args: args(words...), Read: true}}}, m.Now(), w); err != nil {
		t.Fatal(err)
	}
	return string(w.Bytes())
}

// Incomplete proposals are dropped on a term change and after a timeout, which NextDue reports.
// Below feature.Chunks, chunks are ignored.
func TestIncompleteProposalsAreDropped(t *testing.T) {
	big := &entry.Proposal{Commands: []entry.Command{{Args: args("SET", "k", string(make([]byte, 1000)))}}}
	apply := func(m *Machine, at Position, now int64, ps ...entry.Proposal) string {
		w := resp.NewWriter(2, nil)
		ws := []*resp.Writer{w}[:len(ps)]
		m.Apply(at, &entry.Batch{Version: feature.Chunks - 1, ID: 1, Now: now, Proposals: ps}, ws)
		return string(w.Bytes())
	}
	for _, tt := range []struct {
		name    string
		version uint64
		next    Position
		now     int64
		begun   string
		ended   string
	}{
		{"goes on", feature.Chunks, Position{3, 1}, 1000, "+OK\r\n", "+OK\r\n"},
		{"another term", feature.Chunks, Position{3, 2}, 1000, "+OK\r\n", ""},
		{"two minutes later", feature.Chunks, Position{3, 1}, 121_000, "+OK\r\n", ""},
		{"older cluster", feature.Chunks - 1, Position{3, 1}, 1000, "", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m, _ := bootstrapped(tt.version)
			c := chunk.Split(big, 1, feature.Chunks)
			first := c.Next(500)
			if got := apply(m, Position{2, 1}, 1000, first.Proposal()); got != tt.begun {
				t.Errorf("the first chunk: %q, want %q", got, tt.begun)
			}
			if due, ok := m.NextDue(); ok != (tt.begun != "") || ok && due != 121_000 {
				t.Errorf("due at %d, %v", due, ok)
			}
			c.Advance()
			last := c.Next(5000)
			if got := apply(m, tt.next, tt.now, last.Proposal()); got != tt.ended {
				t.Errorf("the last chunk: %q, want %q", got, tt.ended)
			}
		})
	}
}

// A chunked script keeps its caller.
func TestChunksKeepCaller(t *testing.T) {
	caller := &entry.Caller{Full: true, Permissions: []byte("few")}
	p := &entry.Proposal{Commands: []entry.Command{{Args: args("EVAL", "return 1", "0"), Caller: caller}}}
	joined, err := chunk.Join(chunk.Split(p, 1, feature.Newest).Next(1000).Data)
	if err != nil {
		t.Fatal(err)
	}
	if got := joined.Commands[0].Caller; got == nil || !got.Full || string(got.Permissions) != "few" {
		t.Errorf("got the caller %+v, want %+v", got, caller)
	}
}

// A snapshot shares the reassembly buffer of an incomplete proposal, so the value stored from that
// buffer must not be modified in place.
func TestSnapshotOfChunksIgnoresLaterWrites(t *testing.T) {
	m, at := bootstrapped(feature.Chunks)
	apply := func(p entry.Proposal) {
		at.Index++
		m.Apply(at, &entry.Batch{Version: feature.Chunks, ID: 1, Now: 1000, Proposals: []entry.Proposal{p}}, nil)
	}
	set := entry.Command{Args: args("SET", "k", string(bytes.Repeat([]byte("a"), 300_000)))}
	c := chunk.Split(&entry.Proposal{Commands: []entry.Command{set}}, 1, feature.Chunks)
	first := c.Next(200_000)
	apply(first.Proposal())
	want := stream(t, m)
	snap := m.Snapshot()
	defer snap.Release()

	c.Advance()
	last := c.Next(200_000)
	apply(last.Proposal())
	apply(entry.Proposal{Commands: []entry.Command{{Args: args("SETRANGE", "k", "1", "b")}}})
	if got := ask(t, m, "GETRANGE", "k", "0", "2"); got != "$3\r\naba\r\n" {
		t.Fatalf("GETRANGE = %q", got)
	}
	var got bytes.Buffer
	if _, err := snap.WriteTo(&got); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.Bytes(), want) {
		t.Error("a later write changed the snapshot")
	}
}
