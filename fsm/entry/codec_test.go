package entry

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"

	"github.com/raftkv/raftkv/fsm/feature"
)

func cmd(words ...string) Command {
	c := Command{}
	for _, w := range words {
		c.Args = append(c.Args, []byte(w))
	}
	return c
}

func by(c *Caller) Command { return Command{Args: cmd("S").Args, Caller: c} }

func in(db int, c Command) Command {
	c.In(db)
	return c
}

func read(words ...string) Command {
	c := cmd(words...)
	c.Read = true
	return c
}

func TestRoundTrip(t *testing.T) {
	tests := []struct {
		name     string
		in, want []Proposal
	}{
		{name: "tick"},
		{
			name: "one command",
			in:   []Proposal{{Commands: []Command{cmd("SET", "k", "v")}}},
			want: []Proposal{{Commands: []Command{cmd("SET", "k", "v")}}},
		},
		{
			name: "reads are left out",
			in:   []Proposal{{DB: 3, Commands: []Command{read("GET", "a"), cmd("DEL", "a"), read("GET", "a")}}},
			want: []Proposal{{DB: 3, Commands: []Command{cmd("DEL", "a")}}},
		},
		{
			name: "a proposal of reads is left out",
			in: []Proposal{
				{Atomic: true, Watches: []Watch{{Key: []byte("w")}}, Commands: []Command{read("GET", "a")}},
				{Commands: []Command{cmd("INCR", "n")}},
			},
			want: []Proposal{{Commands: []Command{cmd("INCR", "n")}}},
		},
		{
			name: "atomic with watches",
			in: []Proposal{{
				DB: 15, Atomic: true,
				Watches:  []Watch{{DB: 2, Key: []byte("w\x00"), Version: math.MaxUint64}, {Key: []byte{}}},
				Commands: []Command{cmd("SET", "", ""), cmd("A"), {}},
			}},
			want: []Proposal{{
				DB: 15, Atomic: true,
				Watches:  []Watch{{DB: 2, Key: []byte("w\x00"), Version: math.MaxUint64}, {Key: []byte{}}},
				Commands: []Command{cmd("SET", "", ""), cmd("A"), {Args: [][]byte{}}},
			}},
		},
		{
			name: "several databases, of which reads leave no trace",
			in: []Proposal{{DB: 2, Atomic: true, Commands: []Command{
				cmd("A"), in(3, cmd("B")), in(2, cmd("C")), in(9, read("D")), in(-1, cmd("E")),
			}}, {DB: 2, Commands: []Command{cmd("A"), in(9, read("B")), in(2, cmd("C"))}}},
			want: []Proposal{{DB: 2, Atomic: true, Commands: []Command{
				cmd("A"), in(3, cmd("B")), cmd("C"), in(-1, cmd("E")),
			}}, {DB: 2, Commands: []Command{cmd("A"), cmd("C")}}},
		},
		{
			name: "a reply's protocol is the proposer's own",
			in:   []Proposal{{Commands: []Command{{Args: cmd("A").Args, Proto: 3}}}},
			want: []Proposal{{Commands: []Command{cmd("A")}}},
		},
		{
			name: "system",
			in:   []Proposal{{System: true, Commands: []Command{cmd("MEMBER-SET", "n1", "r", "s", "h")}}},
			want: []Proposal{{System: true, Commands: []Command{cmd("MEMBER-SET", "n1", "r", "s", "h")}}},
		},
		{
			name: "one that waits",
			in:   []Proposal{{Waits: true, DB: 1, Commands: []Command{cmd("BLPOP", "k", "0")}}, {Waits: true, Commands: []Command{read("XREAD")}}, {Waits: true, Blocked: true, Commands: []Command{cmd("BLPOP", "k", "0")}}},
			want: []Proposal{{Waits: true, DB: 1, Commands: []Command{cmd("BLPOP", "k", "0")}}, {Waits: true, Blocked: true, Commands: []Command{cmd("BLPOP", "k", "0")}}},
		},
		{
			name: "callers of scripts",
			in: []Proposal{{Commands: []Command{
				cmd("A"), by(&Caller{Permissions: []byte("r\x00"), Full: true}), by(&Caller{Full: true}), by(&Caller{Permissions: []byte("r")}), by(&Caller{}),
			}}, {Commands: []Command{by(&Caller{})}}, {Commands: []Command{{Args: cmd("R").Args, Read: true, Caller: &Caller{Full: true}}, cmd("A")}}},
			want: []Proposal{{Commands: []Command{
				cmd("A"), by(&Caller{Permissions: []byte("r\x00"), Full: true}), by(&Caller{Full: true}), by(&Caller{Permissions: []byte("r")}), by(nil),
			}}, {Commands: []Command{by(nil)}}, {Commands: []Command{cmd("A")}}},
		},
		{
			name: "tickets, also of one that only reads",
			in:   []Proposal{{Ticket: Ticket{math.MaxUint64, math.MaxUint64}, DB: 1, Commands: []Command{cmd("A")}}, {Ticket: Ticket{Term: 1}, Commands: []Command{read("R")}}},
			want: []Proposal{{Ticket: Ticket{math.MaxUint64, math.MaxUint64}, DB: 1, Commands: []Command{cmd("A")}}, {Ticket: Ticket{Term: 1}, Commands: []Command{}}},
		},
		{
			name: "chains",
			in:   []Proposal{{Chain: math.MaxUint64, Ticket: Ticket{1, 2}, DB: 1, Blocked: true, Commands: []Command{cmd("A")}}},
			want: []Proposal{{Chain: math.MaxUint64, Ticket: Ticket{1, 2}, DB: 1, Blocked: true, Commands: []Command{cmd("A")}}},
		},
		{
			name: "users",
			in:   []Proposal{{Commands: []Command{by(&Caller{User: []byte("u")}), by(&Caller{User: []byte("v"), Permissions: []byte("r")}), cmd("A")}}},
			want: []Proposal{{Commands: []Command{by(&Caller{User: []byte("u")}), by(&Caller{User: []byte("v"), Permissions: []byte("r")}), cmd("A")}}},
		},
		{
			name: "databases that cannot be",
			in:   []Proposal{{DB: -1, Watches: []Watch{{DB: math.MinInt32, Key: []byte("w")}}, Commands: []Command{cmd("A")}}},
			want: []Proposal{{DB: -1, Watches: []Watch{{DB: math.MinInt32, Key: []byte("w")}}, Commands: []Command{cmd("A")}}},
		},
		{
			name: "large",
			in:   []Proposal{{Commands: []Command{cmd("SET", "k", strings.Repeat("v", 1<<20))}}},
			want: []Proposal{{Commands: []Command{cmd("SET", "k", strings.Repeat("v", 1<<20))}}},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			in := &Batch{Version: feature.Newest, ID: math.MaxUint64 - 1, Now: 1_700_000_000_123, Proposals: tt.in}
			data := Append([]byte("before"), in)
			got, err := Decode(data[len("before"):])
			if err != nil {
				t.Fatal(err)
			}
			want := &Batch{Version: feature.Newest, ID: in.ID, Now: in.Now, Proposals: tt.want}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v\nwant %+v", got, want)
			}
			size := 32
			for i := range tt.in {
				size += tt.in[i].Size()
			}
			if len(data) > size {
				t.Errorf("%d bytes, Size promised at most %d", len(data), size)
			}
		})
	}
}

