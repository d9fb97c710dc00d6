package timeseries

import (
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/timeseries/aggregate"
)

// rule is a compaction rule. It writes a bucket to its destination once a later bucket has a sample.
type rule struct {
	dest            []byte // immutable
	duration, align int64
	start           int64 // of the open bucket, or notStarted
	open            aggregate.State
}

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
}

// appended follows a new sample. It looks at a destination only when a bucket closes.
func (c compaction) appended(x sample) {
	stale, rules := false, c.source.rules()
	for i := range rules {
		r := &rules[i]
		c.txn.Spend(appendSteps)
		switch b := r.bucket(x.Time); {
		case r.start == notStarted:
			r.begin(b)
		case b.from <= r.start:
		case isDestination(peekLinked(&c.txn.View, c.key, r.dest), c.key):
			c.closeBucket(r, x)
			r.begin(b)
		default:
			stale = true
		}
		r.open.Add([]sample{x})
	}
	if stale {
		c.dropStaleRules()
	}
}

// closeBucket writes the open bucket, as TS.ADD would. next is the sample that closes it.
func (c compaction) closeBucket(r *rule, next sample) {
	if !math.IsNaN(next.Value) {
		r.open.Follow(next)
	}
	if r.open.Used && !r.open.Undefined() { // TS.DEL can leave a used bucket without numbers
		dest, x := editLinked(c.txn, r.dest), sample{Time: r.start, Value: r.open.Result()}
		if x.Time >= dest.retained(allTime).from && !dest.ignores(x, policyLast) {
			c.write(r, x)
		}
		c.txn.Notify(keyspace.Modules, "ts.add:dest", r.dest)
	}
	r.open.Advance()
}

// inserted follows a late sample, by computing its bucket again.
func (c compaction) inserted(time int64) {
	rules := c.dropStaleRules()
	for i := range rules {
		r := &rules[i]
		if b := r.bucket(time); b.to >= c.source.head.Last {
			c.reopen(r, b)
		} else {
			c.rewrite(r, b)
		}
	}
}

// deleted follows the removal of the samples in p. newest was the time of the last sample before.
func (c compaction) deleted(p period, newest int64) {
	rules := c.dropStaleRules()
	for i := range rules {
		r := &rules[i]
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
func (c compaction) reopenPrevious(r *rule, newest int64) {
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
func (c compaction) reopen(r *rule, b period) bool {
	state, found := c.compute(r.open.Kind, b)
	state.Used = r.open.Used
	r.open = state
	return found
}

// rewrite computes a closed bucket again and stores it, unless it has no samples. It reports whether it has any.
func (c compaction) rewrite(r *rule, b period) bool {
	state, found := c.compute(r.open.Kind, b)
	if found {
		c.write(r, sample{Time: b.from, Value: state.Result()})
	}
	return found
}

// compute aggregates a bucket. As in Redis, it does not skip NaNs, although appended does.
func (c compaction) compute(kind aggregate.Kind, b period) (state aggregate.State, found bool) {
	state = aggregate.New(kind, false)
	state.Bound(uint64(b.from), uint64(b.to)+1)
	r := reader{series: c.source, view: &c.txn.View}
	if kind == aggregate.TWA {
		if x, ok := r.nearest(period{0, b.from - 1}, true); ok {
			state.Precede(x)
		}
	}
	r.scan(b, false, func(samples []sample) bool {
		state.AddAll(samples)
		found = true
		return true
	})
	if kind == aggregate.TWA && b.to < math.MaxInt64 {
		if x, ok := r.nearest(period{b.to + 1, math.MaxInt64}, false); ok {
			state.Follow(x)
		}
	}
	return state, found
}

func (c compaction) write(r *rule, x sample) {
	_ = editLinked(c.txn, r.dest).store(&c.txn.View, x, policyLast) // that policy refuses nothing
	c.txn.Changed(r.dest)
}

func (c compaction) erase(r *rule, p period) {
	if editLinked(c.txn, r.dest).delete(&c.txn.View, p) > 0 {
		c.txn.Changed(r.dest)
	}
}

// dropStaleRules returns the rules that remain.
func (c compaction) dropStaleRules() []rule {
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
