package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Prefixes of the strings in a State result: "entry ID TOKEN" for each stream entry, "pending ID"
// for each delivered but unacknowledged entry, and "last ID" for the group's last delivered entry.
const (
	EntryText   = "entry"
	PendingText = "pending"
	LastText    = "last"
)

// entry is what happened to one entry of a stream.
type entry struct {
	id         entryID
	token      string
	add        *Op   // the XADD, if known
	first      *Op   // its first delivery
	deliveries []*Op // all deliveries, including the first
	acked      *Op   // the XACK that took effect
	maybeAcked *Op   // an XACK that may have taken effect
	held       bool  // it was in the stream at the end
	pending    bool  // at the end
}

// group is a stream with its group.
type group struct {
	*subhistory
	name       string
	entries    map[entryID]*entry
	adds       map[string]*Op     // by token
	ids        map[string]entryID // by token
	reads      []*Op              // of new entries, with a result
	emptyReads []*Op              // reads with an empty reply
	tails      []*Op              // reads without the group
	last       entryID            // last delivered ID in the final state
}

// checkGroups checks streams that each have one consumer group:
//
//   - Every entry with an acknowledged XADD is in the stream once, in real-time order.
//   - New entries are delivered in order, each to one consumer.
//   - In the end each entry is acknowledged once, pending, or undelivered. It is never delivered
//     after its acknowledgement.
//   - No entry is claimed before it has been idle for the requested time.
//   - XREAD returns all entries in order.
//   - No client gets an empty reply, or stays blocked, while an entry is available.
func checkGroups(s *subhistory) DeliveryReport {
	groups := map[string]*group{}
	of := func(name string) *group {
		if groups[name] == nil {
			groups[name] = &group{subhistory: s, name: name, entries: map[entryID]*entry{}, adds: map[string]*Op{}, ids: map[string]entryID{}}
		}
		return groups[name]
	}
	for i := range s.ops {
		if op := &s.ops[i]; op.Kind == Add {
			of(op.Key).added(op)
		}
	}
	for i := range s.ops {
		switch op := &s.ops[i]; op.Kind {
		case Deliver, Claim:
			for _, name := range op.Stored() {
				of(name).delivered(op)
			}
		case Ack:
			of(op.Key).acknowledged(op)
		case Tail:
			if op.Outcome == OK {
				of(op.Key).tails = append(of(op.Key).tails, op)
			}
		}
	}
	entries, pending, rest := 0, 0, 0
	for _, name := range sortedKeys(groups) {
		g := groups[name]
		g.end()
		g.order()
		for _, e := range g.sorted() {
			g.checkOwners(e)
			entries++
			pending += boolToInt(e.pending)
			rest += boolToInt(e.id.compare(g.last) > 0)
		}
		g.checkEmptyReplies()
		g.follow()
	}
	return s.report("%d entries, at the end %d of them pending and %d not delivered", entries, pending, rest)
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// entryID is a stream entry ID.
type entryID struct{ ms, seq uint64 }

func parseID(text string) (id entryID) {
	fmt.Sscanf(text, "%d-%d", &id.ms, &id.seq)
	return id
}

func (id entryID) String() string { return fmt.Sprintf("%d-%d", id.ms, id.seq) }

func (id entryID) compare(other entryID) int {
	return cmp.Or(cmp.Compare(id.ms, other.ms), cmp.Compare(id.seq, other.seq))
}

func (g *group) entry(id entryID) *entry {
	if g.entries[id] == nil {
		g.entries[id] = &entry{id: id}
	}
	return g.entries[id]
}

// sorted returns the entries in ID order.
func (g *group) sorted() []*entry {
	list := make([]*entry, 0, len(g.entries))
	for _, e := range g.entries {
		list = append(list, e)
	}
	slices.SortFunc(list, func(a, b *entry) int { return a.id.compare(b.id) })
	return list
}

func (g *group) added(op *Op) {
	g.adds[op.Arg] = op
	if op.Outcome != OK {
		return
	}
	e := g.entry(parseID(op.Result.Text))
	g.ids[op.Arg] = e.id
	if e.add != nil {
		g.addAnomaly("same ID", g.name, e.id.String(), e.add, op)
	}
	e.add, e.token = op, op.Arg
}

// see checks an entry that was read, and returns it.
func (g *group) see(id entryID, token string, op *Op) *entry {
	e, add := g.entry(id), g.adds[token]
	if _, known := g.ids[token]; !known {
		g.ids[token] = id
	}
	switch {
	case add == nil || add.Outcome == Failed:
		g.addAnomaly("phantom", g.name, fmt.Sprintf("nobody added %s with %q", id, token), add, op)
	case e.token != "" && e.token != token:
		g.addAnomaly("changed", g.name, fmt.Sprintf("%s is %q and %q", id, e.token, token), e.add, op)
	case g.ids[token] != id:
		g.addAnomaly("added twice", g.name, fmt.Sprintf("%q is %s and %s", token, g.ids[token], id), add, op)
	case e.add == nil:
		e.add, e.token = add, token
	}
	return e
}

func (g *group) delivered(op *Op) {
	if op.Outcome != OK {
		return
	}
	found := op.Result.List
	if op.Kind == Deliver {
		if len(found) == 0 {
			g.emptyReads = append(g.emptyReads, op)
			return
		}
		g.reads = append(g.reads, op)
	}
	var last entryID
	for ; len(found) > 0; found = found[3:] {
		if found[0] != g.name {
			continue
		}
		e := g.see(parseID(found[1]), found[2], op)
		if e.id.compare(last) <= 0 {
			g.addAnomaly("out of order", g.name, "within one reply", op)
		}
		last = e.id
		if op.Kind == Deliver {
			if e.first != nil {
				g.addAnomaly("delivered twice", g.name, "as a new entry: "+e.id.String(), e.first, op)
			}
			e.first = op
		}
		e.deliveries = append(e.deliveries, op)
	}
}

func (g *group) acknowledged(op *Op) {
	e := g.entry(parseID(op.Arg))
	switch {
	case op.Outcome == Unknown:
		e.maybeAcked = op
	case op.Outcome == OK && op.Result.Int == 1:
		if e.acked != nil {
			g.addAnomaly("acknowledged twice", g.name, e.id.String(), e.acked, op)
		}
		e.acked = op
	}
}

// checkOwners checks an entry's deliveries and final state.
func (g *group) checkOwners(e *entry) {
	for i, op := range e.deliveries {
		if e.acked != nil && e.acked.Return < op.Call {
			g.addAnomaly("delivered after its end", g.name, e.id.String()+" was acknowledged", e.acked, op)
		}
		for _, before := range e.deliveries[:i] {
			// The longest time that may have passed on the node's clock.
			passed := float64(op.Return-before.Call)*(1+DefaultTTLBounds.Slack) + float64(DefaultTTLBounds.Lead)
			if op.Kind == Claim && before.Return < op.Call && time.Duration(passed) < op.TTL {
				g.addAnomaly("claimed too early", g.name, fmt.Sprintf("%s was idle for at most %s", e.id, time.Duration(passed)), before, op)
			}
		}
	}
	if g.last == (entryID{}) {
		return // no final state was read
	}
	undelivered := e.id.compare(g.last) > 0
	switch {
	case !e.held:
		g.addAnomaly("lost", g.name, e.id.String()+" is not in the stream", e.add)
	case e.pending && e.acked != nil:
		g.addAnomaly("pending", g.name, e.id.String()+" was acknowledged", e.acked)
	case undelivered && len(e.deliveries) > 0:
		g.addAnomaly("forgotten", g.name, e.id.String()+" was delivered, but the group has no record of it", e.deliveries[0])
	case !undelivered && !e.pending && e.acked == nil && e.maybeAcked == nil:
		g.addAnomaly("dropped", g.name, e.id.String()+" is neither pending nor acknowledged", append([]*Op{e.add}, e.deliveries...)...)
	}
}

// order checks that IDs follow real-time order, for both additions and first deliveries.
func (g *group) order() {
	var adds []*Op
	for _, token := range sortedKeys(g.adds) {
		if g.adds[token].Outcome == OK {
			adds = append(adds, g.adds[token])
		}
	}
	g.ascend("added", adds, func(op *Op) (low, high entryID) {
		id := parseID(op.Result.Text)
		return id, id
	})
	g.ascend("delivered", g.reads, func(op *Op) (low, high entryID) {
		for found := op.Result.List; len(found) > 0; found = found[3:] {
			if id := parseID(found[1]); found[0] == g.name {
				if high = id; low == (entryID{}) {
					low = id
				}
			}
		}
		return low, high
	})
}

// ascend checks that later calls got higher IDs.
func (g *group) ascend(what string, ops []*Op, ids func(*Op) (low, high entryID)) {
	byReturn := slices.Clone(ops)
	slices.SortStableFunc(byReturn, func(a, b *Op) int { return cmp.Compare(a.Return, b.Return) })
	slices.SortStableFunc(ops, func(a, b *Op) int { return cmp.Compare(a.Call, b.Call) })
	var highest entryID
	var holder *Op
	for _, op := range ops {
		for ; byReturn[0].Return < op.Call; byReturn = byReturn[1:] {
			if _, high := ids(byReturn[0]); high.compare(highest) > 0 {
				highest, holder = high, byReturn[0]
			}
		}
		if low, _ := ids(op); low != (entryID{}) && low.compare(highest) < 0 {
			g.addAnomaly("out of order", g.name, fmt.Sprintf("%s was %s after %s", low, what, highest), holder, op)
		}
	}
}

// end records the final state.
func (g *group) end() {
	for _, text := range g.final[g.name].List {
		word, rest, _ := strings.Cut(text, " ")
		id, token, _ := strings.Cut(rest, " ")
		switch word {
		case EntryText:
			g.see(parseID(id), token, nil).held = true
		case PendingText:
			g.entry(parseID(id)).pending = true
		case LastText:
			g.last = parseID(id)
		}
	}
}

// checkEmptyReplies checks the reads that returned nothing.
func (g *group) checkEmptyReplies() {
	var spans []span
	for _, e := range g.sorted() {
		if e.add == nil || e.add.Outcome != OK {
			continue
		}
		// An entry delivered only to a call with an unknown outcome may have been consumed at any
		// time.
		available := span{e.add.Return, forever}
		if e.first != nil {
			available.to = e.first.Call
		} else if g.last == (entryID{}) || e.id.compare(g.last) <= 0 {
			continue
		}
		if available.from < available.to {
			spans = append(spans, available)
		}
	}
	for _, op := range g.emptyReads {
		g.checkEmptyReply(op, g.name, spans)
	}
}

// follow checks that each XREAD returned the entries directly after its start ID.
func (g *group) follow() {
	all := g.sorted()
	for _, op := range g.tails {
		after := parseID(op.Arg)
		next := slices.IndexFunc(all, func(e *entry) bool { return e.id.compare(after) > 0 })
		if next < 0 {
			next = len(all)
		}
		if len(op.Result.List) == 0 {
			var spans []span
			for _, e := range all[next:] {
				if e.add != nil && e.add.Outcome == OK {
					spans = append(spans, span{e.add.Return, forever})
				}
			}
			g.checkEmptyReply(op, g.name, spans)
			continue
		}
		for found := op.Result.List; len(found) > 0; found, next = found[3:], next+1 {
			if next == len(all) || all[next].id != parseID(found[1]) || all[next].token != found[2] {
				g.addAnomaly("gap", g.name, found[1]+" is not the next entry", op)
				break
			}
		}
	}
}
