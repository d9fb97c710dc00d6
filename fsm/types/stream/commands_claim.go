package stream

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

var declXAck = command.Command{
	Command: spec.Command{
		Name: "XACK", Syntax: "key group id [id ...]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "5.0.0", Cost: "O(log N) for each ID with N the number of pending entries",
		Summary: "Acknowledges entries that a consumer group has received.",
	},
	Write:   cmdXAck,
	Effects: command.AsVerbatim,
}

func cmdXAck(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	_, g, ok, err := groupToEdit(t, args[1], args[2])
	if err != nil {
		return err
	}
	if !ok {
		w.Int(0)
		return nil
	}
	ids, err := parseStrictIDs(args[3:])
	if err != nil {
		return err
	}
	n := 0
	for _, id := range ids {
		if g.Ack(id) {
			t.Spend(2*command.ChangeSteps + indexSteps(g.Group))
			n++
		}
	}
	if n > 0 {
		markMetaChanged(t, args[1], "")
	}
	w.Int(int64(n))
	return nil
}

// groupToEdit returns a stream and one of its groups for writing. ok is false if either is missing.
func groupToEdit(t *keyspace.Txn, key, name []byte) (s *Stream, g Editor, ok bool, err error) {
	s, ok, err = keyspace.Edit[*Stream](t, key)
	if ok && err == nil {
		g, ok = s.Edit(name)
	}
	return s, g, ok, err
}

var declXAutoClaim = command.Command{
	Command: spec.Command{
		Name: "XAUTOCLAIM", Syntax: "key group consumer min-idle-time start [COUNT count] [JUSTID]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.Fast,
		Tips:  []string{"nondeterministic_output"},
		Since: "6.2.0", Cost: "O(log N) for each entry that is looked at, ten times COUNT at the most, with N the number of pending entries",
		Summary: "Transfers pending entries that have been idle long enough to a consumer.",
	},
	Write:    cmdXAutoClaim,
	Preloads: preloadsToAutoClaim,
	Grows:    func(_ *keyspace.View, args command.Args) int64 { return consumerGrowth(args[3]) },
	Effects:  command.ByHandler,
}

type autoClaimOptions struct {
	idle   int64
	start  ID
	count  int64
	justID bool
}

func parseAutoClaim(args command.Args) (o autoClaimOptions, err error) {
	var ok bool
	if o.idle, ok = decimal.ParseInt(args[0]); !ok {
		return o, errAutoClaimIdle
	}
	if o.start, err = parseStartID(args[1]); err != nil {
		return o, err
	}
	o.count = 100
	for args = args[2:]; len(args) > 0; args = args[1:] {
		switch {
		case command.Is(args[0], "COUNT") && len(args) > 1:
			const maxCount = 1<<63/16 - 1 // Redis's limit, which avoids overflow
			if o.count, ok = decimal.ParseInt(args[1]); !ok || o.count < 1 || o.count > maxCount {
				return o, errAutoClaimCount
			}
			args = args[1:]
		case command.Is(args[0], "JUSTID"):
			o.justID = true
		default:
			return o, resp.ErrSyntax
		}
	}
	return o, nil
}

func cmdXAutoClaim(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := parseAutoClaim(args[4:])
	if err != nil {
		return err
	}
	s, g, ok, err := groupToEdit(t, args[1], args[2])
	switch {
	case err != nil:
		return err
	case !ok:
		return errNoGroup(args[1], args[2])
	case o.count >= 1<<43: // Redis would fail to allocate this many IDs
		return errAutoClaimTooLarge
	}
	op := consumerOp{t, args[1], args[2], args[3]}
	c := claimer{consumerOp: op, s: s, g: g, idle: o.idle, at: t.Now(), justID: o.justID, retries: -1}
	if err := c.reserveAuto(o); err != nil {
		return err
	}
	c.to = op.touch(g)
	next := c.autoClaim(o)
	markMetaChanged(t, args[1], "")
	w.Array(3)
	writeID(w, next)
	c.write(w)
	w.Array(len(c.deleted))
	for _, id := range c.deleted {
		writeID(w, id)
	}
	return nil
}

