package timeseries

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
	"github.com/raftkv/raftkv/fsm/types/timeseries/gorilla"
)

func estimate(_ *keyspace.View, o *rdb.Object) datatype.Estimate {
	const perField = keyspace.LabelCost // covers the overhead of a label, a rule or a chunk
	size, fields := o.Module.UnpackedLen()
	return datatype.Estimate{
		Steps: fields + size/16, Min: seriesOverhead, Typical: seriesOverhead + size + fields,
		Max: int64(seriesOverhead + size + size/4 + perField*fields),
	}
}

func restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	r := restorer{view: &t.View, series: &Series{settings: defaults, ws: t.Workspace()}, keepsLinks: t.Imported || t.Offline()}
	add := func() bool {
		r.m, r.version = o.Module.Reader(t.Memory), o.Module.Version
		return r.version <= withNaN && r.header() && r.samples() && r.m.End()
	}
	return datatype.Restorer{Add: add, Done: func() datatype.Value { return r.series }}
}

// Destinations returns the keys to which the series in a payload has rules. It returns none for any other payload.
func Destinations(payload []byte) (keys [][]byte) {
	_ = rdb.DecodeUnlimited(payload, func(o *rdb.Object) bool { // RESTORE reports an invalid payload
		if o.Kind == rdb.Module && o.Module.Name == moduleName && o.Module.Version <= withNaN {
			r := restorer{m: o.Module.Reader(nil), version: o.Module.Version, series: new(Series), keepsLinks: true}
			r.header()
			for _, each := range r.series.rules() {
				keys = append(keys, each.dest)
			}
		}
		return true
	})
	return keys
}

// restorer reads the RDB form of any version, which is untrusted. It encodes the samples again, because Redis's chunks can
// be far larger than ours.
type restorer struct {
	m       rdb.ModuleReader
	version int
	view    *keyspace.View
	series  *Series
	next    uint64 // the earliest time of the next sample
	// keepsLinks is set for a file. An older DUMP has links that RESTORE drops.
	keepsLinks bool
}

// since reads an integer that the given version added, or returns 0.
func (r *restorer) since(version int) uint64 {
	if r.version < version {
		return 0
	}
	return r.m.Uint()
}

func (r *restorer) header() bool {
	s, l := r.series, new(links)
	r.m.Bytes() // the key
	s.retention = int64(r.m.Uint())
	chunkSize := min(r.m.Uint(), maxChunkSize)
	s.uncompressed = r.since(withEncoding)&rawEncoding != 0 || r.version < withEncoding
	if r.version < withChunks {
		chunkSize *= rawSampleSize
	} else { // the last sample and the count, which follow from the chunks
		r.m.Uint()
		r.m.Double()
		r.m.Uint()
	}
	s.chunkSize = int32(min(max(chunkSize, minChunkSize), maxChunkSize))
	s.policy = policy(min(r.since(withPolicy), math.MaxUint8))
	if l.hasSource = r.since(withChunks) != 0; l.hasSource {
		l.source = bytes.Clone(r.m.Bytes())
	}
	if r.version >= withIgnore {
		s.ignoreTime, s.ignoreValue = int64(r.m.Uint()), r.m.Double()
	}
	if !r.labels() || !r.rules(l) || len(l.source) > maxLinkedName {
		return false
	}
	if r.version >= withSafeLinks || r.keepsLinks {
		s.links = l.orNil()
	}
	return s.settings.valid() && l.valid()
}

func (r *restorer) labels() bool {
	n := r.m.Uint()
	if n > maxLabels {
		return false
	}
	words, size := make([][]byte, 2*n), 0
	for i := range words {
		words[i] = r.m.Bytes()
		if size += len(words[i]); size > maxLabelBytes {
			return false
		}
	}
	r.series.labels = keyspace.NewLabels(words)
	return true
}

func (r *restorer) rules(l *links) bool {
	n := r.m.Uint()
	if n > maxRules {
		return false
	}
	for range n {
		each := rule{dest: bytes.Clone(r.m.Bytes()), duration: int64(r.m.Uint()), align: int64(r.since(withAlignment))}
		kind := r.m.Uint()
		if kind > uint64(aggregate.CountAll) || len(each.dest) > maxLinkedName {
			return false
		}
		each.start, each.open = int64(r.m.Uint()), aggregate.New(aggregate.Kind(kind), false)
		if each.open.Used = each.start != notStarted; r.version >= withNaN {
			each.open.Used = r.m.Uint() != 0
		}
		r.openBucket(&each.open)
		// Redis can have a stale rule for the same destination. The later rule comes first.
		if !slices.ContainsFunc(l.rules, func(other rule) bool { return bytes.Equal(other.dest, each.dest) }) {
			l.rules = slices.Insert(l.rules, 0, each)
		}
	}
	return true
}