// TestEncoding pins the bytes of a batch, because existing logs must stay readable.
func TestEncoding(t *testing.T) {
	got := Append(nil, &Batch{Version: 1, ID: 0x0807060504030201, Now: -1, Proposals: []Proposal{
		{Commands: []Command{cmd("SET", "k", "v"), read("GET", "k")}},
		{DB: 2, Atomic: true, Watches: []Watch{{DB: 1, Key: []byte("w"), Version: 300}}, Commands: []Command{cmd("A")}},
		{System: true, Commands: []Command{cmd("M", "")}},
		{DB: 2, Atomic: true, Commands: []Command{cmd("A"), in(5, cmd("B"))}},
	}})
	want := "\x01\x00" + "\x01\x02\x03\x04\x05\x06\x07\x08" + "\x01" + "\x04" + // version, flags, id, now, proposals
		"\x00" + "\x01" + "\x03" + "\x03SET\x01k\x01v" +
		"\x0d\x02" + "\x01" + "\x01\x01w\xac\x02" + "\x01" + "\x01" + "\x01A" +
		"\x02" + "\x01" + "\x02" + "\x01M\x00" +
		"\x15\x02" + "\x02" + "\x02\x01\x01A" + "\x05\x01\x01B"
	if string(got) != want {
		t.Errorf("got  %x\nwant %x", got, want)
	}
	for version, want := range map[uint16]string{
		feature.WallClock - 1: "\x03\x00" + "\x01\x00\x00\x00\x00\x00\x00\x00" + "\x04" + "\x00",
		feature.WallClock:     "\x04\x01" + "\x01\x00\x00\x00\x00\x00\x00\x00" + "\x04" + "\xab\x02" + "\x00", // the wall offset follows now
	} {
		b := &Batch{Version: version, ID: 1, Now: 2, WallOffset: -150}
		got := Append(nil, b)
		if string(got) != want {
			t.Errorf("version %d: got  %x\nwant %x", version, got, want)
		}
		if version < feature.WallClock {
			b.WallOffset = 0
		}
		if back, err := Decode(got); err != nil || !reflect.DeepEqual(back, b) {
			t.Errorf("version %d: got back %+v, %v", version, back, err)
		}
	}
}