// claimer assigns pending entries to a consumer.
type claimer struct {
	consumerOp
	s       *Stream
	g       Editor
	to      *Consumer // marked as seen even if it claims nothing, as in Redis 7.2
	idle    int64     // minimum idle time
	at      int64     // new delivery time
	retries int64     // new delivery count; -1 increments it
	justID  bool
	force   bool // also claim entries that are not pending

	claimed, deleted []ID
}

// attemptsPerClaim times COUNT is the number of pending entries that XAUTOCLAIM examines.
const attemptsPerClaim = 10

// autoClaim claims entries starting at o.start and returns the cursor for the next call, or the
// zero ID when done. Source: redis/src/t_stream.c:xautoclaimCommand (7.0).
func (c *claimer) autoClaim(o autoClaimOptions) (next ID) {
	const chunk = 64 // IDs collected before modifying the table
	attempts, next := o.count*attemptsPerClaim, o.start
	for {
		var found []ID
		c.g.Ascend(next, func(p Pending) bool {
			found = append(found, p.ID)
			return len(found) < chunk
		})
		c.t.Steps += command.MemberSteps * len(found)
		for _, id := range found {
			if attempts == 0 || int64(len(c.claimed)+len(c.deleted)) == o.count {
				return id
			}
			attempts--
			c.claim(id)
		}
		if len(found) < chunk {
			return ID{}
		}
		next, _ = found[len(found)-1].Next()
	}
}

// claim assigns one entry to the consumer if it is eligible. Source:
// redis/src/t_stream.c:xclaimCommand (7.0).
func (c *claimer) claim(id ID) {
	c.t.Spend(2 * command.LookupSteps)
	p, exists := c.g.Find(id)
	if !c.s.Has(id) {
		if exists {
			c.t.Spend(2*command.ChangeSteps + indexSteps(c.g.Group))
			c.g.Ack(id)
			c.emitAck(id)
			c.deleted = append(c.deleted, id)
		}
		return
	}
	switch {
	case !exists && !c.force:
		return
	case !exists:
		p = Pending{ID: id, Count: 1}
	case c.tooRecent(p):
		return
	}
	p.Time = c.at
	if c.retries >= 0 {
		p.Count = c.retries
	} else if !c.justID {
		p.Count = nextDelivery(&c.t.View, p.Count)
	}
	c.t.Spend(c.deliverySteps(c.g))
	c.g.Assign(p, c.to)
	limitIndexed(c.t, c.g)
	c.emitClaim(p)
	c.to.Active = c.t.Now()
	c.claimed = append(c.claimed, id)
}

// tooRecent reports whether p has not been idle for long enough.
func (c *claimer) tooRecent(p Pending) bool {
	return c.idle > 0 && !p.Released() && c.t.Now()-p.Time < c.idle
}

// nextDelivery increments a delivery count. The maximum, which XNACK FATAL sets, is permanent.
func nextDelivery(v *keyspace.View, count int64) int64 {
	if count == math.MaxInt64 && v.ClusterVersion >= feature.StreamRefs {
		return count
	}
	return count + 1
}

// write writes the claimed entries.
func (c *claimer) write(w *resp.Writer) {
	w.Array(len(c.claimed))
	for _, id := range c.claimed {
		if c.justID {
			writeID(w, id)
		} else if e, ok := c.s.Get(id); ok {
			c.t.Spend(command.RankSteps + entrySteps(e))
			writeEntry(w, e)
		}
	}
}

// deliverySteps returns the cost of making an entry pending. It includes copying the key, group and
// consumer names into the replication effect.
func (c consumerOp) deliverySteps(g Editor) int {
	return 3*command.ChangeSteps + indexSteps(g.Group) + command.CopySteps(len(c.key)+len(c.group)+len(c.consumer))
}

