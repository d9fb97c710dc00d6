package fsm

import (
	"bytes"
	"encoding/hex"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
)

// payload returns a payload for RESTORE, mostly a valid one, of any type and size.
func (g *generator) payload() []byte {
	n := 1 + g.IntN([...]int{3, 20, 700}[g.IntN(3)])
	items := make([][]byte, n)
	for i := range items {
		items[i] = strconv.AppendInt(nil, g.Int64N(1_000_000), 10)
		if g.IntN(3) > 0 {
			items[i] = append([]byte("text"), items[i]...)
		}
		if g.IntN(100) == 0 {
			items[i] = append(bytes.Repeat([]byte{'x'}, g.IntN(5000)), items[i]...)
		}
	}
	each := func(fn func([]byte) bool) {
		for _, item := range items {
			fn(item)
		}
	}
	pairs := func(fn func(field, value []byte) bool) {
		for i, item := range items {
			fn(strconv.AppendInt([]byte("field"), int64(i), 10), item)
		}
	}
	var b []byte
	switch g.IntN(8) {
	case 0:
		b = rdb.StringPayload(nil, g.value())
	case 1:
		b = rdb.HashPayload(nil, g.IntN(2) == 0, n, pairs)
	case 2:
		b = rdb.TimedHashPayload(nil, n, func(fn func(field, value []byte, expires int64)) {
			pairs(func(field, value []byte) bool {
				fn(field, value, max(0, g.now+g.Int64N(200_000)-50_000)*g.Int64N(2))
				return true
			})
		})
	case 3:
		b = rdb.ListPayload(nil, g.IntN(12)-5, each)
	case 4: // of numbers, so that it may be an intset
		b = rdb.SetPayload(nil, g.IntN(2) == 0, n, func(fn func([]byte) bool) {
			for i := range n {
				fn(strconv.AppendInt(nil, int64(i)<<g.IntN(2), 10))
			}
		})
	case 5:
		b = rdb.SetPayload(nil, false, n, each)
	case 6:
		b = rdb.ZSetPayload(nil, g.IntN(2) == 0, n, func(fn func([]byte, float64) bool) {
			for i, item := range items {
				fn(item, float64(i)/4)
			}
		})
	default:
		b = g.streamPayload(items)
	}
	if g.IntN(8) == 0 {
		const footer = 10
		b = b[:len(b)-footer]
		b[g.IntN(len(b))] ^= 1 << g.IntN(8)
		b = rdb.Seal(b, rdb.Version)
	}
	return b
}

// streamPayload returns the payload of a stream with the given values and some groups.
func (g *generator) streamPayload(values [][]byte) []byte {
	const each = 10
	nodes := (len(values) + each - 1) / each
	w := rdb.NewStreamWriter(nil, nodes)
	id := rdb.ID{MS: uint64(g.now) - 1000}
	first := id
	var ids []rdb.ID
	for i := range nodes {
		n := rdb.StreamNode{First: id, Fields: [][]byte{[]byte("field1")}}
		for _, value := range values[i*each : min(len(values), (i+1)*each)] {
			e := rdb.StreamEntry{ID: id, Same: g.IntN(4) > 0, Items: [][]byte{value}}
			if !e.Same {
				e.Items = [][]byte{value, value}
			}
			n.Entries = append(n.Entries, e)
			ids = append(ids, id)
			id = rdb.ID{MS: id.MS + g.Uint64N(2), Seq: id.Seq + 1 + g.Uint64N(300)}
		}
		n.Last, n.Total, n.Size = ids[len(ids)-1], len(n.Entries)+g.IntN(3), 1000
		w.Node(&n)
	}
	w.Head(&rdb.StreamHead{Length: len(ids), Last: id, First: first, EntriesAdded: uint64(len(ids) + g.IntN(3))}, 2)
	for i := range 2 {
		pending := ids[:g.IntN(len(ids)+1)]
		w.Group(&rdb.StreamGroup{Name: []byte("g" + strconv.Itoa(i)), Last: ids[g.IntN(len(ids))], Read: int64(g.IntN(5)) - 1}, len(pending))
		for _, id := range pending {
			w.Pending(rdb.StreamPending{ID: id, Time: g.now - 10, Count: 1})
		}
		w.Consumers(2)
		at := g.IntN(len(pending) + 1)
		for j, owned := range [][]rdb.ID{pending[:at], pending[at:]} {
			w.Consumer(rdb.StreamConsumer{Name: []byte("c" + strconv.Itoa(j)), Seen: g.now}, len(owned))
			for _, id := range owned {
				w.Owned(id)
			}
		}
	}
	return w.End()
}

// RESTORE accepts most generated payloads of every type.
func TestPayloads(t *testing.T) {
	g, r := newGenerator(3), newRig(t)
	types := map[string]int{}
	const n = 800
	for range n {
		if r.restore("k", g.payload()) {
			types[r.do("TYPE k")]++
		}
	}
	for _, kind := range []string{"string", "list", "set", "zset", "hash", "stream"} {
		if types["+"+kind] < n/30 {
			t.Errorf("payloads that were taken: %v", types)
		}
	}
}