func (r *restorer) openBucket(s *aggregate.State) {
	k := s.Kind
	s.Code(moduleReader{r.m, k == aggregate.First && r.version < withPolicy || k == aggregate.Avg && r.version < withOverflow})
	switch k {
	case aggregate.Min, aggregate.Max, aggregate.Range:
		if r.version < withAlignment {
			r.m.Bytes()
		}
	case aggregate.Sum, aggregate.Count, aggregate.Last:
		if r.version >= withPolicy && r.version < withoutFlag {
			r.m.Uint()
		}
	}
}

// moduleReader implements aggregate.Codec.
type moduleReader struct {
	m         rdb.ModuleReader
	lacksFlag bool
}

// Double implements aggregate.Codec.
func (r moduleReader) Double(f *float64) { *f = r.m.Double() }

// Uint implements aggregate.Codec.
func (r moduleReader) Uint(n *uint64) { *n = r.m.Uint() }

// Bool implements aggregate.Codec.
func (r moduleReader) Bool(flag *bool) {
	if !r.lacksFlag {
		*flag = r.m.Uint() != 0
	}
}

func (r *restorer) samples() bool {
	ok := true
	for n := r.m.Uint(); n > 0 && ok; n-- {
		switch {
		case r.version < withChunks:
			ok = r.add(sample{Time: int64(r.m.Uint()), Value: r.m.Double()})
		case r.series.uncompressed:
			ok = r.rawChunk()
		default:
			ok = r.gorillaChunk()
		}
		ok = ok && r.m.OK() && !r.view.Exhausted()
	}
	r.series.ensureHead()
	return ok
}

// beginChunk keeps the boundary between two chunks, and reports whether the given number of further samples is affordable.
func (r *restorer) beginChunk(count uint64) bool {
	if r.series.head.Count > 0 && count > 0 {
		r.view.Spend(chunkSteps)
		r.series.sealHead()
	}
	return count < math.MaxUint32 && !exceedsWork(r.view, rewriteSteps*(int64(r.series.count)+int64(count)))
}

func (r *restorer) rawChunk() bool {
	_, count, _, data := r.m.Uint(), r.m.Uint(), r.m.Uint(), r.m.Bytes()
	if count > uint64(len(data)/rawSampleSize) || !r.beginChunk(count) {
		return false
	}
	for raw := range slices.Chunk(data[:count*rawSampleSize], rawSampleSize) {
		if !r.add(sample{Time: int64(binary.LittleEndian.Uint64(raw)), Value: math.Float64frombits(binary.LittleEndian.Uint64(raw[8:]))}) {
			return false
		}
	}
	return true
}

func (r *restorer) gorillaChunk() bool {
	_, count := r.m.Uint(), r.m.Uint()
	c := gorilla.Chunk{Count: int(count), BitLen: int(r.m.Uint()), FirstValue: r.m.Uint(), First: int64(r.m.Uint()), Last: int64(r.m.Uint())}
	for range 4 { // the state of the encoder
		r.m.Uint()
	}
	if ok := c.SetStream(r.m.Bytes()) && r.beginChunk(count); !ok || count == 0 {
		return ok
	}
	var buf [64]sample
	d := gorilla.NewDecoder(c)
	for samples := d.Read(buf[:]); len(samples) > 0; samples = d.Read(buf[:]) {
		if slices.ContainsFunc(samples, func(x sample) bool { return !r.add(x) }) {
			return false
		}
	}
	return d.Done()
}

// add appends a sample, and reports whether it is in order.
func (r *restorer) add(x sample) bool {
	s := r.series
	if x.Time < 0 || uint64(x.Time) < r.next {
		return false
	}
	if s.head.Count == maxChunkSamples || !s.head.Append(x, maxChunkStream) {
		s.sealHead()
		s.head.Append(x, 0)
	}
	r.view.Spend(rewriteSteps)
	s.count, r.next = s.count+1, uint64(x.Time)+1
	return true
}
