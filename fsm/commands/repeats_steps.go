package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file implements repeats.steps for the commands in which every mention affects the result. An
// invalid call costs nothing, so that its handler reports the error.

// peekValue returns the value at key, or nil. It does not count as a hit or miss.
func peekValue(v *keyspace.View, key []byte) keyspace.Value {
	if e, ok := v.Peek(key); ok {
		return e.Value()
	}
	return nil
}

// passSteps returns the cost of hashing every member of a set or sorted set and spending each on it.
func passSteps(value keyspace.Value, each int) int64 {
	s, ok := sourceOf(value)
	if !ok {
		return 0
	}
	return int64(s.Len())*int64(each) + int64(value.Size()/16)
}

// repeatedUnionSteps is for ZUNIONSTORE, which adds every member once per mention.
func repeatedUnionSteps(c *spec.Command, v *keyspace.View, args Args) (steps int64) {
	eachSource(c, args, func(key []byte, mentions []spec.KeyPos) {
		steps += int64(max(len(mentions)-freeMentions, 0)) * passSteps(peekValue(v, key), changeSteps)
	})
	return steps
}

// repeatedInterSteps is for ZINTERSTORE, which looks up only the members of its smallest input.
func repeatedInterSteps(c *spec.Command, v *keyspace.View, args Args) int64 {
	var repeated, lookups, hashing int64
	fewest := math.MaxInt
	eachSource(c, args, func(key []byte, mentions []spec.KeyPos) {
		value := peekValue(v, key)
		s, ok := sourceOf(value)
		if !ok {
			fewest, hashing = 0, 0
			return
		}
		if pass := passSteps(value, 0); s.Len() < fewest || s.Len() == fewest && pass > hashing {
			fewest, hashing = s.Len(), pass
		}
		n := int64(max(len(mentions)-freeMentions, 0))
		repeated, lookups = repeated+n, lookups+n*int64(sourceLookupSteps(value))
	})
	return lookups*int64(fewest) + repeated*hashing
}

// sizeBound bounds the total size of a selection of elements, without knowing which are selected.
type sizeBound struct{ count, total, largest int64 }

func (b *sizeBound) add(size int) {
	b.count, b.total, b.largest = b.count+1, b.total+int64(size), max(b.largest, int64(size))
}

func (b *sizeBound) of(elements int64) int64 { return min(b.total, min(elements, b.count)*b.largest) }

// repeatedGetSteps is for SORT, which resolves each GET for the members within its LIMIT.
func repeatedGetSteps(_ *spec.Command, v *keyspace.View, args Args) (steps int64) {
	o, err := parseSort(args, false)
	src, ok := sortable(peekValue(v, args[1]))
	if err != nil || !ok {
		return 0
	}
	var members sizeBound
	src.each(0, false, func(member []byte) bool {
		v.Spend(visitSteps + src.copySteps(member))
		members.add(len(member))
		return true
	})
	from, to := o.limits(src.len)
	n := int64(to - from)
	for _, pattern := range o.get[min(freeSortGets, len(o.get)):] {
		steps += n*int64(changeSteps+visitSteps+5*hashSteps(pattern)) + 3*members.of(n)/16
	}
	return steps
}

// sortRepeatsTooMuch reports whether a SORT exceeds the limit on repeated work.
func sortRepeatsTooMuch(v *keyspace.View, args Args) bool {
	return repeatedGets(nil, v, args) > maxRepeated &&
		(v.ClusterVersion < feature.ExactLimits || repeatedGetSteps(nil, v, args) > maxRepeatedSteps)
}

// Every entry that XREADGROUP delivers again stays in memory, in the reply and as an XCLAIM for Redis
// replicas. That exhausts a node sooner than the time does, so these prices allow 125 MB.
const (
	redeliveryOverhead   = 128
	redeliveredByteSteps = 4
)

// repeatedReadSteps is for XREADGROUP. A new entry is delivered only once, so only the mentions that
// read the consumer's history or claim entries repeat work.
func repeatedReadSteps(c *spec.Command, v *keyspace.View, args Args) (steps int64) {
	o, err := parseReadOptions(args, true, math.MaxInt64, v.ClusterVersion)
	if err != nil {
		return 0
	}
	count := int64(o.limit(math.MaxInt32, 0))
	eachSource(c, args, func(key []byte, mentions []spec.KeyPos) {
		var fresh, rereads int64
		for _, k := range mentions {
			delivers := isNew(args[k.Pos+len(o.keys)])
			fresh += count * int64(boolInt(delivers && !o.noAck))
			rereads += int64(boolInt(!delivers || o.claims))
		}
		if s, ok := peekValue(v, key).(keyspace.StreamValue); ok && rereads > freeMentions {
			entries := o.rereadable(v, s, fresh)
			steps += (rereads - freeMentions) * min(entries.of(count), maxRepeatedSteps) * redeliveredByteSteps
		}
	})
	return steps
}

// rereadable measures the entries that a call may deliver repeatedly: the pending entries that the
// consumer owns or may claim, and the next fresh undelivered entries.
func (o *readOptions) rereadable(v *keyspace.View, s keyspace.StreamValue, fresh int64) (entries sizeBound) {
	g, ok := s.Group(o.group)
	if !ok {
		return entries
	}
	add := func(size int) {
		v.Spend(rankSteps)
		entries.add(redeliveryOverhead + len(o.group) + len(o.consumer) + size)
	}
	addPending := func(p stream.Pending) bool {
		size := 0
		if e, ok := s.Get(p.ID); ok {
			size = entryReplySize(e)
		}
		add(size)
		return true
	}
	if o.claims {
		g.Ascend(stream.ID{}, addPending)
	} else if c, ok := g.Consumer(o.consumer); ok {
		g.AscendOf(c, stream.ID{}, addPending)
	}
	if from, ok := g.Last().Next(); ok && fresh > 0 {
		s.Ascend(from, func(e stream.Entry) bool {
			add(entryReplySize(e))
			fresh--
			return fresh > 0
		})
	}
	return entries
}

func entryReplySize(e stream.Entry) int { return e.Size() + e.Len()*minBulkLen }
