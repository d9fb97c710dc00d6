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

var declXRead = command.Command{
	Command: spec.Command{
		Name: "XREAD", Syntax: "[COUNT count] [MAXCOUNT maxcount] [MAXSIZE maxsize] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
		BlockNames: [][2]string{{"key_id", "streams"}},
		Group:      spec.Stream, Flags: spec.Blocking,
		Keys:  []spec.KeySpec{{Flags: spec.RO | spec.Access, Keyword: "STREAMS", StartFrom: 1, Last: -1, Step: 1, Limit: 2}},
		Since: "5.0.0", Cost: "O(log N + M) for each stream with N the number of its entries and M of those returned",
		Summary: "Returns the entries of streams that come after the given IDs.",
	},
	Read:        cmdXRead,
	Waits:       waitsForEntries(false),
	CountVisits: xreadVisits,
}

// readOptions are the arguments of XREAD and XREADGROUP.
type readOptions struct {
	group, consumer []byte // XREADGROUP only
	noAck           bool
	claims          bool
	minIdle         int64  // CLAIM in milliseconds
	count           int64  // bounds the entries from each stream; 0 means no limit
	maxCount        int64  // bounds the entries of the whole reply; 0 means no limit
	maxSize         int64  // bounds the bytes of the whole reply; 0 means no limit
	quota           *quota // what is left of maxCount and maxSize; only the handlers set it
	block           bool
	timeout         int64 // BLOCK in milliseconds; 0 blocks forever
	keys, ids       command.Args
}

// parseReadOptions parses the arguments. maxTimeout bounds BLOCK. Source:
// redis/src/t_stream.c:xreadCommand.
func parseReadOptions(args command.Args, group bool, maxTimeout int64, version uint64) (o readOptions, err error) {
	for i := 1; i < len(args) && o.keys == nil; i++ {
		more := len(args) - i - 1
		switch word := args[i]; {
		case command.Is(word, "BLOCK") && more > 0:
			i++
			ms, ok := decimal.ParseInt(args[i])
			if !ok {
				return o, errTimeoutInt
			}
			switch {
			case ms < 0:
				return o, resp.ErrTimeoutBelow0
			case ms > maxTimeout:
				return o, resp.ErrTimeoutRange
			}
			o.block, o.timeout = true, ms
		case command.Is(word, "CLAIM") && more > 0 && version >= feature.StreamRefs:
			i++
			if o.minIdle, err = parseMinIdle(args[i], group); err != nil {
				return o, err
			}
			o.claims = true
		case command.Is(word, "COUNT") && more > 0:
			i++
			if o.count, err = command.ParseInt(args[i]); err != nil {
				return o, err
			}
			o.count = max(o.count, 0)
		case command.Is(word, "MAXCOUNT") && more > 0 && version >= feature.Redis810:
			i++
			if o.maxCount, err = parseCap(args[i], errMaxCount); err != nil {
				return o, err
			}
		case command.Is(word, "MAXSIZE") && more > 0 && version >= feature.Redis810:
			i++
			if o.maxSize, err = parseCap(args[i], errMaxSize); err != nil {
				return o, err
			}
		case command.Is(word, "STREAMS") && more > 0:
			switch {
			case more%2 != 0 && group:
				return o, errGroupUnbalanced
			case more%2 != 0 && version >= feature.StreamRefs:
				return o, errReadUnbalanced74
			case more%2 != 0:
				return o, errReadUnbalanced
			}
			o.keys, o.ids = args[i+1:i+1+more/2], args[i+1+more/2:]
		case command.Is(word, "GROUP") && more > 1:
			if !group {
				return o, errReadGroup
			}
			o.group, o.consumer = args[i+1], args[i+2]
			i += 2
		case command.Is(word, "NOACK"):
			if !group {
				return o, errReadNoAck
			}
			o.noAck = true
		default:
			return o, resp.ErrSyntax
		}
	}
	switch {
	case o.keys == nil:
		return o, resp.ErrSyntax
	case group && o.group == nil:
		return o, errReadNoGroup
	case o.maxCount > 0 && o.maxCount < o.count:
		return o, errMaxCountBelowCount
	}
	if o.count == 0 {
		o.count = o.maxCount
	}
	if most := o.maxSize/int64(minEntryBytes) + 1; o.maxSize > 0 && (o.count == 0 || most < o.count) {
		// No more entries can fit into MAXSIZE. With that bound as the count, estimates and preloads
		// can ignore MAXSIZE.
		o.count = most
	}
	return o, nil
}

// capped reports whether the call has MAXCOUNT or MAXSIZE.
func (o *readOptions) capped() bool { return o.maxCount > 0 || o.maxSize > 0 }