// touch returns the consumer for writing, creating it if necessary, and updates its last-seen time.
func (c consumerOp) touch(g Editor) *Consumer {
	consumer, ok := g.Consumer(c.consumer)
	if !ok {
		c.t.Notify(keyspace.Streams, "xgroup-createconsumer", c.key)
		c.emitCreate()
		return g.Create(c.consumer, c.t.Now())
	}
	consumer = g.Own(consumer)
	consumer.Seen = c.t.Now()
	return consumer
}

// consumerGrowth returns the memory used by a new consumer.
func consumerGrowth(name []byte) int64 { return int64(ConsumerSize + 2*len(name)) }

var declXClaim = command.Command{
	Command: spec.Command{
		Name: "XCLAIM", Syntax: "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Tips:  []string{"nondeterministic_output"},
		Since: "5.0.0", Cost: "O(log N) for each ID with N the number of pending entries",
		Summary: "Transfers pending entries to a consumer.",
	},
	Write:    cmdXClaim,
	Preloads: preloadsIDs,
	Grows:    func(_ *keyspace.View, args command.Args) int64 { return consumerGrowth(args[3]) },
	Effects:  command.ByHandler,
}

func cmdXClaim(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	s, g, ok, err := groupToEdit(t, args[1], args[2])
	switch {
	case err != nil:
		return err
	case !ok:
		return errNoGroup(args[1], args[2])
	}
	c := claimer{consumerOp: consumerOp{t, args[1], args[2], args[3]}, s: s, g: g, at: t.Now(), retries: -1}
	if c.idle, ok = decimal.ParseInt(args[4]); !ok {
		return errClaimIdle
	}
	rest := args[5:]
	ids := make([]ID, 0, len(rest))
	for ; len(rest) > 0; rest = rest[1:] {
		id, err := parseStrictID(rest[0], 0)
		if err != nil {
			break // start of the options
		}
		ids = append(ids, id)
	}
	last, err := c.parseOptions(rest)
	if err != nil {
		return err
	}
	for _, id := range ids {
		c.reserve(id)
	}
	if err := command.MemoryError(&t.View); err != nil {
		return err
	}
	if g.Raise(last) {
		c.emitSetID(g.Group)
	}
	c.to = c.touch(g)
	for _, id := range ids {
		c.claim(id)
	}
	markMetaChanged(t, args[1], "")
	c.write(w)
	return nil
}

// parseOptions parses XCLAIM's options and returns the value of LASTID.
func (c *claimer) parseOptions(args command.Args) (last ID, err error) {
	for ; len(args) > 0; args = args[1:] {
		switch {
		case command.Is(args[0], "FORCE"):
			c.force = true
			continue
		case command.Is(args[0], "JUSTID"):
			c.justID = true
			continue
		case len(args) < 2:
			return last, errUnknownClaimOption(args[0])
		}
		n, ok := decimal.ParseInt(args[1])
		switch {
		case command.Is(args[0], "IDLE"):
			if c.at = c.t.Now() - n; !ok {
				return last, errClaimIdleOption
			}
		case command.Is(args[0], "TIME"):
			if c.at = fromWall(&c.t.View, n); !ok {
				return last, errClaimTimeOption
			}
		case command.Is(args[0], "RETRYCOUNT"):
			if c.retries = n; !ok {
				return last, errClaimRetryOption
			}
		case command.Is(args[0], "LASTID"):
			if last, err = parseStrictID(args[1], 0); err != nil {
				return last, err
			}
		default:
			return last, errUnknownClaimOption(args[0])
		}
		args = args[1:]
	}
	if c.at < 0 || c.at > c.t.Now() { // an out-of-range time becomes now
		c.at = c.t.Now()
	}
	return last, nil
}

