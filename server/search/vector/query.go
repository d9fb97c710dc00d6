package vector

import (
	"cmp"
	"context"
	"math"
	"slices"
)

const (
	// minGraphMatches is the number of matches below which a scan is always fast.
	minGraphMatches = 1000
	// maxUnconfirmed bounds the candidates that a query collects before it loads originals.
	maxUnconfirmed = 1024
	// checkBytes is roughly how many bytes a query processes between checks of its context.
	checkBytes = 256 << 10
)

// Query describes a search. Its callbacks must not call the Index.
type Query struct {
	Vector []byte
	// Load returns the blob that was added for id, which needs to stay valid only until the next call.
	// If it returns nil, the query leaves id out.
	Load func(id uint32) []byte
	// Only, if set, restricts the query to these IDs.
	Only Set
	// Skip, if set, reports whether to leave id out.
	Skip func(id uint32) bool
	// Tie, if set, orders hits at equal distances. The default is by ID.
	Tie func(a, b uint32) int

	EF      int     // overrides Config.EFRuntime
	Epsilon float64 // overrides Config.Epsilon
	Exact   bool    // scan even if there is a graph
}

// Set is a set of IDs, such as a Roaring bitmap.
type Set interface {
	Contains(id uint32) bool
	GetCardinality() uint64
	Iterate(yield func(id uint32) bool)
}

// Hit is a vector that a query found.
type Hit struct {
	ID       uint32
	Distance float64 // as Config.Distance returns it
}

// KNN returns the k nearest vectors in order, and fewer only if fewer match. With HNSW, it may return
// a farther vector in place of a nearer one.
func (x *Index) KNN(ctx context.Context, q Query, k int) ([]Hit, error) {
	return x.run(ctx, &search{Query: q, k: k, radius: math.Inf(1)})
}

// Range returns the vectors at a distance of at most radius, in order. With HNSW, it may miss some.
func (x *Index) Range(ctx context.Context, q Query, radius float64) ([]Hit, error) {
	return x.run(ctx, &search{Query: q, k: math.MaxInt, radius: radius, ranged: true})
}

func (x *Index) run(ctx context.Context, s *search) ([]Hit, error) {
	s.ctx, s.x, s.w = ctx, x, x.getWalker()
	defer x.putWalker(s.w)
	if err := cmp.Or(s.w.setTarget(s.Vector), ctx.Err()); err != nil || s.k <= 0 || math.IsNaN(s.radius) {
		return nil, err
	}
	s.hits.tie = s.Tie
	x.mu.RLock()
	defer x.mu.RUnlock()
	if !s.searchGraph() && s.err == nil {
		s.scan()
	}
	if s.err != nil {
		return nil, s.err
	}
	slices.SortFunc(s.hits.all, s.hits.compare)
	return s.hits.all, nil
}

// search is a query in progress.
type search struct {
	Query
	k      int
	radius float64
	ranged bool

	ctx       context.Context
	err       error // of ctx
	nextCheck int   // of ctx, in the walker's steps
	maxSteps  int   // of the graph search, beyond which a scan is cheaper
	x         *Index
	w         *walker

	unconfirmed minHeap // IDs with lower bounds of their distances
	hits        hitHeap
	limit       float64 // the largest distance that can enter hits
}

// searchGraph reports whether it has found the result. If not, a scan must.
func (s *search) searchGraph() bool {
	x, w := s.x, s.w
	// The entry is read second, so that it leads to every node that is not unlinked.
	x.workQueue.unlinked(&w.unlinked)
	entry := x.entry.Load()
	matches := x.members.len
	if s.Only != nil {
		matches = int(min(s.Only.GetCardinality(), uint64(matches)))
	}
	ef := max(cmp.Or(s.EF, x.config.EFRuntime), 1)
	if !s.ranged {
		ef = max(ef, s.k)
	}
	// A search visits about M nodes for each one that it accepts.
	steps := float64(ef) * float64(w.m) * float64(x.members.len) / float64(matches)
	exact := s.Exact || x.members.len < min(x.config.Vamana.TrainingThreshold, maxTrainingThreshold)
	if exact || entry == none || matches < minGraphMatches || steps > float64(matches) || 2*w.unlinked.len > matches {
		return false
	}
	s.maxSteps = matches
	for start := w.descend(entry, 0, queryDescentEF); ; ef *= 2 {
		if !w.search(start, 0, ef, s) || len(w.nearest) < ef {
			return false
		}
		if s.wideEnough() {
			break
		}
	}
	s.confirmNearest()
	return s.ranged || len(s.hits.all) == s.k
}

