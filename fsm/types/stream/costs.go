package stream

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// Every entry that XREADGROUP delivers again stays in memory, in the reply and as an XCLAIM for Redis
// replicas. That exhausts a node sooner than the time does, so these prices allow 125 MB.
const (
	redeliveryOverhead   = 128
	redeliveredByteSteps = 4
)

// repeatedReadSteps is for XREADGROUP. A new entry is delivered only once, so only the mentions that
// read the consumer's history or claim entries repeat work.
func repeatedReadSteps(c *spec.Command, v *keyspace.View, args command.Args) (steps int64) {
	o, err := parseReadOptions(args, true, math.MaxInt64, v.ClusterVersion)
	if err != nil {
		return 0
	}
	count := int64(o.limit(math.MaxInt32, 0))
	command.EachSource(c, args, func(key []byte, mentions []spec.KeyPos) {
		var fresh, rereads int64
		for _, k := range mentions {
			delivers := isNew(args[k.Pos+len(o.keys)])
			fresh += count * int64(command.BoolInt(delivers && !o.noAck))
			rereads += int64(command.BoolInt(!delivers || o.claims))
		}
		if s, ok := command.PeekValue(v, key).(*Stream); ok && rereads > command.FreeMentions {
			entries := o.rereadable(v, s, fresh)
			steps += (rereads - command.FreeMentions) * min(entries.Of(count), command.MaxRepeatedSteps) * redeliveredByteSteps
		}
	})
	return steps
}

// rereadable measures the entries that a call may deliver repeatedly: the pending entries that the
// consumer owns or may claim, and the next fresh undelivered entries.
func (o *readOptions) rereadable(v *keyspace.View, s *Stream, fresh int64) (entries command.SizeBound) {
	g, ok := s.Group(o.group)
	if !ok {
		return entries
	}
	add := func(size int) {
		v.Spend(command.RankSteps)
		entries.Add(redeliveryOverhead + len(o.group) + len(o.consumer) + size)
	}
	addPending := func(p Pending) bool {
		size := 0
		if e, ok := s.Get(p.ID); ok {
			size = entryReplySize(e)
		}
		add(size)
		return true
	}
	if o.claims {
		g.Ascend(ID{}, addPending)
	} else if c, ok := g.Consumer(o.consumer); ok {
		g.AscendOf(c, ID{}, addPending)
	}
	if from, ok := g.Last().Next(); ok && fresh > 0 {
		s.Ascend(from, func(e Entry) bool {
			add(entryReplySize(e))
			fresh--
			return fresh > 0
		})
	}
	return entries
}

func entryReplySize(e Entry) int { return e.Size() + e.Len()*command.MinBulkLen }

// xreadVisits implements Command.CountVisits.
func xreadVisits(_ *command.Command, v *keyspace.View, args command.Args) (n int) {
	o, err := parseReadOptions(args, false, math.MaxInt64, v.ClusterVersion)
	if err != nil {
		return 0
	}
	if o.count > 0 && o.count < int64(command.LongRead/len(o.keys)) {
		return int(o.count) * len(o.keys)
	}
	for i, key := range o.keys {
		if s, ok, _ := keyspace.Find[*Stream](v, key); ok {
			after, _ := readAfter(s, true, o.ids[i])
			n += o.limit(s.Count(after, MaxID), 0)
		}
	}
	return n
}

// selectedEntries implements Command.Selects.
func selectedEntries(c *command.Command, _ *keyspace.View, e keyspace.Entry, args command.Args) int {
	s, ok := e.Value().(*Stream)
	if !ok {
		return 0
	}
	switch c.Name {
	case "XRANGE", "XREVRANGE":
		if count := command.ScanCount(args[4:]); count > 0 && count < command.LongRead {
			return count
		}
		low, high := args[2], args[3]
		if c.Name == "XREVRANGE" {
			low, high = high, low
		}
		start, _ := parseStartID(low)
		end, _ := parseEndID(high)
		return s.Count(start, end)
	case "XPENDING":
		g, ok := s.Group(args[2])
		if !ok || len(args) < 6 {
			return 0
		}
		if count, ok := decimal.ParseInt(args[5]); ok && !command.Is(args[3], "IDLE") {
			return int(max(0, min(count, int64(g.Pending()))))
		}
		return g.Pending()
	case "GROUPS", "CONSUMERS":
		return 0
	case "STREAM": // XINFO STREAM key FULL COUNT 0 lists everything
		if count := command.ScanCount(args[3:]); count > 0 || len(args) < 6 {
			return count
		}
	}
	return math.MaxInt
}
