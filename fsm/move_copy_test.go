package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp"
)

// growingCommands each add to the key {a}, given a counter.
var growingCommands = []string{
	"APPEND {a} %040d", "RPUSH {a} %040d", "SADD {a} m%040d", "ZADD {a} %d %040[1]d",
	"HSETEX {a} PX 1%04d FIELDS 1 %040[1]d v", "XADD {a} IDMP p %d * f %040[1]d",
}

func TestLargeValuesMoveInParts(t *testing.T) {
	for _, format := range growingCommands {
		t.Run(strings.Fields(format)[0], func(t *testing.T) {
			r := newMoveRig(t)
			from, to := r.groups[0], r.groups[1]
			from.repeat(3000, format)
			from.do("HSET {a} long "+strings.Repeat("x", 70_000), "XGROUP CREATE {a} g 0", "XREADGROUP GROUP g c STREAMS {a} >")
			v := from.open(to, slotsOfTag("a"))
			first := from.m.Bytes()
			for i := 0; to.m.Bytes() == 0; i++ {
				v.copy(30_011)
				to.restart()
				from.do(fmt.Sprintf(format, 3000+i))
				if got := v.keys.Pending(); got == 0 {
					t.Fatal("Pending = 0 for a changed key")
				}
			}
			if to.m.Bytes() < first {
				t.Errorf("the first copy has %d bytes, want at least %d", to.m.Bytes(), first)
			}
			want := from.read(0, "DUMP {a}", "OBJECT ENCODING {a}", "MEMORY USAGE {a}")
			v.finish()
			to.restart()
			if to.read(0, "DUMP {a}", "OBJECT ENCODING {a}", "MEMORY USAGE {a}") != want {
				t.Error("the value differs after the move")
			}
		})
	}
}

func TestExportRunsConcurrentlyWithApply(t *testing.T) {
	for _, format := range growingCommands {
		r := newMoveRig(t)
		from, to := r.groups[0], r.groups[1]
		from.repeat(2000, format)
		v := from.open(to, slotsOfTag("a"))
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := range 200 {
				from.do(fmt.Sprintf(format, 2000+i))
			}
		}()
		for range 20 {
			v.copyDuringWrites(20_000)
		}
		<-done
		want := from.read(0, "DUMP {a}")
		if v.finish(); to.read(0, "DUMP {a}") != want {
			t.Errorf("%s: the value differs after the move", format)
		}
	}
}

