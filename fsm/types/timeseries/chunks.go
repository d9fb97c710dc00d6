package timeseries

import (
	"cmp"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/gorilla"
)

// The limits of a chunk, whatever CHUNK_SIZE says. They bound the work of a late sample. Four chunks fill a page of the table.
const (
	maxChunkSamples = 1024
	maxChunkStream  = 984
)

// Prices, in steps.
const (
	appendSteps  = 5
	chunkSteps   = 30 // to find, store or remove a chunk
	rewriteSteps = 2  // for each sample of a chunk that is decoded and encoded again
)

// chunkOverhead is the memory of a sealed chunk beyond its stream: its other fields, and its share of the table.
const chunkOverhead = 48

// rawSampleSize is the size of a sample in a chunk that Redis does not compress.
const rawSampleSize = 16

// period is the times from one to another, inclusive.
type period struct{ from, to int64 }

var allTime = period{0, math.MaxInt64}

// retained returns the part of p that is not older than the retention, which counts from the newest sample.
func (s *Series) retained(p period) period {
	if s.retention > 0 {
		p.from = max(p.from, s.head.Last-s.retention)
	}
	return p
}

// isLate reports whether a sample at the given time would not be the newest.
func (s *Series) isLate(time int64) bool { return s.count > 0 && time <= s.head.Last }

// chunkCount includes the head, unless it is empty.
func (s *Series) chunkCount() int {
	if s.sealed == nil {
		return min(s.count, 1)
	}
	return s.sealedLen() + 1
}

// chunkAt returns the chunk of a rank. It is valid until the next write.
func (s *Series) chunkAt(rank int) gorilla.Chunk {
	if s.sealed == nil || rank == s.sealedLen() {
		return s.head.Chunk
	}
	inRun, i := s.locate(rank)
	if inRun != nil {
		r := &load(inRun, true)[i]
		c, _ := gorilla.Parse(int64(r.Pos), r.Data)
		return c
	}
	first, r, _ := s.sealed.At(i)
	c, _ := gorilla.Parse(int64(first), r.Data)
	return c
}

// rankOf returns the rank of the last chunk that starts at or before a time, or 0 if there is none.
func (s *Series) rankOf(time int64) int {
	switch {
	case s.sealed == nil:
		return 0
	case time >= s.head.First:
		return s.sealedLen()
	}
	return max(s.sealed.CountRange(0, uint64(time)+1)+s.coldUpTo(time)-1, 0)
}

// samplesIn returns an upper bound on the samples in the chunks that overlap p.
func (s *Series) samplesIn(p period) int {
	return min(s.count, max(s.rankOf(p.to)-s.rankOf(p.from)+1, 0)*maxChunkSamples)
}

// fits adds x to e, unless that chunk is full.
func (s *Series) fits(e *gorilla.Encoder, x sample) bool {
	if s.uncompressed {
		return e.Count < min(int(s.chunkSize)/rawSampleSize, maxChunkSamples) && e.Append(x, maxChunkStream)
	}
	return e.Count < maxChunkSamples && e.Append(x, min(int(s.chunkSize), maxChunkStream))
}

// append adds a sample that is not late. Starting a chunk drops those that are older than the retention.
func (s *Series) append(v *keyspace.View, x sample) {
	s.touch()
	if v.Spend(appendSteps); !s.fits(&s.head, x) {
		v.Spend(chunkSteps)
		s.trim(v)
		s.sealHead()
		s.head.Append(x, 0)
	}
	s.count, s.clock.newest = s.count+1, false
}

// Limits on the chunks that one trim passes to the rules. Changing them requires a new cluster version.
const (
	maxTrimSteps  = 1 << 16
	minTrimChunks = 2 // more than the one chunk that the caller adds, so that a backlog shrinks
)

// trim drops the chunks that are older than the retention. If a late sample can still fall into the same bucket as a
// chunk, the compaction rules first aggregate that chunk, so that they can recompute the bucket. That work is limited
// for each call, and later calls drop the remaining chunks.
func (s *Series) trim(v *keyspace.View) {
	oldest, rules := s.retained(allTime).from, s.rules()
	horizon := oldest
	for i := 0; i < len(rules) && v.ClusterVersion >= feature.Series810; i++ {
		horizon = min(horizon, rules[i].horizon(oldest))
	}
	for chunks, steps := 0, 0; s.sealed != nil && (chunks < minTrimChunks || steps < maxTrimSteps); {
		switch r, _ := s.locate(0); {
		case r == nil:
		case r.Summary.firstEnd >= oldest:
			return
		case r.Summary.to < horizon:
			s.dropRun(v, r)
			continue
		}
		c := s.chunkAt(0)
		if c.Last >= oldest {
			return
		}
		if v.Spend(chunkSteps); c.Last >= horizon {
			price := c.Count * (1 + len(rules)) / 2
			v.Spend(price)
			chunks, steps = chunks+1, steps+price
			samples := decode(c, make([]sample, c.Count))
			for i := range rules {
				rules[i].keepTrimmed(samples)
			}
		}
		s.removeSealed(c)
	}
}