// Below feature.Blocking, the Waits flag is neither written nor accepted.
func TestWaitsHasItsVersion(t *testing.T) {
	waits := Proposal{Waits: true, Commands: []Command{cmd("A")}}
	for version, want := range map[uint16]string{
		feature.Blocking - 1: "\x04\x00" + "\x01\x00\x00\x00\x00\x00\x00\x00" + "\x04" + "\x01" + "\x00" + "\x01\x01\x01A",
		feature.Blocking:     "\x05\x00" + "\x01\x00\x00\x00\x00\x00\x00\x00" + "\x04" + "\x01" + "\x20" + "\x01\x01\x01A",
	} {
		got := Append(nil, &Batch{Version: version, ID: 1, Now: 2, Proposals: []Proposal{waits}})
		if string(got) != want {
			t.Errorf("version %d: got  %x\nwant %x", version, got, want)
		}
		if back, err := Decode(got); err != nil || back.Proposals[0].Waits != (version == feature.Blocking) {
			t.Errorf("version %d: got back %+v, %v", version, back, err)
		}
	}
}

// Below their version, tickets and users are neither written nor accepted.
func TestTicketsAndUsersHaveTheirVersion(t *testing.T) {
	const head = "\x00" + "\x01\x00\x00\x00\x00\x00\x00\x00" + "\x04" + "\x01"
	for want, p := range map[string]Proposal{
		"\x80\x02" + "\x03\x09\x00\x00\x00\x00\x00\x00\x00" + "\x01\x01\x01S": {Ticket: Ticket{3, 9}, Commands: []Command{cmd("S")}},
		"\x80\x01" + "\x01\x01\x01S" + "\x04\x01u":                            {Commands: []Command{by(&Caller{User: []byte("u")})}},
	} {
		for version, want := range map[uint16]string{5: "\x05" + head + "\x00\x01\x01\x01S", 6: "\x06" + head + want} {
			if got := Append(nil, &Batch{Version: version, ID: 1, Now: 2, Proposals: []Proposal{p}}); string(got) != want {
				t.Errorf("version %d: got  %x\nwant %x", version, got, want)
			}
		}
		if _, err := Decode([]byte("\x05" + head + want)); !errors.Is(err, ErrVersion) {
			t.Errorf("%x at version 5: got error %v", want, err)
		}
	}
	if _, err := Decode([]byte("\x06" + head + "\x80\x02" + "\x00\x09\x00\x00\x00\x00\x00\x00\x00" + "\x00")); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a ticket without a term: got error %v", err)
	}
}

func TestManyCommandsShareNothing(t *testing.T) {
	b := &Batch{Version: feature.Newest}
	for i := range 1000 {
		b.Proposals = append(b.Proposals, Proposal{Commands: []Command{cmd("SET", strings.Repeat("k", i%7), "v")}})
	}
	got, err := Decode(Append(nil, b))
	if err != nil {
		t.Fatal(err)
	}
	// Arguments alias the data; growing one must not reach into the next.
	_ = append(got.Proposals[0].Commands[0].Args[0], 'x')
	_ = append(got.Proposals[0].Commands[0].Args, []byte("x"))
	if !reflect.DeepEqual(got, b) {
		t.Error("a decoded batch changed when one of its slices grew")
	}
}

