package timeseries

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/fsm/types/timeseries/gorilla"
)

const moduleName = "TSDB-TYPE"

// The versions of the module type, by what each one added. Source: RedisTimeSeries/src/rdb.c (8.8).
const (
	withEncoding  = 1
	withChunks    = 2
	withPolicy    = 3 // and a flag for the aggregators that have one value
	withOverflow  = 4 // a flag for avg
	withSafeLinks = 5 // DUMP omits the links
	withAlignment = 6 // and no string for min, max and range
	withoutFlag   = 7 // only first keeps its flag
	withIgnore    = 8 // Redis 8.0 reads it
	withNaN       = 9 // whether an open bucket is used
)

// The values of the field for the encoding.
const rawEncoding, gorillaEncoding = 1, 2

// Dump implements datatype.Value. As in Redis, the payload has no links.
func (s *Series) Dump(v *keyspace.View) []byte {
	v.Spend(s.count / 2)
	out := saved{Series: s}
	return rdb.ModulePayload(v.Memory, out.moduleType(), out.write)
}

// Save implements datatype.Value.
func (s *Series) Save(f *rdb.File, key rdb.Key, _ datatype.Saving) {
	out := s.withLinks(key.Name)
	f.Module(key, out.moduleType(), out.write)
}

// Rewrite implements command.Rewriter.
func (s *Series) Rewrite(t *keyspace.Txn, e keyspace.Entry) {
	out := s.withLinks(e.Key())
	if s.sealed == nil {
		command.EmitRestore(t, e, rdb.ModulePayload(nil, out.moduleType(), out.write))
		return
	}
	command.EmitLongRestore(t, e, func(emit func([]byte)) { rdb.StreamModulePayload(out.moduleType(), out.write, emit) })
}

// saved is a series with the name and the links that its RDB form has.
type saved struct {
	*Series
	key  []byte
	ends links
}

func (s *Series) withLinks(key []byte) saved {
	if s.links == nil {
		return saved{Series: s, key: key}
	}
	return saved{s, key, *s.links}
}

// moduleType returns the oldest version that holds the series.
func (s saved) moduleType() rdb.ModuleType {
	if slices.ContainsFunc(s.ends.rules, func(r rule) bool { return r.open.Kind > aggregate.TWA || r.open.Used != (r.start != notStarted) }) {
		return rdb.ModuleType{Name: moduleName, Version: withNaN}
	}
	return rdb.ModuleType{Name: moduleName, Version: withIgnore}
}

func (s saved) write(m rdb.ModuleWriter) {
	w, last := moduleWriter{m}, s.head.LastSample()
	m.Bytes(s.key)
	w.ints(s.retention, int64(s.chunkSize), int64(gorillaEncoding-command.BoolInt(s.uncompressed)), last.Time)
	w.Double(&last.Value)
	w.ints(int64(s.count), int64(s.policy))
	if w.Bool(&s.ends.hasSource); s.ends.hasSource {
		m.Bytes(s.ends.source)
	}
	w.ints(s.ignoreTime)
	w.Double(&s.ignoreValue)
	w.ints(int64(s.labels.Len()))
	for name, value := range s.labels.All {
		m.Bytes(name)
		m.Bytes(value)
	}
	s.writeRules(w)
	chunks := max(s.chunkCount(), 1) // Redis needs a chunk to append to
	w.ints(int64(chunks))
	var buf []byte
	for rank := range chunks {
		if s.uncompressed {
			buf = w.rawChunk(s.chunkAt(rank), buf[:0])
		} else {
			buf = w.gorillaChunk(s.chunkAt(rank), buf[:0])
		}
	}
}

// writeRules writes the last rule first, because Redis reverses them as it loads them.
func (s saved) writeRules(w moduleWriter) {
	hasUsed := s.moduleType().Version >= withNaN
	w.ints(int64(len(s.ends.rules)))
	for _, r := range slices.Backward(s.ends.rules) {
		w.m.Bytes(r.dest)
		if w.ints(r.duration, r.align, int64(r.open.Kind), r.start); hasUsed {
			w.Bool(&r.open.Used)
		}
		r.open.Code(w)
	}
}

// moduleWriter implements aggregate.Codec.
type moduleWriter struct{ m rdb.ModuleWriter }

// Double implements aggregate.Codec.
func (w moduleWriter) Double(f *float64) { w.m.Double(math.Float64frombits(gorilla.Bits(*f))) }

// Uint implements aggregate.Codec.
func (w moduleWriter) Uint(n *uint64) { w.m.Uint(*n) }

// Bool implements aggregate.Codec.
func (w moduleWriter) Bool(flag *bool) { w.ints(int64(command.BoolInt(*flag))) }

func (w moduleWriter) ints(list ...int64) {
	for _, n := range list {
		w.m.Uint(uint64(n))
	}
}

// padded extends the data of a chunk to a size that Redis can allocate.
func padded(b []byte) []byte {
	return append(b, make([]byte, max((len(b)+7)&^7, minChunkSize)-len(b))...)
}

func (w moduleWriter) gorillaChunk(c gorilla.Chunk, buf []byte) []byte {
	last, _ := c.Check()
	if last.Size == 0 {
		last.Leading = 32 // how Redis marks a chunk without a window
	}
	buf = padded(c.AppendStream(buf))
	w.ints(int64(len(buf)), int64(c.Count), int64(c.BitLen), int64(c.FirstValue), c.First)
	w.ints(c.Last, last.Delta, int64(last.Value), int64(last.Leading), int64(64-last.Leading-last.Size))
	w.m.Bytes(buf)
	return buf
}

func (w moduleWriter) rawChunk(c gorilla.Chunk, buf []byte) []byte {
	for _, x := range decode(c, make([]sample, c.Count)) {
		buf = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(buf, uint64(x.Time)), gorilla.Bits(x.Value))
	}
	buf = padded(buf)
	w.ints(c.First, int64(c.Count), int64(len(buf)))
	w.m.Bytes(buf)
	return buf
}