var declXPending = command.Command{
	Command: spec.Command{
		Name: "XPENDING", Syntax: "key group [[IDLE min-idle-time] start end count [consumer]]",
		BlockNames: [][2]string{{"min-idle-time_start_end_count_consumer", "filters"}},
		Group:      spec.Stream, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "5.0.0", Cost: "O(N) with N the number of pending entries that are looked at, or of consumers",
		Summary: "Returns the entries that a consumer group has received and not acknowledged.",
	},
	Read:    cmdXPending,
	Selects: selectedEntries,
}

// pendingRange holds the arguments of XPENDING's extended form.
type pendingRange struct {
	idle, count int64
	start, end  ID
	consumer    []byte // nil for all consumers
}

// parsePendingRange follows redis/src/t_stream.c:xpendingCommand.
func parsePendingRange(args command.Args) (r pendingRange, err error) {
	if len(args) < 3 || len(args) > 6 {
		return r, resp.ErrSyntax
	}
	if command.Is(args[0], "IDLE") {
		if r.idle, err = command.ParseInt(args[1]); err != nil {
			return r, err
		}
		if len(args) < 5 {
			return r, resp.ErrSyntax
		}
		args = args[2:]
	}
	if r.count, err = command.ParseInt(args[2]); err != nil {
		return r, err
	}
	if r.start, err = parseStartID(args[0]); err != nil {
		return r, err
	}
	if r.end, err = parseEndID(args[1]); err != nil {
		return r, err
	}
	if len(args) > 3 {
		r.consumer = args[3]
	}
	return r, nil
}

func cmdXPending(v *keyspace.View, args command.Args, w *resp.Writer) error {
	var r pendingRange
	if len(args) > 3 {
		var err error
		if r, err = parsePendingRange(args[3:]); err != nil {
			return err
		}
	}
	s, ok, err := keyspace.Find[*Stream](v, args[1])
	if err != nil {
		return err
	}
	var g *Group
	if ok {
		g, ok = s.Group(args[2])
	}
	switch {
	case !ok:
		return errNoGroup(args[1], args[2])
	case len(args) == 3:
		v.Steps += command.MemberSteps * g.Consumers()
		writePendingSummary(w, g)
	default:
		writePendingRange(v, w, g, r)
	}
	return nil
}

func writePendingSummary(w *resp.Writer, g *Group) {
	w.Array(4)
	w.Int(int64(g.Pending()))
	if g.Pending() == 0 {
		w.Null()
		w.Null()
		w.NullArray()
		return
	}
	writeID(w, g.Edge(false))
	writeID(w, g.Edge(true))
	n := 0
	g.EachConsumer(func(c *Consumer) bool {
		if c.Pending() > 0 {
			n++
		}
		return true
	})
	w.Array(n)
	g.EachConsumer(func(c *Consumer) bool {
		if c.Pending() > 0 {
			w.Array(2)
			w.Bulk(c.Name())
			w.BulkInt(int64(c.Pending()))
		}
		return true
	})
}

func writePendingRange(v *keyspace.View, w *resp.Writer, g *Group, r pendingRange) {
	now := v.Now()
	var found []Pending
	add := func(p Pending) bool {
		if int64(len(found)) >= r.count || r.end.Less(p.ID) {
			return false
		}
		v.Steps += command.MemberSteps
		if r.idle == 0 || p.Released() || now-p.Time >= r.idle {
			found = command.AppendReserved(v, found, p, claimedBytes)
		}
		return true
	}
	if r.consumer == nil {
		g.Ascend(r.start, add)
	} else if c, ok := g.Consumer(r.consumer); ok {
		g.AscendOf(c, r.start, add)
	}
	w.Array(len(found))
	for _, p := range found {
		w.Array(4)
		writeID(w, p.ID)
		w.Bulk(g.Owner(p))
		if p.Released() {
			w.Int(-1)
		} else {
			w.Int(max(0, now-p.Time))
		}
		w.Int(p.Count)
	}
}