// minVersion returns the cluster version that the call's options need.
func (o *readOptions) minVersion() uint64 {
	switch {
	case o.capped():
		return feature.Redis810
	case o.claims:
		return feature.StreamRefs
	}
	return 0
}

// parseCap parses the argument of MAXCOUNT or MAXSIZE.
func parseCap(arg []byte, notPositive resp.Error) (int64, error) {
	n, err := command.ParseInt(arg)
	if err == nil && n <= 0 {
		return 0, notPositive
	}
	return n, err
}

// parseMinIdle parses the argument of CLAIM.
func parseMinIdle(arg []byte, group bool) (int64, error) {
	switch ms, ok := decimal.ParseInt(arg); {
	case !group:
		return 0, errReadClaim
	case !ok:
		return 0, errReadIdleInt
	case ms < 0:
		return 0, errReadIdleBelow0
	default:
		return ms, nil
	}
}

func cmdXRead(v *keyspace.View, args command.Args, w *resp.Writer) error {
	o, err := parseReadOptions(args, false, command.MaxTimeoutAt(v), v.ClusterVersion)
	if err != nil {
		return err
	}
	type source struct {
		key   []byte
		from  ID
		s     *Stream
		count int64
	}
	var sources []source
	o.quota = o.newQuota()
	for i, key := range o.keys {
		s, ok, err := keyspace.Find[*Stream](v, key)
		if err != nil {
			return err
		}
		after, err := readAfter(s, ok, o.ids[i])
		if err != nil {
			return err
		}
		if !ok || !after.Less(s.Top()) || o.quota.isClosed() {
			continue
		}
		from, _ := after.Next()
		s.readAhead(from)
		count := o.count
		if o.quota != nil {
			o.quota.beginStream(key)
			if count = int64(o.takeRange(v, s, from, o.limit(s.Count(from, MaxID), 0))); count == 0 {
				continue
			}
		}
		sources = append(sources, source{key, from, s, count})
	}
	if len(sources) == 0 {
		v.Empty = true
		w.NullArray()
		return nil
	}
	writeReadHead(w, len(sources))
	for _, src := range sources {
		writeReadKey(w, src.key)
		writeRange(w, src.s, idRange{start: src.from, end: MaxID}, src.count)
	}
	return nil
}

// writeReadHead writes the reply header for n streams: a map in RESP3, an array of pairs in RESP2.
func writeReadHead(w *resp.Writer, n int) {
	w.OnlyInProto(3).Map(n)
	w.OnlyInProto(2).Array(n)
}

// writeReadKey starts the reply element of one stream.
func writeReadKey(w *resp.Writer, key []byte) {
	w.OnlyInProto(2).Array(2)
	w.Bulk(key)
}

// readAfter returns the ID after which XREAD starts reading. "$" is the stream's last ID, and "+"
// (Redis 7.4) is the ID just before the last entry.
func readAfter(s *Stream, exists bool, arg []byte) (id ID, err error) {
	switch {
	case command.Is(arg, ">"):
		return id, errReadNew
	case !command.Is(arg, "$") && !command.Is(arg, "+"):
		return parseStrictID(arg, 0)
	case !exists:
		return id, nil
	case command.Is(arg, "$"):
		return s.Last(), nil
	}
	if id, exists = s.Top().Prev(); !exists {
		id = ID{}
	}
	return id, nil
}

var declXReadGroup = command.Command{
	Command: spec.Command{
		Name: "XREADGROUP", Syntax: "GROUP group consumer [COUNT count] [MAXCOUNT maxcount] [MAXSIZE maxsize] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] STREAMS key [key ...] id [id ...]",
		EndsOnDeletion: true,
		BlockNames:     [][2]string{{"key_id", "streams"}},
		Group:          spec.Stream, Flags: spec.Blocking,
		Keys:     []spec.KeySpec{{Flags: spec.RO | spec.Access, Keyword: "STREAMS", StartFrom: 4, Last: -1, Step: 1, Limit: 2}},
		CallKeys: readGroupKeys,
		Since:    "5.0.0", Cost: "O(log N + M log P) for each stream with N the number of its entries, M of those returned, P of the pending ones",
		Summary: "Returns new entries, or the consumer's pending entries, for a consumer group. CLAIM first takes over idle entries.",
	},
	Write:    cmdXReadGroup,
	Preloads: preloadsToReadGroup,
	Repeats:  &command.Repeats{Size: command.RepeatedKeys, Steps: repeatedReadSteps},
	Grows:    readGroupGrowth,
	Waits:    waitsForEntries(true),
	Effects:  command.ByHandler,
}

