package search

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/searchmodel"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A history changes a rig's keys at random. Each stored document has a field id, its position in docs.
type history struct {
	*rig
	rand   *rand.Rand
	onJSON bool
	schema *searchmodel.Schema
	docs   []searchmodel.Document
	// skipped has the version of each key when an index with SKIPINITIALSCAN was created.
	skipped map[string]uint64
	// saved is an earlier snapshot, and savedSkipped is skipped at its time.
	saved        []byte
	savedSkipped map[string]uint64
}

// TestQueriesMatchAScan compares queries and aggregations with a scan of whatever the keyspace holds, under random options
// of the index and its fields. tests/sharding covers slot moves.
func TestQueriesMatchAScan(t *testing.T) {
	for seed := range uint64(tier.Size(4, 200)) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			h := &history{rig: newRig(t), rand: rand.New(rand.NewPCG(seed, 53)), onJSON: seed%4 >= 2}
			if seed%2 == 1 { // expired data stays stored
				h.keepExpired()
			}
			h.schema = searchmodel.NewSchema(h.rand, h.onJSON)
			for step := range 200 {
				if step%10 == 9 {
					h.redefine()
				}
				for range 1 + h.rand.IntN(4) {
					h.change()
				}
				if h.m.Catalog() == nil {
					h.create()
				}
				h.check()
			}
		})
	}
}

func (h *history) create() {
	h.do(h.schema.Create("idx", "doc:")...)
	if h.skipped = make(map[string]uint64); h.schema.SkipsScan() {
		for _, key := range h.read("KEYS", "doc:*").Elems {
			h.skipped[key.Text()] = h.version(key.Text())
		}
	}
}

// version identifies the last write to a key that exists.
func (h *history) version(key string) uint64 {
	state := h.m.PinState(nil)
	defer state.Close()
	view := openKeys(state)
	e, _ := view.PeekUndeclared([]byte(key))
	return view.WriteVersion(e)
}

// redefine drops the index and chooses other options that suit the stored documents.
func (h *history) redefine() {
	h.apply(proposal(command("FT.DROPINDEX", "idx")))
	h.schema, h.saved = h.schema.Vary(h.rand), nil
}

func (h *history) key() string {
	if h.rand.IntN(8) == 0 {
		return "other:" + strconv.Itoa(h.rand.IntN(5))
	}
	return "doc:" + strconv.Itoa(h.rand.IntN(40))
}

// write returns commands that store a new document, usually of the indexed type.
func (h *history) write(key string) []entry.Command {
	d, id := h.schema.NewDocument(h.rand), strconv.Itoa(len(h.docs))
	h.docs = append(h.docs, d)
	if h.onJSON == (h.rand.IntN(10) > 0) {
		return []entry.Command{command("DEL", key), command("JSON.SET", key, "$", h.schema.JSON(d)), command("JSON.SET", key, "$.id", id)}
	}
	return []entry.Command{command("DEL", key), command(append([]string{"HSET", key, "id", id}, h.schema.Hash(d)...)...)}
}

func (h *history) change() {
	key, ms := h.key(), strconv.Itoa(1+h.rand.IntN(60))
	field := []string{"title", "tags", "n"}[h.rand.IntN(3)]
	try := func(words ...string) { h.apply(proposal(command(words...))) } // errors change nothing
	switch n := h.rand.IntN(200); {
	case n < 70:
		h.apply(proposal(h.write(key)...))
	case n < 95:
		h.clock(h.rand.Int64N(20))
	case n < 105:
		try("PEXPIRE", key, ms)
	case n < 110:
		try("PEXPIREAT", key, strconv.FormatInt(h.clock(0)+h.rand.Int64N(60), 10))
	case n < 135:
		try("HPEXPIRE", key, ms, "FIELDS", "1", field)
	case n < 150:
		try("HDEL", key, field)
		try("JSON.DEL", key, "$."+field)
	case n < 175:
		commands := [][]string{{"DEL", key}, {"SET", key, "x"}, {"PERSIST", key}, {"RENAME", key, h.key()}, {"COPY", key, h.key(), "REPLACE"}, {"MOVE", key, "1"}}
		try(commands[h.rand.IntN(len(commands))]...)
	case n < 185:
		h.rollBack(append(h.write(key), command("DEL", h.key())))
	case n < 193:
		h.apply(evict.Proposal([]evict.Victim{{Key: []byte(key), Version: h.m.Versions(0, [][]byte{[]byte(key)})[0]}}))
	default:
		h.replace()
	}
}

