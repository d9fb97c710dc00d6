package timeseries

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
)

// rule is a compaction rule. It writes a bucket to its destination once a later bucket has a sample.
type rule struct {
	dest            []byte // immutable
	duration, align int64
	start           int64 // of the open bucket, or notStarted
	open            aggregate.State
	history
}

// history is the saved state with which a rule recomputes a bucket without reading all of its samples. It is zero below
// feature.Series810.
type history struct {
	// previous is the open bucket without the source's newest sample. Its Kind is 0 if it is unknown.
	previous aggregate.State
	// trimmed holds the samples that the retention has dropped from the bucket at trimmedStart. Its Kind is 0 if there are none.
	trimmed      aggregate.State
	trimmedStart int64
	// recomputed is set if the open bucket was recomputed. A Redis replica may then have a different result for it.
	recomputed bool
}

// exact reports whether compaction rules compute correct results, instead of reproducing the bugs of RedisTimeSeries.
// An import reproduces those bugs, because it must reach the same state as its source.
func exact(v *keyspace.View) bool { return v.ClusterVersion >= feature.Series810 && !v.Imported }

const notStarted = -1

// bucket returns the times of the bucket that contains a time.
func (r *rule) bucket(time int64) period {
	start := aggregate.BucketStart(time, r.duration, r.align)
	return period{max(start, 0), int64(min(uint64(start+r.duration-1), math.MaxInt64))}
}

// begin makes b the open bucket.
func (r *rule) begin(b period) {
	r.start = b.from
	r.open.Bound(uint64(b.from), uint64(b.to)+1)
}

// latest returns the open bucket of the rule that writes the series at key.
func (s *Series) latest(v *keyspace.View, key []byte) (x sample, ok bool) {
	source, r := s.sourceOf(v, key)
	if source == nil || source.count == 0 || r.start == notStarted {
		return x, false
	}
	return sample{Time: r.start, Value: r.open.Result()}, r.open.HasResult()
}

// compaction applies a change of the series at key to its rules and their destinations. It follows touch and Txn.Changed.
type compaction struct {
	txn    *keyspace.Txn
	key    []byte
	source *Series

	corrections []correction
}

// A correction is a change to a destination that a Redis replica would get wrong.
type correction struct {
	dest    []byte
	x       sample
	removed bool
}

// correct records a correction: the rule's destination now has the sample x or, if removed is set, no sample at x.Time.
func (c *compaction) correct(r *rule, x sample, removed bool) {
	if c.txn.Effects() != nil {
		c.corrections = append(c.corrections, correction{r.dest, x, removed})
	}
}

// emitCorrections emits the recorded corrections as TS.ADD and TS.DEL effects. It must be called after the command has
// emitted its own effect.
func (c *compaction) emitCorrections() {
	for _, fix := range c.corrections {
		switch x := fix.x; {
		case x.Time < peek(&c.txn.View, fix.dest).retained(allTime).from:
		case fix.removed:
			c.txn.Effect("TS.DEL", fix.dest, TypeID).Int(x.Time).Int(x.Time)
		case !math.IsInf(x.Value, 0): // TS.ADD accepts no infinity
			c.txn.Effect("TS.ADD", fix.dest, TypeID).Int(x.Time).Arg(appendValue(nil, x.Value)).Word("ON_DUPLICATE").Word("LAST")
		}
	}
}

// appended follows a new sample. It looks at a destination only when a bucket closes.
func (c *compaction) appended(x sample) {
	stale, rules := false, c.source.rules()
	for i := range rules {
		r := &rules[i]
		c.txn.Spend(appendSteps)
		whole := r.previous.Kind != 0 // r.open has all samples of its bucket
		switch b := r.bucket(x.Time); {
		case r.start == notStarted:
			r.begin(b)
			whole = false
		case b.from <= r.start:
		case isDestination(peekLinked(&c.txn.View, c.key, r.dest), c.key):
			c.closeBucket(r, x)
			r.begin(b)
			whole = true
		default:
			stale = true
		}
		if r.previous = (aggregate.State{}); whole && exact(&c.txn.View) {
			r.previous = r.open
		}
		r.open.Add([]sample{x})
	}
	if stale {
		c.dropStaleRules()
	}
}

