package timeseries

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/gorilla"
	"github.com/raftkv/raftkv/fsm/wire"
)

// A run is consecutive sealed chunks that are on disk, as one part of a snapshot, instead of in the table. A change
// within a run first thaws it: its chunks go back into the table.
type run = cold.Run[runSummary]

type runSummary struct {
	period
	firstEnd int64 // the last time of the first chunk
	samples  int
}

var (
	_ keyspace.Paged          = (*Series)(nil)
	_ keyspace.PagedLoader    = (*loader)(nil)
	_ keyspace.ColdPartLoader = (*validator)(nil)
)

// load returns the chunks of a run as the table would hold them. See cold.Page.Load for keep.
func load(r *run, keep bool) []cold.Record {
	return r.Page.Decode(keep, func(stored []byte) (any, int) {
		const recordSize = 56
		records := make([]cold.Record, 0, r.Items)
		for part := wire.NewCursor(stored); part.Len() > 0; {
			records = append(records, cold.Record{Pos: part.Uvarint(), Data: part.Bytes()})
		}
		return records, cap(stored) + len(records)*recordSize
	}).([]cold.Record)
}

func scan(r *run) []cold.Record { return load(r, false) }

// runUpTo returns the last run that starts at or before a time, or nil, and the position after it.
func (s *Series) runUpTo(time int64) (r *run, end int) {
	return s.cold.Search(func(r *run, _ int) bool { return r.Summary.from <= time })
}

// locate returns the run that has the sealed chunk of a rank, and the chunk's index in it. If the chunk is in the
// table, r is nil and i is its rank there.
func (s *Series) locate(rank int) (r *run, i int) {
	hotBefore := func(r *run) int { return s.sealed.CountRange(0, uint64(r.Summary.from)) }
	r, end := s.cold.Search(func(r *run, start int) bool { return start+hotBefore(r) <= rank })
	if r != nil {
		if i = rank - (end - r.Items) - hotBefore(r); i < r.Items {
			return r, i
		}
	}
	return nil, rank - end
}

// coldUpTo returns the number of cold chunks that start at or before a time.
func (s *Series) coldUpTo(time int64) int {
	r, end := s.runUpTo(time)
	if r == nil || r.Summary.to <= time {
		return end
	}
	within, _ := slices.BinarySearchFunc(load(r, true), uint64(time)+1, func(c cold.Record, pos uint64) int { return cmp.Compare(c.Pos, pos) })
	return end - r.Items + within
}

// eachSealed passes the chunks in the table to hot and the runs to inRun, in order, and stops at the first error.
func (s *Series) eachSealed(hot func(first uint64, stored []byte) error, inRun func(*run) error) (err error) {
	if s.sealed == nil {
		return nil
	}
	at := 0
	runsBelow := func(time uint64) bool {
		for r := s.cold.At(at); r != nil && uint64(r.Summary.from) < time && err == nil; r = s.cold.At(at) {
			err, at = inRun(r), at+r.Items
		}
		return err == nil
	}
	s.sealed.Ascend(0, func(first uint64, r dict.Record) bool {
		if runsBelow(first) {
			err = hot(first, r.Data)
		}
		return err == nil
	})
	runsBelow(math.MaxUint64)
	return err
}

// thawAround thaws the run that spans a time, if there is one. If the log entry has thawed too much, it first spills
// the rest.
func (s *Series) thawAround(time int64) {
	r, _ := s.runUpTo(time)
	if r == nil || r.Summary.to < time {
		return
	}
	if p := r.Page.BeforeThaw(); p != nil {
		s.Spill(p)
	}
	s.thaw(r)
}

func (s *Series) thaw(r *run) {
	for _, c := range scan(r) {
		s.ws.PutAt(s.sealed, c.Pos, nil, c.Data)
	}
	if s.unlinkRun(r) == 0 { // the retention will probably need the next one
		s.cold.ReadAhead(0)
	}
}

// unlinkRun removes a run from the index, and returns the position that it had.
func (s *Series) unlinkRun(r *run) (start int) {
	_, end := s.runUpTo(r.Summary.from)
	s.cold.Remove(end-r.Items, end)
	return end - r.Items
}

// dropRun removes the chunks of a run without reading them, at the same price as removeSealed.
func (s *Series) dropRun(v *keyspace.View, r *run) {
	s.touch()
	v.Spend(r.Items * chunkSteps)
	s.retain(r.Items*changeCost + r.Page.Size())
	s.unlinkRun(r)
	if s.count, s.sealedSize = s.count-r.Summary.samples, s.sealedSize-r.Page.Size(); s.sealedLen() == 0 {
		s.sealed = nil
	}
}

// ColdSize implements keyspace.Paged.
func (s *Series) ColdSize() int { return s.cold.Saved() }