// rollBack logs a transaction that hits a limit after the given commands.
func (h *history) rollBack(cmds []entry.Command) {
	last := command("SET", "x", "y")
	last.Caller = &entry.Caller{Abort: true}
	if reply := h.apply(entry.Proposal{Atomic: true, Commands: append(cmds, last)}); reply[0] != '-' {
		h.t.Fatalf("the transaction was not rolled back: %q", reply)
	}
}

// replace changes all keys at once.
func (h *history) replace() {
	switch n := h.rand.IntN(8); {
	case n == 0:
		h.line("FLUSHALL")
	case n == 1:
		h.rollBack([]entry.Command{command("FLUSHDB")})
	case n < 4:
		h.line("SWAPDB 0 1")
	case n < 6 || h.saved == nil:
		h.saved, h.savedSkipped = h.snapshot(), h.skipped
	default:
		h.restore(h.saved)
		h.skipped = h.savedSkipped
	}
}

func (h *history) keepExpired() {
	h.apply(entry.Proposal{System: true, Commands: []entry.Command{system.SettingsSet(system.Value{Name: system.ActiveExpire, N: 0})}})
	if h.line("SET probe x PX 1000"); func() bool { _, due := h.m.NextDue(); return due }() {
		h.t.Fatal("keys still expire actively")
	}
}

// scan returns the documents that ordinary reads find.
func (h *history) scan() map[string]searchmodel.Document {
	docs := make(map[string]searchmodel.Document)
	for _, key := range h.read("KEYS", "doc:*").Elems {
		id, has := h.read("HGET", key.Text(), "id"), func(field string) bool { return h.read("HEXISTS", key.Text(), field).Int == 1 }
		if h.onJSON {
			id, has = h.read("JSON.GET", key.Text(), ".id"), func(field string) bool { return len(h.read("JSON.GET", key.Text(), "$."+field).Str) > len("[]") }
		}
		n, err := strconv.Atoi(id.Text())
		if err != nil { // the key has another type
			continue
		}
		d := h.docs[n]
		if !has("title") {
			d.Title = nil
		}
		if !has("tags") {
			d.Tags = nil
		}
		if !has("n") {
			d.Numbers = nil
		}
		if h.schema.Covers(d) && h.skipped[key.Text()] != h.version(key.Text()) {
			docs[key.Text()] = d
		}
	}
	return docs
}

func (h *history) read(words ...string) resp.Value {
	w, p := resp.NewWriter(2, nil), proposal(command(words...))
	if err := h.m.Read(&p, 0, w); err != nil {
		h.t.Fatal(err)
	}
	v, err := resp.Parse(w.Bytes())
	if err != nil {
		h.t.Fatal(err)
	}
	return v
}

func (h *history) check() {
	q, a := h.schema.NewQuery(h.rand), h.schema.NewAggregation(h.rand)
	reply := h.query(append([]string{"FT.SEARCH", "idx"}, q.Args...)...)
	var rows []string
	for _, row := range h.query(append([]string{"FT.AGGREGATE", "idx"}, a.Args...)...).Elems[1:] {
		text := flatten(row)
		rows = append(rows, text[1:len(text)-1])
	}
	count := h.info("idx", "num_docs").Int
	h.apply() // log time reaches the clock only now, unless a query needed that
	var keys []string
	for _, key := range reply.Elems[1:] {
		keys = append(keys, key.Text())
	}
	docs := h.scan()
	if err := errors.Join(q.Check(docs, int(reply.Elems[0].Int), keys), a.Check(docs, rows)); err != nil || int(count) != len(docs) {
		h.t.Fatalf("%q: %v; num_docs is %d of %d", h.schema.Create("idx", "doc:"), err, count, len(docs))
	}
}