// closeBucket writes the open bucket, as TS.ADD would. next is the sample that closes it.
func (c *compaction) closeBucket(r *rule, next sample) {
	if !math.IsNaN(next.Value) {
		r.open.Follow(next)
	}
	if r.open.Used && !r.open.Undefined() { // TS.DEL can leave a used bucket without numbers
		dest, x := editLinked(c.txn, r.dest), sample{Time: r.start, Value: r.open.Result()}
		if x.Time >= dest.retained(allTime).from && !dest.ignores(x, policyLast) {
			if c.write(r, x); r.recomputed {
				c.correct(r, x, false)
			}
		}
		c.txn.Notify(keyspace.Modules, "ts.add:dest", r.dest)
	}
	r.recomputed = false
	r.open.Advance()
}

// inserted follows a late sample, by computing its bucket again.
func (c *compaction) inserted(time int64) {
	rules := c.dropStaleRules()
	for i := range rules {
		r := &rules[i]
		switch b := r.bucket(time); {
		case time == c.source.head.Last && r.start == b.from && exact(&c.txn.View):
			c.replaceNewest(r, b)
		case b.to >= c.source.head.Last:
			c.reopen(r, b)
		default:
			c.rewrite(r, b)
		}
	}
}

// replaceNewest updates a rule after the source's newest sample, which is in the open bucket b, has got a new value. It
// reads the bucket's samples only if r.previous is unknown.
func (c *compaction) replaceNewest(r *rule, b period) {
	x := c.source.head.LastSample()
	if c.txn.Spend(appendSteps); r.previous.Kind == 0 {
		r.previous = c.compute(r, b, x.Time-1).State
	}
	r.open, r.recomputed = r.previous, true
	r.open.Add([]sample{x})
}

// deleted follows the removal of the samples in p. newest was the time of the last sample before.
func (c *compaction) deleted(p period, newest int64) {
	rules := c.dropStaleRules()
	for i := range rules {
		r := &rules[i]
		// The deletion overlaps the bucket of r.trimmed, which is possible only after the retention was raised.
		if r.trimmed.Kind != 0 && p.from <= r.bucket(r.trimmedStart).to && p.to >= r.trimmedStart {
			r.trimmed, r.trimmedStart = aggregate.State{}, 0
		}
		open, first, last := r.bucket(newest), r.bucket(p.from), r.bucket(p.to)
		if p.from < open.from {
			emptied := period{first.from, last.from} // starts of buckets; the destination may have other samples after them
			if c.rewrite(r, first) {
				emptied.from = first.to + 1
			}
			if p.to >= open.from || c.rewrite(r, last) {
				emptied.to = last.from - r.duration
			}
			c.erase(r, emptied)
		}
		if max(p.from, p.to) >= open.from && !c.reopen(r, open) {
			c.reopenPrevious(r, newest)
		}
	}
}

// reopenPrevious takes the last bucket back from the destination, because the open bucket has become empty.
func (c *compaction) reopenPrevious(r *rule, newest int64) {
	var last int64
	if dest := editLinked(c.txn, r.dest); dest.count > 0 && newest > 0 {
		last = dest.head.Last
		c.erase(r, period{last, last})
	}
	b := r.bucket(last)
	if r.start = b.from; !c.reopen(r, b) {
		r.start = notStarted
	}
}

// reopen computes the state of the open bucket from the samples in b, and reports whether there are any.
func (c *compaction) reopen(r *rule, b period) bool {
	got := c.compute(r, b, b.to)
	if exact(&c.txn.View) && r.start != notStarted {
		r.recomputed = true
	} else {
		got.Used = r.open.Used
	}
	r.open, r.previous = got.State, aggregate.State{}
	return got.found
}

// rewrite computes a closed bucket again and stores it, unless it has no samples. It reports whether it has any.
func (c *compaction) rewrite(r *rule, b period) bool {
	if r.open.Kind == aggregate.TWA { // the sample before the open bucket may have changed
		r.previous = aggregate.State{}
	}
	got := c.compute(r, b, b.to)
	x, hasResult := sample{Time: b.from, Value: got.Result()}, got.Used || !exact(&c.txn.View)
	switch {
	case !got.found:
		return false
	case hasResult:
		c.write(r, x)
	default:
		c.erase(r, period{b.from, b.from})
	}
	if got.differs {
		c.correct(r, x, !hasResult)
	}
	return true
}

// computed is the result of reading a bucket.
type computed struct {
	aggregate.State
	found   bool // the bucket has samples, even if the aggregator skips them all
	differs bool // RedisTimeSeries may compute a different result
}