// readGroupKeys locates the keys of an XREADGROUP call the way the handler does. The key specs look
// for the first argument equal to STREAMS, which may be a group or consumer name, so relying on
// them would let a user bypass key ACLs.
func readGroupKeys(args [][]byte) (keys []spec.KeyPos) {
	o, err := parseReadOptions(args, true, math.MaxInt64, feature.Newest)
	if err != nil {
		return nil
	}
	for i := range o.keys {
		keys = append(keys, spec.KeyPos{Pos: len(args) - 2*len(o.keys) + i, Flags: spec.RO | spec.Access})
	}
	return keys
}

func cmdXReadGroup(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := parseReadOptions(args, true, command.MaxTimeoutAt(&t.View), t.ClusterVersion)
	if err != nil {
		return err
	}
	after, creates := make([]ID, len(o.keys)), false
	for i, key := range o.keys {
		s, ok, err := keyspace.Find[*Stream](&t.View, key)
		if err != nil {
			return err
		}
		var g *Group
		if ok {
			g, ok = s.Group(o.group)
		}
		if ok && !creates {
			_, known := g.Consumer(o.consumer)
			creates = !known
		}
		switch {
		case !ok:
			return errNoGroupToRead(key, o.group)
		case command.Is(o.ids[i], "$"):
			return errReadLast
		case command.Is(o.ids[i], "+") && t.ClusterVersion >= feature.StreamRefs:
			return errReadPlus
		case command.Is(o.ids[i], ">"):
			after[i] = MaxID // Redis also treats MaxID as ">"
		default:
			if after[i], err = parseStrictID(o.ids[i], 0); err != nil {
				return err
			}
		}
	}
	o.quota = o.newQuota()
	if !t.Scripted { // see reserveInScript
		o.reserveAll(&t.View, after)
	}
	if err := command.MemoryError(&t.View); err != nil {
		return err
	}
	served := 0
	body := w.Part() // buffered, because the stream count is not known yet
	for i, key := range o.keys {
		if body.Over() || t.Exhausted() {
			break // the script will be rolled back
		}
		if t.Scripted && !o.reserveInScript(t, key, after[i]) {
			break
		}
		if o.read(t, key, after[i], body) {
			served++
		}
		markMetaChanged(t, key, "") // the consumer's seen time always changes
	}
	if served == 0 {
		if !creates { // as in Redis, a new seen time alone is not worth a save
			t.IgnoreChanges()
		}
		t.Empty = true
		w.NullArray()
		return nil
	}
	writeReadHead(w, served)
	w.Join(body)
	return nil
}

// read reads one stream for XREADGROUP and reports whether the stream appears in the reply. With an
// explicit ID it appears unless the quota is used up; with ">" (MaxID) it appears only if it has entries to
// deliver. The consumer is created if necessary and marked as seen. It is marked as active only if entries
// become pending. Source: redis/src/t_stream.c:xreadCommand, streamReplyWithRange (7.2).
func (o *readOptions) read(t *keyspace.Txn, key []byte, after ID, w *resp.Writer) bool {
	s, g, _, _ := groupToEdit(t, key, o.group)
	op := consumerOp{t, key, o.group, o.consumer}
	c := op.touch(g)
	if o.quota.isClosed() {
		return false
	}
	o.quota.beginStream(key)
	if after != MaxID {
		return o.redeliver(op, s, historyRead{g, c, after}, w)
	}
	d := delivery{op, s, g, c}
	claimed := o.claim(d)
	n := 0
	if from, _ := g.Last().Next(); g.Last().Less(s.Top()) {
		n = o.takeRange(&t.View, s, from, o.limit(s.Count(from, MaxID), len(claimed)))
	}
	if len(claimed)+n == 0 {
		return false
	}
	writeReadKey(w, key)
	w.Array(len(claimed) + n)
	for _, p := range claimed {
		e, _ := s.Get(p.ID)
		t.Spend(command.RankSteps + entrySteps(e))
		writeClaimedEntry(w, e, max(0, t.Wall()-deliveryTime(&t.View, p)), p.Count)
	}
	if n > 0 {
		o.deliver(d, n, w)
	}
	return true
}

// limit caps n at what COUNT allows after the given number of entries.
func (o *readOptions) limit(n, taken int) int {
	if o.count > 0 {
		return int(min(int64(n), o.count-int64(taken)))
	}
	return n
}

// delivery is a consumer's request for entries that it does not own yet.
type delivery struct {
	consumerOp
	s  *Stream
	g  Editor
	to *Consumer
}

// assign makes an entry pending for the consumer.
func (d delivery) assign(id ID, count int64) {
	p := Pending{ID: id, Time: d.t.Now(), Count: count}
	d.t.Spend(d.deliverySteps(d.g))
	d.g.Assign(p, d.to)
	limitIndexed(d.t, d.g)
	d.emitClaim(p)
	d.to.Active = d.t.Now()
}

