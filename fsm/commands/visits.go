package commands

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/internal/zset"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// LongRead is the number of visits from which a read counts as long. They take about 2 ms.
const LongRead = 20_000

// Visits estimates, in logarithmic time, how many keys or members a call of a Read command visits.
// A large member counts as several. A result below LongRead is only an upper bound.
//
// The estimate decides where and when a read runs, never what it returns, so it is not replicated
// behavior. It changes v's counters.
func (c *Command) Visits(v *keyspace.View, args Args) int {
	switch c.Name {
	case "KEYS":
		return v.Len()
	case "SCAN":
		return min(scanCount(args[2:]), v.Len())
	case "DEBUG":
		return debugVisits(v, args)
	case "LCS":
		_, a := measure(v, args[1])
		_, b := measure(v, args[2])
		return a * b * stringBytesPerMember
	case "HRANDFIELD", "SRANDMEMBER", "ZRANDMEMBER":
		if len(args) == 2 {
			return 1
		}
		n, _ := decimal.ParseInt(args[2])
		if n < 0 { // with repetition, whatever the size
			return int(-max(n, -math.MaxInt32))
		}
		members, _ := measure(v, args[1])
		return int(min(n, int64(members)))
	case "GEOHASH", "GEOPOS", "LINDEX", "RANDOMKEY":
		return 1
	case "XREAD":
		return xreadVisits(v, args)
	}
	if len(c.Keys) != 1 || c.Keys[0].KeyCount || c.Keys[0].Last != 0 {
		return c.sourceVisits(v, args)
	}
	key := args[c.Keys[0].Index]
	members, weight := measure(v, key)
	if weight < LongRead || members == 0 {
		return weight
	}
	e, _ := v.Peek(key)
	return int(int64(min(c.selected(v, e, args), members)) * int64(weight) / int64(members))
}

// ReplySize roughly estimates the bytes of a read's reply, including the memory for computing it. For a
// write, it estimates those of reading all its keys. Like Visits, it is not replicated behavior.
func (c *Command) ReplySize(v *keyspace.View, args Args) int64 {
	const perMember = 64
	var buf [4]spec.KeyPos
	keys, _ := spec.Keys(buf[:0], &c.Command, args)
	var size, members int64
	for _, key := range keys {
		if e, ok := v.Peek(args[key.Pos]); ok {
			n := 1
			if value, is := e.Value().(keyspace.Collection); is {
				n = value.Len()
			}
			size, members = size+int64(e.Size()), members+int64(n)
		}
	}
	selected := members
	switch {
	case c.Read == nil:
		if c.Expands != nil && !c.ReadsSourceKey() && c.Group != spec.Generic && c.Group != spec.Server {
			size += c.Expands(v, args) // zero fill
		}
	case c.CallPattern != nil && c.CallPattern(args) != 0: // may name any values, any number of times
		return math.MaxInt32
	case c.Group == spec.Geo && slices.ContainsFunc(args, func(arg []byte) bool { return is(arg, "BYPOLYGON") }):
		return math.MaxInt32 // has limits of its own, so it can fail like a read that is too large
	case c.Group == spec.String || c.Group == spec.Bitmap:
	case c.Flags&spec.Fast != 0:
		selected = int64(len(args) - 2)
	default:
		selected = int64(c.Visits(v, args))
	}
	return selected * (size/max(members, 1) + perMember)
}

// sourceVisits is Visits for a command that combines several keys.
func (c *Command) sourceVisits(v *keyspace.View, args Args) int {
	s := measureSources(c, v, args)
	switch c.Name {
	case "SINTER", "SINTERCARD", "ZINTER", "ZINTERCARD":
		return s.smallest * s.keys
	case "SDIFF", "ZDIFF":
		return min(s.first*s.keys, s.total)
	}
	return s.total
}

// allMembers is the result of selected for a call that may visit the whole value.
const allMembers = math.MaxInt