// wideEnough reports whether the farthest node of a graph search lies clearly beyond the radius, or
// beyond the typical hit. Otherwise the codes are too coarse to rank the nodes that it has found.
func (s *search) wideEnough() bool {
	w := s.w
	farthest := s.likelyBound(w.nearest[len(w.nearest)-1])
	if s.ranged {
		return farthest > s.radius+math.Abs(s.radius)*cmp.Or(s.Epsilon, s.x.config.Epsilon)
	}
	return farthest > w.distance(w.nearest[(s.k-1)/2].value())
}

func (s *search) likelyBound(c candidate) float64 {
	return s.w.lowerBound(s.w.target, s.w.record(c.number()), c.value(), s.w.likely)
}

// confirmNearest computes the hits from the result of a graph search and the unlinked nodes.
func (s *search) confirmNearest() {
	w := s.w
	s.limit = s.radius
	for _, c := range w.nearest {
		if !w.unlinked.has(c.number()) {
			s.offerMembers(w.record(c.number()), s.likelyBound(c))
		}
	}
	s.confirm()
	for n := range w.unlinked.all() {
		if !s.scanNode(n) {
			return
		}
	}
	s.confirm()
}

func (s *search) accepts(n uint32) bool {
	for id := s.w.record(n).first; id != none; id = s.x.members.at(id).next {
		if s.allows(id) {
			return true
		}
		s.w.steps++
	}
	return false
}

func (s *search) allows(id uint32) bool {
	return (s.Only == nil || s.Only.Contains(id)) && (s.Skip == nil || !s.Skip(id))
}

func (s *search) proceed() bool { return s.w.steps <= s.maxSteps && s.step() }

// step counts one unit of work, and reports whether the context is still live.
func (s *search) step() bool {
	if s.w.steps++; s.w.steps >= s.nextCheck && s.err == nil {
		s.nextCheck = s.w.steps + checkBytes/s.w.records.stride
		s.err = s.ctx.Err()
	}
	return s.err == nil
}

// scan computes the exact result.
func (s *search) scan() {
	s.hits.all, s.limit = s.hits.all[:0], s.radius
	if s.Only != nil && s.Only.GetCardinality() < uint64(s.w.records.len) {
		s.scanOnly()
	} else {
		for n := uint32(0); int(n) < s.w.records.len && s.scanNode(n); n++ {
		}
	}
	s.confirm()
}

func (s *search) scanNode(n uint32) bool {
	if r := s.w.record(n); r.first != none {
		s.offerMembers(r, s.certainBound(r))
	}
	return s.step()
}

// scanOnly scans the IDs of the filter, in batches whose records are prefetched.
func (s *search) scanOnly() {
	batch := make([]uint32, 0, 16)
	flush := func() {
		for _, id := range batch {
			if bound := s.certainBound(s.w.record(s.x.members.node(id))); bound <= s.limit {
				s.offer(id, bound)
			}
		}
		batch = batch[:0]
	}
	s.Only.Iterate(func(id uint32) bool {
		if n := s.x.members.node(id); n != none {
			s.w.prefetch(n)
			if batch = append(batch, id); len(batch) == cap(batch) {
				flush()
			}
		}
		return s.step()
	})
	flush()
}

func (s *search) certainBound(r *record) float64 {
	return s.w.lowerBound(s.w.target, r, s.w.gap(s.w.target, r), 1)
}

func (s *search) offerMembers(r *record, bound float64) {
	for id := r.first; id != none && bound <= s.limit && s.step(); id = s.x.members.at(id).next {
		s.offer(id, bound)
	}
}

// offer adds a candidate whose distance is at least bound.
func (s *search) offer(id uint32, bound float64) {
	if !s.allows(id) {
		return
	}
	if s.unconfirmed.push(newCandidate(bound, id)); len(s.unconfirmed) == maxUnconfirmed {
		s.confirm()
	}
}

// confirm loads the candidates that can still be hits, the most promising first.
func (s *search) confirm() {
	w := s.w
	for len(s.unconfirmed) > 0 && s.unconfirmed[0].value() <= s.limit && s.step() {
		id := s.unconfirmed.pop().number()
		if w.loaded.decode(s.Load(id)) != nil {
			continue
		}
		if d := w.original.distance(w.loaded, w.metric); d <= s.limit {
			if s.hits.add(Hit{id, d}, s.k); len(s.hits.all) == s.k {
				s.limit = s.hits.all[0].Distance
			}
		}
	}
	s.unconfirmed = s.unconfirmed[:0]
}