// MaySpill implements keyspace.Paged.
func (s *Series) MaySpill(p *cold.Pager) bool {
	return s.sealed != nil && s.sealed.Len() > 0 && p.Wants(s.sealedSize-s.cold.Size(), true)
}

// Spill implements keyspace.Paged.
func (s *Series) Spill(p *cold.Pager) {
	for at := 0; s.sealed != nil && at < s.sealed.Len() && !p.Done(); {
		first, _, _ := s.sealed.At(at)
		_, start := s.runUpTo(int64(first))
		next := s.cold.At(start)
		r, size := new(run), 0
		s.sealed.AscendAt(at, func(first uint64, record dict.Record) bool {
			c, _ := gorilla.Parse(int64(first), record.Data)
			if next != nil && next.Summary.from < c.First {
				return false
			}
			if r.Items == 0 {
				r.Summary.from, r.Summary.firstEnd = c.First, c.Last
			}
			r.Items, r.Summary.to, r.Summary.samples = r.Items+1, c.Last, r.Summary.samples+c.Count
			size += chunkOverhead + c.StreamLen()
			return !p.Full(size)
		})
		if p.Wants(size, at == 0 && start == 0 || next == nil) {
			r.Page = p.New(s.takeChunks(at, r.Items, size), size)
			s.cold.Insert(start, r)
		} else {
			at += r.Items
		}
	}
}

// takeChunks removes n chunks of the given size from a rank in the table on, and returns them as a part.
func (s *Series) takeChunks(at, n, size int) []byte {
	part := make([]byte, 0, size)
	for range n {
		first, r, _ := s.sealed.At(at)
		part = appendChunk(part, int64(first), r.Data)
		s.ws.DeleteAt(s.sealed, first, nil)
	}
	return part
}

// LocalParts implements keyspace.ColdParts.
func (s *Series) LocalParts(fn func(part []byte, ref cold.Ref) error) error {
	w := partWriter{fn: func(part []byte) error { return fn(part, cold.Ref{}) }}
	return s.writeParts(&w, func(r *run) error {
		if err := w.flush(); err != nil {
			return err
		}
		var summary []byte
		for _, n := range [...]int64{r.Summary.from, r.Summary.firstEnd, r.Summary.to, int64(r.Items), int64(r.Summary.samples), int64(r.Page.Size())} {
			summary = binary.AppendUvarint(summary, uint64(n))
		}
		return keyspace.LocalPart(r.Page, summary, fn)
	})
}

// readSummary validates what LocalParts has passed for the next run, and returns that run without its page.
func (v *validator) readSummary(summary []byte) (_ *run, size int, err error) {
	r := fieldReader{wire.NewCursor(summary)}
	from, firstEnd, to := r.upTo(math.MaxInt64), r.upTo(math.MaxInt64), r.upTo(math.MaxInt64)
	chunks := r.upTo(cold.MaxSize)
	samples, size := r.upTo(chunks*maxChunkSamples), int(r.upTo(cold.MaxSize))
	r.Require(v.next <= uint64(from) && from <= firstEnd && firstEnd <= to && chunks > 0 && chunks <= samples && int(chunks)*chunkOverhead <= size)
	if r.End() != nil || v.header == nil {
		return nil, 0, errChunk
	}
	v.next, v.lacksHead = uint64(to)+1, true
	return &run{Items: int(chunks), Summary: runSummary{period{from, to}, firstEnd, int(samples)}}, size, nil
}

// AddCold implements keyspace.ColdPartLoader.
func (v *validator) AddCold(summary []byte, _ cold.Ref) error {
	_, _, err := v.readSummary(summary)
	return err
}

// AddPage implements keyspace.PagedLoader.
func (l *loader) AddPage(summary []byte, ref cold.Ref, store *cold.Store) error {
	r, size, err := l.parts.readSummary(summary)
	if err != nil {
		return err
	}
	l.sealLast()
	s := l.parts.header
	r.Page = store.RestorePage(ref, size)
	s.cold.Insert(s.cold.Items(), r)
	s.count, s.sealedSize = s.count+r.Summary.samples, s.sealedSize+size
	return nil
}

// Sizes implements keyspace.PagedLoader.
func (l *loader) Sizes() (size, coldSize int) {
	if s := l.parts.header; s != nil {
		return s.Size(), s.ColdSize()
	}
	return 0, 0
}

// Spill implements keyspace.PagedLoader.
func (l *loader) Spill(p *cold.Pager) {
	if l.sealed.Len() == 0 {
		return
	}
	if l.private == nil {
		l.private = new(dict.Workspace)
	}
	s := l.parts.header
	s.sealed, s.ws = l.sealed.Table(), l.private
	s.Spill(p)
	s.sealed.Ascend(0, func(first uint64, r dict.Record) bool { return l.sealed.Add(first, nil, r) })
	s.sealed = nil
}
