package stream

import (
	"bytes"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// The commands of consumer groups change a group while they reply, so they reserve their memory in a
// pass of its own.

const (
	claimedBytes = 40  // an element of a growing list of claimed entries
	ackBytes     = 400 // the buffered effect of dropping a deleted entry
)

// reserveEntry reserves the reply for one entry.
func reserveEntry(v *keyspace.View, e Entry) bool {
	return command.ReserveReply(v, command.NumberReply+e.Size()+2*e.Len()*command.BulkOverhead)
}

// reserveAll reserves the memory for all streams of a valid call.
func (o *readOptions) reserveAll(v *keyspace.View, after []ID) {
	order := make([]int, len(o.keys))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int { return bytes.Compare(o.keys[i], o.keys[j]) })
	sameKey := func(i, j int) bool { return bytes.Equal(o.keys[i], o.keys[j]) }
	if o.quota != nil && len(slices.CompactFunc(slices.Clone(order), sameKey)) == len(order) {
		// The keys are distinct, so the streams affect each other only through the quota. One dry run covers them all.
		dry := o.dryRun()
		for i, key := range o.keys {
			dry.reserve(v, key, after[i], ID{})
		}
		return
	}
	var last ID
	for n, i := range order {
		if n > 0 && !sameKey(i, order[n-1]) {
			last = ID{}
		}
		dry := o.dryRun()
		last = dry.reserve(v, o.keys[i], after[i], last)
	}
}

// dryRun returns a copy of o with its own quota, so that reserve can use up that quota without affecting the real read.
func (o *readOptions) dryRun() readOptions {
	dry := *o
	dry.quota = o.quota.clone()
	return dry
}

// reserve reserves the memory that read needs for one mention of a stream. last is the newest entry
// that earlier mentions deliver, or zero, and the result is the same for the next mention.
func (o *readOptions) reserve(v *keyspace.View, key []byte, after, last ID) ID {
	if o.quota.isClosed() {
		return last
	}
	s := command.PeekValue(v, key).(*Stream)
	g, _ := s.Group(o.group)
	if last.Less(g.Last()) {
		last = g.Last()
	}
	taken := 0
	take := func(e Entry, bytes int) bool {
		taken++
		return o.quota.take(e, false) && v.Memory.Reserve(bytes) && reserveEntry(v, e) && o.limit(1, taken) > 0 && !o.quota.isClosed()
	}
	if (after != MaxID || o.claims && o.minIdle <= 0) && !o.noAck && g.Last().Less(last) { // those entries will be pending
		from, _ := g.Last().Next()
		whole := o.quota.clone()
		s.Ascend(from, func(e Entry) bool { return !last.Less(e.ID) && take(e, 0) })
		taken, o.quota = 0, whole
	}
	if after != MaxID {
		if c, ok := g.Consumer(o.consumer); ok {
			from, _ := after.Next()
			g.AscendOf(c, from, func(p Pending) bool {
				e, _ := s.Get(p.ID)
				return take(e, 0)
			})
		}
		return last
	}
	if o.claims && v.Memory.Reserve(int(queueGrowth(g))) && o.minIdle <= v.Wall() {
		g.AscendClaimable(v.Now()-o.minIdle, func(p Pending) bool {
			e, ok := s.Get(p.ID)
			return !ok || take(e, 2*claimedBytes)
		})
	}
	if from, _ := last.Next(); last.Less(s.Top()) && o.limit(1, taken) > 0 && !o.quota.isClosed() {
		pending := command.BoolInt(!o.noAck) * (g.pendingSize() + command.BoolInt(o.claims || g.HasQueue())*QueuedSize)
		s.Ascend(from, func(e Entry) bool {
			last = e.ID
			return take(e, pending)
		})
	}
	return last
}

// reserveInScript reserves for a stream just before it is read, so that a script's steps also bound
// this pass. A refusal rolls the script back, together with the streams read so far.
func (o *readOptions) reserveInScript(t *keyspace.Txn, key []byte, after ID) bool {
	dry := o.dryRun()
	dry.reserve(&t.View, key, after, ID{})
	return !t.Memory.Exceeded()
}

// reserve reserves the memory for claiming an entry, and reports whether the reply would name it.
func (c *claimer) reserve(id ID) (named bool) {
	v := &c.t.View
	p, pending := c.g.Find(id)
	e, exists := c.s.Get(id)
	switch {
	case !exists:
		return pending && v.Memory.Reserve(ackBytes)
	case !pending && !c.force, pending && c.tooRecent(p):
		return false
	case c.justID:
		e = Entry{}
	}
	return v.Memory.Reserve(claimedBytes) && reserveEntry(v, e)
}

// reserveAuto reserves the memory for autoClaim.
func (c *claimer) reserveAuto(o autoClaimOptions) error {
	attempts, left := o.count*attemptsPerClaim, o.count
	c.g.Ascend(o.start, func(p Pending) bool {
		attempts--
		left -= int64(command.BoolInt(c.reserve(p.ID)))
		return attempts > 0 && left > 0 && !c.t.Memory.Exceeded()
	})
	return command.MemoryError(&c.t.View)
}