// compute aggregates the samples of a bucket up to a time. If exact is false, it follows RedisTimeSeries: it omits the
// samples that are older than the retention, and includes NaNs.
func (c *compaction) compute(r *rule, b period, upTo int64) (got computed) {
	isExact, kind := exact(&c.txn.View), r.open.Kind
	in := reader{series: c.source, view: &c.txn.View, expired: isExact}
	neighbor := func(p period, reverse bool) (x sample, ok bool) {
		if x, ok = in.nearest(p, reverse); ok && isExact && math.IsNaN(x.Value) {
			got.differs = true
			return in.numberInChunk(p, reverse)
		}
		return x, ok
	}
	got.State, got.differs = aggregate.New(kind, false), isExact && b.from <= c.source.retained(allTime).from && c.source.retention > 0
	switch trimmed := isExact && r.trimmed.Kind != 0; {
	case trimmed && r.trimmedStart == b.from:
		got.State, got.found = r.trimmed, true
	case kind == aggregate.TWA:
		if x, ok := neighbor(period{0, b.from - 1}, true); ok {
			got.Precede(x)
			got.differs = got.differs || x.Time < c.source.retained(allTime).from
		} else if trimmed && r.trimmedStart < b.from {
			got.State = r.trimmed
			got.Advance()
			got.differs = true
		}
	}
	got.Bound(uint64(b.from), uint64(b.to)+1)
	in.scan(period{b.from, upTo}, false, func(samples []sample) bool {
		if got.found = true; !isExact {
			got.AddAll(samples)
			return true
		}
		got.Add(samples)
		got.differs = got.differs || slices.ContainsFunc(samples, func(x sample) bool { return !kind.Accepts(x.Value) })
		return true
	})
	if kind == aggregate.TWA && b.to < math.MaxInt64 {
		if x, ok := neighbor(period{b.to + 1, math.MaxInt64}, false); ok {
			got.Follow(x)
		}
	}
	return got
}

// horizon returns the time of the oldest sample that the rule needs for the buckets from the given time on.
func (r *rule) horizon(oldest int64) int64 {
	from := r.bucket(oldest).from
	if r.open.Kind == aggregate.TWA && from > 0 {
		return r.bucket(from - 1).from
	}
	return from
}

// keepTrimmed adds the samples of a chunk that the retention drops to r.trimmed.
func (r *rule) keepTrimmed(samples []sample) {
	for len(samples) > 0 {
		b := r.bucket(samples[0].Time)
		if r.trimmed.Kind == 0 || r.trimmedStart != b.from {
			last := r.trimmed
			if r.trimmed, r.trimmedStart = aggregate.New(r.open.Kind, false), b.from; last.Kind == aggregate.TWA {
				r.trimmed = last
				r.trimmed.Advance()
			}
			r.trimmed.Bound(uint64(b.from), uint64(b.to)+1)
		}
		n, found := search(samples, b.to)
		if found {
			n++
		}
		r.trimmed.Add(samples[:n])
		samples = samples[n:]
	}
}

func (c *compaction) write(r *rule, x sample) {
	_ = editLinked(c.txn, r.dest).store(&c.txn.View, x, policyLast) // that policy refuses nothing
	c.changed(r.dest)
}

// changed marks a series as changed by a new sample, and signals any blocked TS.READ.
func (c *compaction) changed(key []byte) {
	if c.txn.Changed(key); c.txn.ClusterVersion >= feature.Series810 {
		c.txn.Signal(key)
	}
}

func (c *compaction) erase(r *rule, p period) {
	if editLinked(c.txn, r.dest).delete(&c.txn.View, p) > 0 {
		c.txn.Changed(r.dest)
	}
}

// dropStaleRules returns the rules that remain.
func (c *compaction) dropStaleRules() []rule {
	before := len(c.source.rules())
	if c.source.dropStaleRules(&c.txn.View, c.key); len(c.source.rules()) < before {
		c.txn.Changed(c.key)
	}
	return c.source.rules()
}

// maxChunkSteps bounds the price of rewriting one chunk.
const maxChunkSteps = chunkSteps + rewriteSteps*maxChunkSamples

// lateSteps bounds the price of a late sample, if the given number of other samples may be added first.
func (s *Series) lateSteps(time int64, added int) int64 {
	steps, rules := int64(chunkSteps+rewriteSteps*min(s.count+added, maxChunkSamples)), s.rules()
	for i := range rules {
		steps += int64(s.samplesIn(rules[i].bucket(time))+added)/2 + maxChunkSteps
	}
	return steps
}