// claim implements CLAIM. It returns the entries that it took over, in their previous state.
func (o *readOptions) claim(d delivery) (claimed []Pending) {
	if !o.claims {
		return nil
	}
	createQueue(d.t, d.g)
	// Claimed entries move behind all claimable ones, so none is taken twice.
	for n := claimable(&d.t.View, d.g.Group, o.minIdle); n > 0 && o.limit(1, len(claimed)) > 0; n-- {
		p := d.g.NextClaimable()
		d.t.Spend(command.RankSteps + 2*command.LookupSteps)
		if !d.s.Has(p.ID) {
			d.t.Spend(3 * command.ChangeSteps)
			d.g.MarkDangling(p)
			continue
		}
		if o.quota != nil {
			e, _ := d.s.Get(p.ID)
			if d.t.Spend(command.RankSteps + entrySteps(e)); !o.quota.take(e, true) {
				break
			}
		}
		d.assign(p.ID, nextDelivery(&d.t.View, p.Count))
		claimed = append(claimed, p)
	}
	return claimed
}

// claimable returns the number of g's pending entries that have been idle for minIdle. As in Redis,
// a released entry has been idle since 1970. g must have a claim queue.
func claimable(v *keyspace.View, g *Group, minIdle int64) int {
	if minIdle > v.Wall() {
		return 0
	}
	return g.Claimable(v.Now() - minIdle)
}

// deliver delivers the next n entries that the group has not read.
func (o *readOptions) deliver(d delivery, n int, w *resp.Writer) {
	from, _ := d.g.Last().Next()
	how := counting(&d.t.View)
	d.s.Ascend(from, func(e Entry) bool {
		d.g.Deliver(e.ID, how)
		if !o.noAck {
			d.assign(e.ID, 1)
		}
		d.t.Spend(entrySteps(e))
		if o.claims {
			writeClaimedEntry(w, e, 0, 0)
		} else {
			writeEntry(w, e)
		}
		n--
		return n > 0
	})
	d.s.readAhead(d.g.Last())
	d.emitSetID(d.g.Group)
}

// writeClaimedEntry writes an entry with its idle time and its number of earlier deliveries.
func writeClaimedEntry(w *resp.Writer, e Entry, idle, deliveries int64) {
	if w != nil {
		w.Array(4)
		writeIDAndFields(w, e)
		w.Int(idle)
		w.Int(deliveries)
	}
}

// historyRead is a consumer's request to reread its pending entries with IDs greater than a given
// ID.
type historyRead struct {
	g     Editor
	c     *Consumer
	after ID
}

// redeliver redelivers a consumer's pending entries. Deleted entries are returned as null. If the quota allows none of
// them, redeliver omits the stream and returns false, because an empty list means that no entry is pending.
func (o *readOptions) redeliver(op consumerOp, s *Stream, a historyRead, w *resp.Writer) bool {
	from, _ := a.after.Next()
	pending := o.limit(a.c.PendingFrom(from), 0)
	n := o.takeHistory(&op.t.View, s, a, pending)
	if n == 0 && pending > 0 {
		return false
	}
	writeReadKey(w, op.key)
	w.Array(n)
	a.g.AscendOf(a.c, from, func(p Pending) bool {
		if n == 0 {
			return false
		}
		n--
		e, ok := s.Get(p.ID)
		op.t.Spend(op.deliverySteps(a.g) + entrySteps(e))
		if !ok {
			w.Array(2)
			writeID(w, p.ID)
			w.NullArray()
			return true
		}
		writeEntry(w, e)
		p.Time = op.t.Now()
		p.Count = nextDelivery(&op.t.View, p.Count)
		a.g.Update(p)
		op.emitClaim(p)
		return true
	})
	return true
}

// isNew reports whether an XREADGROUP ID asks for undelivered entries: ">" or, as in Redis, the
// maximum ID.
func isNew(arg []byte) bool {
	if command.Is(arg, ">") {
		return true
	}
	id, err := parseStrictID(arg, 0)
	return err == nil && id == MaxID
}

// readGroupGrowth accounts for the consumer and for the entries that become pending.
func readGroupGrowth(v *keyspace.View, args command.Args) int64 {
	o, err := parseReadOptions(args, true, math.MaxInt64, v.ClusterVersion)
	if err != nil {
		return 0
	}
	grows := int64(0)
	for i, key := range o.keys {
		e, ok := v.Peek(key)
		if !ok {
			continue
		}
		grows += consumerGrowth(o.consumer)
		s, ok := e.Value().(*Stream)
		if !ok || !isNew(o.ids[i]) {
			continue
		}
		g, ok := s.Group(o.group)
		if !ok {
			continue
		}
		each := int64(g.pendingSize())
		if o.claims || g.HasQueue() {
			grows, each = grows+queueGrowth(g), each+QueuedSize
		}
		if !o.noAck {
			grows += int64(o.limit(s.Count(g.Last(), MaxID), 0)) * each
		}
	}
	return grows
}