// selected returns how many members of the large value e a call visits. Invalid calls may yield
// any result.
func (c *Command) selected(v *keyspace.View, e keyspace.Entry, args Args) int {
	switch c.Name {
	case "HSCAN", "SSCAN", "ZSCAN":
		return scanCount(args[3:])
	case "GETRANGE", "SUBSTR", "BITCOUNT":
		if text, ok := e.Text(); ok && len(args) >= 4 {
			return rangeLen(args[2], args[3], text.Len()) / stringBytesPerMember
		}
	}
	switch value := e.Value().(type) {
	case keyspace.ListValue:
		if c.Name == "LRANGE" {
			return rangeLen(args[2], args[3], value.Len())
		}
	case keyspace.ZSetValue:
		if c.Group == spec.Geo {
			return c.nearby(v, args)
		}
		return c.selectedRange(value.Set, args)
	case keyspace.StreamValue:
		return c.selectedEntries(value, args)
	}
	return allMembers
}

// rangeLen returns the length of a range of indexes among n elements.
func rangeLen(start, stop []byte, n int) int {
	r, _ := parseRange(start, stop)
	from, to := r.within(n)
	return to - from
}

// selectedRange is selected for a sorted set.
func (c *Command) selectedRange(z *zset.Set, args Args) int {
	var r zrange
	switch c.Name {
	case "ZRANGE":
		r.generic = true
	case "ZREVRANGE":
	case "ZRANGEBYSCORE", "ZREVRANGEBYSCORE":
		r.by, r.reverse = byScore, c.Name == "ZREVRANGEBYSCORE"
	case "ZRANGEBYLEX", "ZREVRANGEBYLEX":
		r.by, r.reverse = byLex, c.Name == "ZREVRANGEBYLEX"
	default:
		return allMembers
	}
	if r.parse(args[2:]) != nil {
		return 0
	}
	if r.count >= 0 && r.count < LongRead { // spare the search
		return int(r.count)
	}
	from, to := r.within(z)
	return to - from
}

// nearby returns the number of members that a geo search has to test.
func (c *Command) nearby(v *keyspace.View, args Args) (n int) {
	s := geoSearch{form: byOptions}
	switch c.Name {
	case "GEORADIUS_RO":
		s = geoSearch{form: aroundPoint, readOnly: true}
	case "GEORADIUSBYMEMBER_RO":
		s = geoSearch{form: aroundMember, readOnly: true}
	}
	if s.parse(v, args) != nil || s.z == nil {
		return 0
	}
	for _, r := range s.area.Ranges() {
		from, to := s.z.Between(zset.Bound{Score: r.Min}, zset.Bound{Score: r.Max, Open: true})
		n += max(0, to-from)
	}
	return n
}

// selectedEntries is selected for a stream.
func (c *Command) selectedEntries(s keyspace.StreamValue, args Args) int {
	switch c.Name {
	case "XRANGE", "XREVRANGE":
		if count := scanCount(args[4:]); count > 0 && count < LongRead {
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
		if count, ok := decimal.ParseInt(args[5]); ok && !is(args[3], "IDLE") {
			return int(max(0, min(count, int64(g.Pending()))))
		}
		return g.Pending()
	case "GROUPS", "CONSUMERS":
		return 0
	case "STREAM": // XINFO STREAM key FULL COUNT 0 lists everything
		if count := scanCount(args[3:]); count > 0 || len(args) < 6 {
			return count
		}
	}
	return allMembers
}

func xreadVisits(v *keyspace.View, args Args) (n int) {
	o, err := parseReadOptions(args, false, math.MaxInt64, v.ClusterVersion)
	if err != nil {
		return 0
	}
	if o.count > 0 && o.count < int64(LongRead/len(o.keys)) {
		return int(o.count) * len(o.keys)
	}
	for i, key := range o.keys {
		if s, ok, _ := keyspace.Find[keyspace.StreamValue](v, key); ok {
			after, _ := readAfter(s, true, o.ids[i])
			n += o.limit(s.Count(after, stream.MaxID), 0)
		}
	}
	return n
}

func debugVisits(v *keyspace.View, args Args) (n int) {
	switch {
	case len(args) < 2:
	case is(args[1], "DIGEST"):
		return LongRead
	case is(args[1], "DIGEST-VALUE"), is(args[1], "OBJECT"):
		for _, key := range args[2:] {
			_, weight := measure(v, key)
			n += weight
		}
	}
	return n
}