func TestDecodeRefuses(t *testing.T) {
	good := Append(nil, &Batch{Version: feature.Newest, ID: 7, Now: 1, Proposals: []Proposal{{
		DB: 1, Atomic: true, Watches: []Watch{{Key: []byte("w"), Version: 3}}, Commands: []Command{cmd("SET", "k", "v")},
	}}})
	change := func(i int, b byte) []byte {
		d := bytes.Clone(good)
		d[i] = b
		return d
	}
	const headLen = 1 + 1 + 8 + 1 // version, flags, id, now
	tests := []struct {
		name string
		data []byte
		want error
	}{
		{"empty", nil, ErrCorrupt},
		{"version 0", change(0, 0), ErrVersion},
		{"a newer version", change(0, feature.Newest+1), ErrVersion},
		{"unknown batch flag", slices.Replace(slices.Clone(good), 1, 2, binary.AppendUvarint(nil, flagReceivers<<1)...), ErrVersion},
		{"a batch flag that came later", append([]byte{feature.WallClock - 1}, change(1, flagWallOffset)[1:]...), ErrVersion},
		{"unknown proposal flag", slices.Concat(good[:headLen+1], binary.AppendUvarint(nil, flagChain<<1), good[headLen+2:]), ErrVersion},
		{"a proposal flag that came later", append([]byte{feature.Blocking - 1}, change(headLen+1, flagWaits)[1:]...), ErrVersion},
		{"more proposals than bytes", change(headLen, 0x7f), ErrCorrupt},
		{"one proposal more", change(headLen, 2), ErrCorrupt},
		{"bytes behind", append(bytes.Clone(good), 0), ErrCorrupt},
		{"endless varint", append(good[:headLen:headLen], bytes.Repeat([]byte{0xff}, 20)...), ErrCorrupt},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := Decode(tt.data); !errors.Is(err, tt.want) {
				t.Errorf("got error %v, want %v", err, tt.want)
			}
		})
	}
	for n := range good {
		if _, err := Decode(good[:n]); !errors.Is(err, ErrCorrupt) {
			t.Errorf("cut off after %d bytes: got error %v, want ErrCorrupt", n, err)
		}
	}
}