// TestMoveKeepsEachDeadlineOnItsClock sets the target's wall clock ahead after a move.
func TestMoveKeepsEachDeadlineOnItsClock(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.populate("{a}", 1)
	from.open(to, slotsOfTag("a")).finish()
	r.wall, to.ahead = r.wall+300, to.ahead-300
	if got, want := to.do("PTTL {a}log0", "PTTL {a}wall0", "HPTTL {a}hash0 FIELDS 1 f"), ":1000 :700 *1 :1000"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestExportSeesRollback(t *testing.T) {
	r := newMoveRig(t)
	from, to := r.groups[0], r.groups[1]
	from.do("SETRANGE {a} 99999 x")
	v := from.open(to, slotsOfTag("a"))
	v.catchUp()
	from.m.keys.Begin()
	txn := from.m.keys.Txn(0, from.m.Now(), 0)
	txn.Rename([]byte("{a}"), []byte("{a}new"))
	txn.SetString([]byte("{a}"), []byte("short"), 0)
	from.m.keys.Undo()
	if from.apply(); v.keys.Pending() < 100_000 {
		t.Errorf("Pending = %d, want the size of the restored key", v.keys.Pending())
	}
	v.finish()
	if got := to.read(0, "STRLEN {a}", "DBSIZE"); got != ":100000 :1" {
		t.Errorf("STRLEN and DBSIZE = %s", got)
	}
}

func TestExportFails(t *testing.T) {
	for name, disturb := range map[string]func(*moveGroup){
		"flush":         func(g *moveGroup) { g.doIn(3, "FLUSHDB") },
		"restore":       (*moveGroup).restoreLeader,
		"second export": func(g *moveGroup) { g.m.ExportKeys(shard.All()).Close() },
		"too many changes": func(g *moveGroup) {
			cmds, key := writes("SET key v", "DEL key"), append([]byte("{a}"), make([]byte, 1<<20)...)
			cmds[0].Args[1], cmds[1].Args[1] = key, key
			for key[3] = 0; key[3] < 64; key[3]++ {
				g.apply(entry.Proposal{Commands: cmds})
			}
		},
	} {
		r := newMoveRig(t)
		v := r.groups[0].open(r.groups[1], slotsOfTag("a"))
		v.catchUp()
		disturb(v.from)
		if _, err := v.keys.Next(100); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestMeasureSlots(t *testing.T) {
	g := newMoveRig(t).groups[0]
	g.repeat(3000, "SET {b}%d v")
	g.doIn(9, "SETRANGE {b} 900000 x")
	size, b, a := g.m.Bytes(), resp.Slot("b"), resp.Slot("a")
	g.do("SET {a} v")
	for _, tc := range []struct {
		first, last  int
		limit, bytes int64
	}{{0, b - 1, size - 1, 0}, {b, b, 1, size}, {b, a - 1, size, size}, {0, a, g.m.Bytes(), g.m.Bytes()}} {
		got, bytes := g.m.MeasureSlots(shard.Range{First: tc.first, Last: a}, tc.limit)
		if got != (shard.Range{First: tc.first, Last: tc.last}) || bytes != tc.bytes {
			t.Errorf("%+v: got slots %s with %d bytes", tc, got, bytes)
		}
	}
	keys := g.m.ExportKeys(slotsOfTag("b"))
	defer keys.Close()
	if got := keys.Pending(); got < size/2 || got > 2*size {
		t.Errorf("Pending = %d before the first pass over %d bytes", got, size)
	}
}

func TestMalformedKeysAbortTheMove(t *testing.T) {
	const valid = "\x04\x00\x00\x00a\x01v\x00"
	for _, tc := range []struct{ payload, want string }{
		{"\x00", "malformed key header"},
		{"\x06\x00\x80\x80\x04\x00a\x00", "malformed key header"},
		{"\x04\x7f\x00\x00a\x00", "unknown value type"},
		{"\x04\x00\x00\x00b\x00", "not in an arriving slot"},
		{"\x04\xff\x00\x00b\x00", "not in an arriving slot"},
		{"\x04\xff\x00\x00a\x01v\x00", "a deleted key has a value"},
		{"\x04\x04\x00\x00a\x00", "empty hash"},
		{"\xff\xff\xff\xff\xff\xff", "too long"},
		{"\x04\x81\x00\x00a\x00", "a patch is empty"},
		{"\x04\x81\x00\x00a\x01\x00\x00", "do not match"},
		{"\x06\x81\x00\x00{a}\x02\x00\x01\x01\x00\x00", "out of range"},
		{"\x06\x82\x00\x00{a}\x02\x01m\x01\x01\x00", "do not match"},
		{valid[:6], "incomplete"},
	} {
		r := newMoveRig(t)
		v := r.groups[0].open(r.groups[1], slotsOfTag("a"))
		step := shard.Step{Op: shard.Seal, Move: v.Move, Seq: 1, Keys: []byte(valid + tc.payload)}
		if got := v.to.system(step.Command()); !strings.Contains(got, tc.want) || v.to.m.Shards().In != nil || v.to.m.Bytes() != 0 {
			t.Errorf("%q: got %q with %d bytes left, want %q", tc.payload, got, v.to.m.Bytes(), tc.want)
		}
		v.to.restart()
	}
}

// FuzzMovePayload applies arbitrary bytes as two payloads. Whatever the target stores must be identical on a
// replica restored in between, and must be readable.
func FuzzMovePayload(f *testing.F) {
	for _, format := range growingCommands {
		for _, padding := range []string{"", strings.Repeat("0", 64)} { // for the large encodings
			r := newRig(f)
			r.do(fmt.Sprintf(format, 1)+padding, fmt.Sprintf(format, 2), "XGROUP CREATE {a} g 0", "XREADGROUP GROUP g c STREAMS {a} >")
			keys := r.m.ExportKeys(shard.All())
			payload, _ := keys.Next(1 << 20)
			keys.Close()
			f.Add(payload, uint(len(payload)/2))
		}
	}
	f.Fuzz(func(t *testing.T, payload []byte, cut uint) {
		r := newMoveRig(t)
		v := r.groups[0].open(r.groups[1], shard.All())
		cut %= uint(len(payload) + 1)
		for _, step := range []shard.Step{{Op: shard.Copy, Seq: 1, Keys: payload[:cut]}, {Op: shard.Seal, Seq: 2, Keys: payload[cut:]}, {Op: shard.Take}} {
			step.Move = v.Move
			v.to.system(step.Command())
			v.to.restart()
		}
		v.to.overview()
	})
}
