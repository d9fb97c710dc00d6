package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The words with which the texts of a State begin: "entry ID TOKEN" for each entry of the
// stream, "pending ID" for each that was delivered and not acknowledged, and "last ID" for the
// last one that the group has delivered.
const (
	EntryText   = "entry"
	PendingText = "pending"
	LastText    = "last"
)

// entry is what happened to one entry of a stream.
type entry struct {
	id      entryID
	token   string
	add     *Op   // who added it, as far as known
	first   *Op   // who got it as a new one
	given   []*Op // everybody who got it, the first one included
	acked   *Op   // whose acknowledgement counted
	trial   *Op   // somebody whose acknowledgement may have counted
	held    bool  // it was in the stream at the end
	pending bool  // at the end
}

// group is a stream with its group.
type group struct {
	*scene
	name    string
	entries map[entryID]*entry
	adds    map[string]*Op     // by token
	ids     map[string]entryID // by token
	reads   []*Op              // of new entries, with a result
	vain    []*Op              // those that were told that there is nothing
	tails   []*Op              // reads without the group
	last    entryID            // delivered at the end
}

// checkGroups checks streams, each of which has one group of workers:
//
//   - Each entry whose XADD was acknowledged is in the stream, once, and in the order of time.
//   - New entries go to one worker each, in their order.
//   - In the end each has been acknowledged once, or is pending, or was never delivered. After its
//     acknowledgement nobody gets it.
//   - Nobody takes over an entry whose worker has had it for less than he asked for.
//   - Who reads the stream without the group gets all entries, and none out of turn.
//   - Nobody is told that there is nothing while something is there, and nobody goes on
//     waiting then.
func checkGroups(s *scene) DeliveryReport {
	groups := map[string]*group{}
	of := func(name string) *group {
		if groups[name] == nil {
			groups[name] = &group{scene: s, name: name, entries: map[entryID]*entry{}, adds: map[string]*Op{}, ids: map[string]entryID{}}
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
			g.hands(e)
			entries++
			pending += boolToInt(e.pending)
			rest += boolToInt(e.id.compare(g.last) > 0)
		}
		g.empty()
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

// entryID is an entry's ID.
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

// sorted are the entries in the order of their IDs.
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
		g.find("same ID", g.name, e.id.String(), e.add, op)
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
		g.find("phantom", g.name, fmt.Sprintf("nobody added %s with %q", id, token), add, op)
	case e.token != "" && e.token != token:
		g.find("changed", g.name, fmt.Sprintf("%s is %q and %q", id, e.token, token), e.add, op)
	case g.ids[token] != id:
		g.find("added twice", g.name, fmt.Sprintf("%q is %s and %s", token, g.ids[token], id), add, op)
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
			g.vain = append(g.vain, op)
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
			g.find("out of order", g.name, "within one reply", op)
		}
		last = e.id
		if op.Kind == Deliver {
			if e.first != nil {
				g.find("delivered twice", g.name, "as a new entry: "+e.id.String(), e.first, op)
			}
			e.first = op
		}
		e.given = append(e.given, op)
	}
}

func (g *group) acknowledged(op *Op) {
	e := g.entry(parseID(op.Arg))
	switch {
	case op.Outcome == Unknown:
		e.trial = op
	case op.Outcome == OK && op.Result.Int == 1:
		if e.acked != nil {
			g.find("acknowledged twice", g.name, e.id.String(), e.acked, op)
		}
		e.acked = op
	}
}

// hands checks who had an entry, and what became of it.
func (g *group) hands(e *entry) {
	for i, op := range e.given {
		if e.acked != nil && e.acked.Return < op.Call {
			g.find("delivered after its end", g.name, e.id.String()+" was acknowledged", e.acked, op)
		}
		for _, before := range e.given[:i] {
			// The longest time that may have passed on the node's clock.
			passed := float64(op.Return-before.Call)*(1+DefaultTTLBounds.Slack) + float64(DefaultTTLBounds.Lead)
			if op.Kind == Claim && before.Return < op.Call && time.Duration(passed) < op.TTL {
				g.find("claimed too early", g.name, fmt.Sprintf("%s was idle for at most %s", e.id, time.Duration(passed)), before, op)
			}
		}
	}
	if g.last == (entryID{}) {
		return // nobody looked at the end
	}
	undelivered := e.id.compare(g.last) > 0
	switch {
	case !e.held:
		g.find("lost", g.name, e.id.String()+" is not in the stream", e.add)
	case e.pending && e.acked != nil:
		g.find("pending", g.name, e.id.String()+" was acknowledged", e.acked)
	case undelivered && len(e.given) > 0:
		g.find("forgotten", g.name, e.id.String()+" was delivered, and the group does not know it", e.given[0])
	case !undelivered && !e.pending && e.acked == nil && e.trial == nil:
		g.find("dropped", g.name, e.id.String()+" is not pending, and nobody has acknowledged it", append([]*Op{e.add}, e.given...)...)
	}
}

// order compares the order of IDs with that of time: of entries that were added, and of new
// ones that were delivered.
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

// ascend checks that what was asked for later got higher IDs.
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
			g.find("out of order", g.name, fmt.Sprintf("%s was %s after %s", low, what, highest), holder, op)
		}
	}
}

// end notes what is there at the end.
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

// empty checks those who were told that there is nothing.
func (g *group) empty() {
	var spans []span
	for _, e := range g.sorted() {
		if e.add == nil || e.add.Outcome != OK {
			continue
		}
		// An entry that only a worker with an unknown outcome got may have gone at any time.
		there := span{e.add.Return, forever}
		if e.first != nil {
			there.to = e.first.Call
		} else if g.last == (entryID{}) || e.id.compare(g.last) <= 0 {
			continue
		}
		if there.from < there.to {
			spans = append(spans, there)
		}
	}
	for _, op := range g.vain {
		g.inVain(op, g.name, spans)
	}
}

// follow checks those who read the stream without the group: each got what comes next after the
// ID that he named.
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
			g.inVain(op, g.name, spans)
			continue
		}
		for found := op.Result.List; len(found) > 0; found, next = found[3:], next+1 {
			if next == len(all) || all[next].id != parseID(found[1]) || all[next].token != found[2] {
				g.find("gap", g.name, found[1]+" is not what comes next", op)
				break
			}
		}
	}
}