// A count larger than the data must not cause an allocation.
func TestDecodeAllocatesLittle(t *testing.T) {
	head := Append(nil, &Batch{Version: feature.Newest})
	head = head[:len(head)-1]
	hostile := append(head, 0xff, 0xff, 0xff, 0x7f)
	hostile = append(hostile, make([]byte, 64)...)
	const runs = 100
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range runs {
		if _, err := Decode(hostile); err == nil {
			t.Fatal("hostile batch was read")
		}
	}
	runtime.ReadMemStats(&after)
	if got := (after.TotalAlloc - before.TotalAlloc) / runs; got > 16<<10 {
		t.Errorf("a hostile entry of %d bytes allocated %d", len(hostile), got)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte{})
	f.Add(Append(nil, &Batch{Version: feature.Newest, ID: 1, Now: 2, Proposals: []Proposal{{
		DB: 1, Atomic: true, System: true, Watches: []Watch{{DB: 1, Key: []byte("w"), Version: 300}},
		Commands: []Command{cmd("SET", "k", "v"), cmd("GET", "k")},
	}, {Commands: []Command{cmd("PING"), in(7, cmd("PING"))}}, {Waits: true, Commands: []Command{cmd("BLPOP", "k", "0")}}, {Commands: []Command{by(&Caller{Permissions: []byte("r"), Full: true})}}}}))
	f.Add(Append(nil, &Batch{Version: feature.Newest, Proposals: []Proposal{
		{Ticket: Ticket{3, 9}, Commands: []Command{by(&Caller{User: []byte("u")})}}, {Ticket: Ticket{4, 1}},
	}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := Decode(data)
		if err != nil {
			if !errors.Is(err, ErrVersion) && !errors.Is(err, ErrCorrupt) {
				t.Fatalf("error of no known kind: %v", err)
			}
			return
		}
		once := Append(nil, b)
		again, err := Decode(once)
		if err != nil {
			t.Fatalf("what was encoded cannot be decoded: %v", err)
		}
		if twice := Append(nil, again); !bytes.Equal(once, twice) {
			t.Fatalf("two encodings of one batch:\n%x\n%x", once, twice)
		}
	})
}

func BenchmarkCodec(b *testing.B) {
	batch := &Batch{Version: feature.Newest}
	for range 128 {
		batch.Proposals = append(batch.Proposals, Proposal{Commands: []Command{cmd("SET", "key:000000001234", strings.Repeat("v", 100))}})
	}
	data := Append(nil, batch)
	b.Run("append128", func(b *testing.B) {
		buf := make([]byte, 0, len(data))
		b.SetBytes(int64(len(data)))
		for b.Loop() {
			buf = Append(buf[:0], batch)
		}
	})
	b.Run("decode128", func(b *testing.B) {
		b.SetBytes(int64(len(data)))
		b.ReportAllocs()
		for b.Loop() {
			if _, err := Decode(data); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// A Decoder's reused memory must not keep earlier, longer batches alive.
func TestDecoderReleasesOldBatches(t *testing.T) {
	long := &Batch{Version: feature.Newest}
	for range 100 {
		long.Proposals = append(long.Proposals, Proposal{
			Atomic: true, Watches: []Watch{{Key: []byte("w")}}, Commands: []Command{cmd("SET", "k", "v"), cmd("SET", "k", "v")},
		})
	}
	short := &Batch{Version: feature.Newest, Proposals: []Proposal{{Commands: []Command{cmd("SET", "k", "v")}}}}
	var d Decoder
	decode := func(b *Batch) weak.Pointer[byte] {
		data := Append(nil, b)
		got, err := d.Decode(data)
		if err != nil || !reflect.DeepEqual(got.Proposals, b.Proposals) {
			t.Fatalf("got %+v, %v; want %+v", got, err, b)
		}
		return weak.Make(&data[0])
	}
	decode(long) // grow the buffers
	old := decode(long)
	decode(short)
	runtime.GC()
	if old.Value() != nil {
		t.Error("the data of a batch before the last one are kept")
	}
	runtime.KeepAlive(&d)
}

func TestBudgetHasItsVersion(t *testing.T) {
	budget := Limits{Steps: 300, MaxMemory: 64, Threshold: 65, Evicts: true}
	for version, want := range map[uint16]Limits{feature.Budgets - 1: {}, feature.Budgets: budget} {
		data := Append(nil, &Batch{Version: version, ID: 1, Now: 2, Budget: budget})
		if got, err := Decode(data); err != nil || got.Budget != want {
			t.Errorf("version %d: got %+v, %v; want %+v", version, got, err, want)
		}
		const form = "\x08\x0e\x01\x00\x00\x00\x00\x00\x00\x00\x04\xd8\x04\x80\x01\x02\x00"
		if version == feature.Budgets && string(data) != form {
			t.Errorf("got %q, want %q", data, form)
		}
	}
}

func TestCapacityHasItsVersion(t *testing.T) {
	for version, want := range map[uint16]int64{feature.Capacity - 1: 0, feature.Capacity: 300} {
		data := Append(nil, &Batch{Version: version, ID: 1, Now: 2, Budget: Limits{MaxMemory: 1, Threshold: 1, Capacity: 300}})
		if got, err := Decode(data); err != nil || got.Budget.Capacity != want {
			t.Errorf("version %d: got %+v, %v; want capacity %d", version, got, err, want)
		}
		const form = "\x0b\x24\x01\x00\x00\x00\x00\x00\x00\x00\x04\x02\x00\xd8\x04\x00"
		if version == feature.Capacity && string(data) != form {
			t.Errorf("got %q, want %q", data, form)
		}
	}
}

func TestOverlapsHasItsVersion(t *testing.T) {
	for version, want := range map[uint16]bool{feature.Overlap - 1: false, feature.Overlap: true} {
		got, err := Decode(Append(nil, &Batch{Version: version, ID: 1, Now: 2, Budget: Limits{Overlaps: true}}))
		if err != nil || got.Budget.Overlaps != want {
			t.Errorf("version %d: got %+v, %v; want %v", version, got, err, want)
		}
	}
}

func TestDefinitionsHaveTheirVersion(t *testing.T) {
	for version, want := range map[uint16]int64{feature.ReservedMemory - 1: 0, feature.ReservedMemory: 5000} {
		sent := &Batch{Version: version, ID: 1, Now: 2, Budget: Limits{Definitions: 5000}}
		if got, err := Decode(Append(nil, sent)); err != nil || got.Budget.Definitions != want {
			t.Errorf("version %d: got %+v, %v; want %v", version, got, err, want)
		}
	}
}

func TestOverdrawnHasItsVersion(t *testing.T) {
	for version, want := range map[uint16]bool{feature.ReservedMemory - 1: false, feature.ReservedMemory: true} {
		sent := &Batch{Version: version, ID: 1, Now: 2, Budget: Limits{Overdrawn: true}}
		if got, err := Decode(Append(nil, sent)); err != nil || got.Overdrawn() != want || sent.Overdrawn() != want {
			t.Errorf("version %d: got %+v, %v; want %v", version, got, err, want)
		}
	}
}

func TestSubscribersHaveTheirVersion(t *testing.T) {
	for _, tt := range []struct {
		version           uint16
		subscribers, want bool
	}{
		{feature.ScriptPublish, false, false},
		{feature.ScriptPublish, true, true},
		{feature.ScriptPublish - 1, false, true}, // the entry cannot rule them out
		{feature.ScriptPublish - 1, true, true},
	} {
		proposed := &Batch{Version: tt.version, Subscribers: tt.subscribers}
		logged, err := Decode(Append(nil, proposed))
		if err != nil {
			t.Fatal(err)
		}
		if a, b := proposed.MayHaveSubscribers(), logged.MayHaveSubscribers(); a != tt.want || b != tt.want {
			t.Errorf("%+v: got %v on the proposer and %v on a replica", tt, a, b)
		}
	}
}