// restore restores a payload under a key, and checks that Growth predicted enough.
func (r *rig) restore(key string, payload []byte) bool {
	r.t.Helper()
	args := [][]byte{[]byte("RESTORE"), []byte(key), []byte("0"), payload, []byte("REPLACE")}
	before, limit := r.m.Bytes(), r.m.Growth(0, args)
	reply := r.apply(entry.Proposal{Commands: []entry.Command{{Args: args}}})[0]
	if got := r.m.Bytes() - before; got > limit {
		r.t.Errorf("%.200q: %d bytes more, %d were predicted", payload, got, limit)
	}
	return reply == "+OK"
}

// Any accepted payload must give a valid value: it survives a snapshot and DUMP, and commands of
// every type can run on it.
func FuzzRestore(f *testing.F) {
	const footer = 10
	g := newGenerator(4)
	for range 60 {
		if b := g.payload(); len(b) < 3000 {
			f.Add(b[:len(b)-footer])
		}
	}
	for _, body := range []string{
		"090d02016101003101620101320 0ff", "0a1414000000 0f000000 0300 00 0161 03 f7 02 c0e803 ff", "0303 0161 03312e35 0162 fe 0163 ff",
		"0b0c 02000000 02000000 0100 0500", "140f 0f000000 0300 0101 8161 02 0201 ff",
	} {
		b, err := hex.DecodeString(string(bytes.ReplaceAll([]byte(body), []byte(" "), nil)))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		r := newRig(t)
		if !r.restore("k", rdb.Seal(bytes.Clone(body), rdb.Version)) {
			return
		}
		if again := stream(t, r.copy()); !bytes.Equal(again, stream(t, r.m)) {
			t.Fatal("a restored Machine has a different snapshot")
		}
		kind := r.do("TYPE k")
		payload := r.read0("DUMP", "k")
		if kind == "+none" {
			return
		}
		if !r.restore("copy", payload) {
			t.Fatalf("what DUMP gives is refused: %q", payload)
		}
		if again := r.read0("DUMP", "copy"); !bytes.Equal(again, payload) && kind != "+set" { // a set may re-encode strings as integers
			t.Fatalf("DUMP gives %q, and then %q", payload, again)
		}
		r.do("APPEND k x", "HSET k field v", "SADD k 5 x", "ZADD k 1.5 x", "RPUSH k x", "LPOP k", "HDEL k f", "ZREMRANGEBYRANK k 0 0", "SPOP k",
			"XADD k * f v", "XADD k MAXLEN ~ 3 * f v g w", "XREADGROUP GROUP g0 c0 STREAMS k >", "XAUTOCLAIM k g0 c1 0 0", "XTRIM k MAXLEN 1", "XGROUP DELCONSUMER k g0 c0", "XDEL k 5-1")
		if again := stream(t, r.copy()); !bytes.Equal(again, stream(t, r.m)) {
			t.Fatal("a restored Machine has a different snapshot after changes")
		}
	})
}

// read0 returns a command's bulk reply.
func (r *rig) read0(words ...string) []byte {
	r.t.Helper()
	var args [][]byte
	for _, word := range words {
		args = append(args, []byte(word))
	}
	w := resp.NewWriter(2, nil)
	if err := r.m.Read(&entry.Proposal{Commands: []entry.Command{{Args: args}}}, r.now, w); err != nil {
		r.t.Fatal(err)
	}
	_, text, _ := bytes.Cut(w.Bytes(), []byte("\r\n"))
	return bytes.TrimSuffix(text, []byte("\r\n"))
}

// Redis loads a stream whose stored length is wrong. Older members reject it, so the repair is gated.
func TestRestoreRepairsStreamLength(t *testing.T) {
	payload := func(nodes, length int) []byte {
		w, id, text := rdb.NewStreamWriter(nil, nodes), rdb.ID{MS: 1}, [][]byte{[]byte("x")}
		for range nodes {
			w.Node(&rdb.StreamNode{First: id, Last: id, Total: 1, Fields: text, Entries: []rdb.StreamEntry{{ID: id, Same: true, Items: text}}})
		}
		w.Head(&rdb.StreamHead{Length: length, Last: id, First: id, EntriesAdded: 1}, 0)
		return w.End()
	}
	rejected := "-" + string(resp.ErrBadFormat) + " :0"
	for _, tt := range []struct {
		version       uint64
		nodes, length int
		want          string
	}{
		{8, 1, 2, "+OK :1"}, {8, 1, -1, "+OK :1"}, {8, 1, 0, "+OK :1"}, {8, 0, 1, rejected},
		{7, 1, 1, "+OK :1"}, {7, 1, 2, rejected}, {6, 1, 2, rejected},
	} {
		p := newReloadPair(t, tt.version)
		got := p.run([]byte("RESTORE"), []byte("k"), []byte("0"), payload(tt.nodes, tt.length)) + " " + p.run(words("XLEN k")...)
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