// put stores a late sample. If there is one at the same time, the policy decides. It returns an error before any change.
func (s *Series) put(v *keyspace.View, x sample, p policy) (err error) {
	rank := s.rankOf(x.Time)
	c := s.chunkAt(rank)
	v.Spend(chunkSteps + rewriteSteps*c.Count)
	samples := decode(c, make([]sample, c.Count+1))
	if i, found := search(samples, x.Time); !found {
		samples = slices.Insert(samples, i, x)
	} else if samples[i].Value, err = p.resolve(samples[i].Value, x.Value); err != nil {
		return err
	}
	s.replace(rank, samples)
	return nil
}

// store is append or put, whichever applies.
func (s *Series) store(v *keyspace.View, x sample, p policy) error {
	if s.isLate(x.Time) {
		return s.put(v, x, p)
	}
	s.append(v, x)
	return nil
}

// delete removes the samples in p, and returns their number.
func (s *Series) delete(v *keyspace.View, p period) int {
	before := s.count
	for rank, lowest := s.rankOf(p.to), s.rankOf(p.from); rank >= lowest && s.count > 0 && p.from <= p.to; rank-- {
		if r, _ := s.locate(rank); r != nil && p.from <= r.Summary.from && r.Summary.to <= p.to {
			s.dropRun(v, r)
			rank -= r.Items - 1
			continue
		}
		v.Spend(chunkSteps)
		switch c := s.chunkAt(rank); {
		case c.Last < p.from || c.First > p.to:
		case p.from <= c.First && c.Last <= p.to:
			s.remove(rank)
		default:
			v.Spend(rewriteSteps * c.Count)
			s.replace(rank, slices.DeleteFunc(decode(c, make([]sample, c.Count)), func(x sample) bool { return p.from <= x.Time && x.Time <= p.to }))
		}
	}
	s.ensureHead()
	return before - s.count
}

// replace changes the samples of a chunk to at least one other.
func (s *Series) replace(rank int, samples []sample) {
	s.remove(rank)
	s.encode(samples, s.head.Count == 0 && rank == s.sealedLen())
}

// encode stores samples that no chunk overlaps. If they do not fit in one chunk it halves them, so that the next late
// sample finds room. newest makes the last chunk the head.
func (s *Series) encode(samples []sample, newest bool) {
	var e gorilla.Encoder
	for _, x := range samples {
		if !s.fits(&e, x) {
			s.encode(samples[:len(samples)/2], false)
			s.encode(samples[len(samples)/2:], newest)
			return
		}
	}
	if s.count += e.Count; newest {
		s.head = e
	} else {
		s.putSealed(e.Chunk)
	}
}

// remove drops a chunk. If that is the head, the caller must provide another or call ensureHead.
func (s *Series) remove(rank int) {
	if s.touch(); rank < s.sealedLen() {
		s.removeSealed(s.chunkAt(rank))
		return
	}
	s.count, s.head = s.count-s.head.Count, gorilla.Encoder{}
}

// ensureHead makes the newest chunk the head, if there is no head.
func (s *Series) ensureHead() {
	if s.head.Count == 0 && s.sealed != nil {
		head := gorilla.Reopen(s.chunkAt(s.sealedLen() - 1))
		s.removeSealed(head.Chunk)
		s.head, s.count = head, s.count+head.Count
	}
}

// sealHead moves the head into the table.
func (s *Series) sealHead() {
	if s.head.Count > 0 {
		s.putSealed(s.head.Chunk)
		s.head = gorilla.Encoder{}
	}
}

func (s *Series) sealedLen() int {
	if s.sealed == nil {
		return 0
	}
	return s.sealed.Len() + s.cold.Items()
}

// putSealed adds a chunk to the table. The caller counts its samples.
func (s *Series) putSealed(c gorilla.Chunk) {
	if s.sealed == nil {
		s.sealed = dict.New()
	}
	s.thawAround(c.First)
	s.retain(changeCost)
	s.ws.Scratch = c.AppendTo(s.ws.Scratch[:0])
	s.ws.PutAt(s.sealed, uint64(c.First), nil, s.ws.Scratch)
	s.sealedSize += chunkOverhead + c.StreamLen()
}

// removeSealed removes a chunk from the table, and its samples from the count.
func (s *Series) removeSealed(c gorilla.Chunk) {
	s.count, s.sealedSize = s.count-c.Count, s.sealedSize-chunkOverhead-c.StreamLen()
	s.thawAround(c.First)
	s.retain(changeCost + chunkOverhead + c.StreamLen())
	if s.ws.DeleteAt(s.sealed, uint64(c.First), nil); s.sealedLen() == 0 {
		s.sealed = nil
	}
}

// decode returns the samples of a valid chunk in buf, which must be long enough.
func decode(c gorilla.Chunk, buf []sample) []sample {
	d := gorilla.NewDecoder(c)
	return d.Read(buf)
}

// search returns the index of the first sample at or after a time, and whether it is at that time.
func search(samples []sample, time int64) (int, bool) {
	return slices.BinarySearchFunc(samples, time, func(x sample, time int64) int { return cmp.Compare(x.Time, time) })
}
