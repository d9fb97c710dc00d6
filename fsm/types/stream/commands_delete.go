package stream

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// refMode selects what deleting or trimming does about the groups that refer to an entry.
type refMode uint8

const (
	noRefMode refMode = iota // same as keepRef
	keepRef                  // delete the entry and leave it pending
	delRef                   // delete the entry and remove it from all groups
	acked                    // delete the entry only if every group has read and acknowledged it
)

// parse sets m and reports whether word is a mode. As in Redis, a second mode is not recognized.
func (m *refMode) parse(word []byte) bool {
	switch {
	case *m != noRefMode:
		return false
	case command.Is(word, "KEEPREF"):
		*m = keepRef
	case command.Is(word, "DELREF"):
		*m = delRef
	case command.Is(word, "ACKED"):
		*m = acked
	}
	return *m != noRefMode
}

func (m refMode) checksGroups() bool { return m == delRef || m == acked }

// The replies of XDELEX and XACKDEL for each ID.
const (
	replyNoSuchID   = -1
	replyDeleted    = 1
	replyReferenced = 2
)

var declXAckDel = command.Command{
	Command: spec.Command{
		Name: "XACKDEL", Syntax: "key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Update | spec.Delete), Flags: spec.Fast,
		Since: "8.2.0", Cost: "O(log N) for each ID with N the number of entries; DELREF and ACKED also visit the groups in which it is pending",
		Summary: "Acknowledges entries for a consumer group and deletes them; with ACKED, only once all groups have acknowledged them.",
	},
	Write:    func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return deleteEntries(t, args, w, true) },
	Preloads: preloadsIDs,
	Effects:  command.ByHandler,
}

var declXDelEx = command.Command{
	Command: spec.Command{
		Name: "XDELEX", Syntax: "key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.Fast,
		Since: "8.2.0", Cost: "O(log N) for each ID with N the number of entries; DELREF and ACKED also visit the groups in which it is pending",
		Summary: "Deletes entries of a stream. DELREF also removes them from all groups; ACKED keeps those that a group still needs.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return deleteEntries(t, args, w, false)
	},
	Preloads: preloadsIDs,
	Effects:  command.ByHandler,
}

// parseDeleteOptions follows redis/src/t_stream.c:streamParseAckDelArgsOrReply (8.8).
func parseDeleteOptions(args command.Args) (mode refMode, ids command.Args, err error) {
	for len(args) > 0 {
		switch {
		case mode.parse(args[0]):
			args = args[1:]
		case command.Is(args[0], "IDS") && len(args) > 1:
			n, ok := decimal.ParseInt(args[1])
			if !ok || n < 1 {
				return mode, nil, errNumIDs
			}
			if n > int64(len(args)-2) {
				return mode, nil, errNumIDsMismatch
			}
			ids, args = args[2:2+n], args[2+n:]
		default:
			return mode, nil, resp.ErrSyntax
		}
	}
	if ids == nil {
		return mode, nil, errNoIDs
	}
	return mode, ids, nil
}

// deleteEntries implements XDELEX and, if acks is set, XACKDEL.
func deleteEntries(t *keyspace.Txn, args command.Args, w *resp.Writer, acks bool) error {
	s, ok, err := keyspace.Edit[*Stream](t, args[1])
	if err != nil {
		return err
	}
	d, options := deleter{t: t, s: s, key: args[1], acks: acks}, args[2:]
	if acks {
		d.group, options = args[2], args[3:]
		if ok {
			_, ok = s.Group(d.group)
		}
	}
	mode, texts, err := parseDeleteOptions(options)
	if err != nil {
		return err
	}
	w.Array(len(texts))
	if !ok {
		for range texts {
			w.Int(replyNoSuchID)
		}
		return nil
	}
	ids, err := parseStrictIDs(texts)
	if err != nil {
		return err
	}
	if d.mode = mode; mode.checksGroups() {
		d.ids = slices.Compact(slices.SortedFunc(slices.Values(ids), ID.Compare))
		t.Spend(command.SortSteps(len(ids)))
		if d.findGroups(); !d.searchesGroups() || !d.findNeeded() {
			d.findHolders()
		}
		t.Spend(d.refs.Seeks * command.RankSteps)
	}
	var g Editor
	if acks {
		g, _ = s.Edit(d.group)
	}
	for _, id := range ids {
		if acks {
			w.Int(d.ackAndDelete(g, id))
		} else {
			w.Int(d.delete(id))
		}
	}
	d.indexMissed()
	switch {
	case d.deleted:
		command.MarkChanged(t, command.Event{Class: keyspace.Streams, Name: "xdel", Key: d.key})
	case d.acked:
		markMetaChanged(t, d.key, "")
	}
	return nil
}

// deleter deletes entries according to a refMode. Its effects are XACK and XDEL, which every Redis
// version understands.
type deleter struct {
	t          *keyspace.Txn
	s          *Stream
	key, group []byte // group is set for XACKDEL
	acks       bool   // the command is XACKDEL
	mode       refMode

	// If the mode checks groups, ids is sorted. holders[i] lists the groups in which ids[i] was pending
	// before the command, and needed[i] is set if ACKED must keep the entry.
	refs    *References
	ids     []ID
	holders [][]GroupIndex
	needed  []bool

	acked, deleted bool // what has changed
}

// findHolders sets holders and needed, in one pass over the groups.
func (d *deleter) findHolders() {
	d.holders, d.needed = make([][]GroupIndex, len(d.ids)), make([]bool, len(d.ids))
	for i, id := range d.ids {
		d.holders[i] = d.refs.AppendHolders(nil, id)
		d.needed[i] = d.refs.Unread(id) || len(d.holders[i]) > int(command.BoolInt(d.acks)) // XACKDEL's own group is a holder
	}
}

// fewGroups is the number of groups up to which a pass over all of them is as cheap as an index.
const fewGroups = 8

// findGroups sets refs.
func (d *deleter) findGroups() {
	if d.s.Groups() > fewGroups && d.t.ClusterVersion >= feature.GroupSearch {
		d.refs = d.s.IndexedReferences()
	} else {
		d.refs = d.s.References()
	}
}

// Changing these limits requires a new cluster version.
const (
	// fewMisses is the number of groups that a command may search in vain without indexing them.
	fewMisses = 16
	// maxIndexed caps the pending entries that one command adds to the holder index, and so the time and memory that it needs.
	maxIndexed = 1 << 14
	// maxIndexedGroup caps the pending entries of a group in the holder index, and so the time to remove the group or one
	// of its consumers. It exceeds maxIndexed, so that a group of a steady size does not keep entering and leaving.
	maxIndexedGroup = 2 * maxIndexed
)

// limitIndexed takes g out of the holder index if it has grown too large. It must follow each new pending entry.
func limitIndexed(t *keyspace.Txn, g Editor) {
	if g.Indexed() && g.Pending() > maxIndexedGroup {
		t.Spend(g.Pending() * command.ChangeSteps)
		g.UnindexPending()
	}
}

// indexMissed adds the groups that the command has searched in vain to the holder index, so that later commands skip them.
// It does nothing while memory is short, because clients then delete in order to free memory.
func (d *deleter) indexMissed() {
	if d.refs == nil || d.t.ClusterVersion < feature.HolderIndex {
		return
	}
	slices.Sort(d.refs.Missed)
	missed, left := slices.Compact(d.refs.Missed), maxIndexed
	if len(missed) <= fewMisses || d.t.ShortOfMemory() {
		return
	}
	for _, i := range missed {
		name := d.s.GroupName(i)
		g, _ := d.s.Group(name)
		if n := g.Pending() + 1 + len(name)/HolderSize; n <= left {
			left -= n
			d.s.IndexPending(name)
		}
	}
	d.t.Spend(len(missed)*command.RankSteps + (maxIndexed-left)*command.ChangeSteps)
	if left < maxIndexed {
		markMetaChanged(d.t, d.key, "")
	}
}

// searchesGroups reports whether the command may stop at the first group that needs an entry.
func (d *deleter) searchesGroups() bool { return d.mode == acked && d.refs.index != nil }

// findNeeded sets needed by searching for a group for each ID. It gives up and returns false once findHolders
// would have been cheaper.
func (d *deleter) findNeeded() bool {
	var own *Group
	if d.acks {
		own, _ = d.s.Group(d.group)
	}
	d.needed = make([]bool, len(d.ids))
	for i, id := range d.ids {
		if d.refs.Seeks >= d.s.Groups()+i {
			return false
		}
		if own == nil || own.holds(id) {
			d.needed[i] = d.refs.Unread(id) || d.refs.IsHeld(id, own)
		}
	}
	return true
}

func (d *deleter) indexOf(id ID) int {
	i, _ := slices.BinarySearchFunc(d.ids, id, ID.Compare)
	return i
}

// delete handles one ID of XDELEX.
func (d *deleter) delete(id ID) (reply int64) {
	if d.mode == acked && d.needed[d.indexOf(id)] {
		return replyReferenced
	}
	if !d.remove(id) {
		return replyNoSuchID
	}
	return replyDeleted
}

// ackAndDelete handles one ID of XACKDEL.
func (d *deleter) ackAndDelete(g Editor, id ID) (reply int64) {
	if !d.ack(g, d.group, id) {
		return replyNoSuchID
	}
	if d.mode == acked && d.needed[d.indexOf(id)] {
		return replyReferenced
	}
	d.remove(id)
	return replyDeleted
}

// remove deletes an entry and reports whether it existed.
func (d *deleter) remove(id ID) bool {
	if d.mode == delRef {
		holders := &d.holders[d.indexOf(id)]
		d.ackIn(*holders, id)
		*holders = nil
	}
	size := d.s.Size()
	if d.t.Spend(command.LookupSteps); !d.s.Delete(id) {
		return false
	}
	d.t.Spend(3*command.ChangeSteps + command.CopySteps(size-d.s.Size()))
	d.emitDelete(id)
	d.deleted = true
	return true
}

func (d *deleter) emitDelete(id ID) {
	d.t.Spend(command.CopySteps(len(d.key)))
	addID(d.t.Effect("XDEL", d.key, TypeID), id).Flush()
}

func (d *deleter) ackIn(groups []GroupIndex, id ID) {
	for _, i := range groups {
		name := d.s.GroupName(i)
		g, _ := d.s.Edit(name)
		d.t.Spend(command.RankSteps)
		d.ack(g, name, id)
	}
}

// ack removes id from a group and reports whether it was pending.
func (d *deleter) ack(g Editor, name []byte, id ID) bool {
	if d.t.Spend(command.LookupSteps); !g.Ack(id) {
		return false
	}
	d.t.Spend(2*command.ChangeSteps + indexSteps(g.Group) + command.CopySteps(len(d.key)+len(name)))
	consumerOp{t: d.t, key: d.key, group: name}.emitAck(id)
	d.t.Effects().Flush()
	d.acked = true
	return true
}

// trim trims with DELREF or ACKED, emits the effects and returns the number of entries removed.
func (d *deleter) trim(how Trim) int {
	var holders []GroupIndex
	kept, gaps, size := false, false, d.s.Size()
	visited := 0
	judge := Judge{Entry: func(id ID) Verdict {
		d.t.Spend(command.VisitSteps)
		if d.refs == nil { // most calls of XADD have nothing to trim
			d.findGroups()
		}
		if d.mode == acked && d.refs.Unread(id) {
			return KeepRest
		}
		if visited++; d.searchesGroups() && d.refs.Seeks < d.s.Groups()+visited && d.refs.IsHeld(id, nil) {
			kept = true
			return Keep
		}
		holders = d.refs.AppendHolders(holders[:0], id)
		if d.mode == acked && len(holders) > 0 {
			kept = true
			return Keep
		}
		if d.ackIn(holders, id); kept { // XTRIM cannot express this removal
			d.emitDelete(id)
			gaps = true
		}
		return Remove
	}}
	var groups *groupBounds
	// No group refers to an entry before the first pending one, so such entries are removed without
	// searching the groups.
	judge.RemovesAll = func(last ID, entries int) bool {
		if d.refs == nil {
			d.findGroups()
		}
		if kept || d.mode == acked && d.refs.Unread(last) {
			return false
		}
		if groups == nil {
			groups = new(d.s.groupBounds())
		}
		if !last.Less(groups.firstPending) {
			return false
		}
		d.t.Spend(entries * command.VisitSteps)
		visited += entries
		return true
	}
	removed, nodes := d.s.TrimEach(how, judge)
	d.t.Spend(nodes*3*command.RankSteps + removed*command.ChangeSteps + command.CopySteps(size-d.s.Size()))
	if d.refs != nil {
		d.t.Spend(d.refs.Seeks * command.RankSteps)
	}
	d.indexMissed()
	if removed > 0 {
		emitTrim(d.t, d.key, d.s)
	}
	if top := d.s.MaxDeleted(); gaps && top != (ID{}) && !d.s.Last().Less(top) { // XDEL may have raised it
		addID(addID(d.t.Effect("XSETID", d.key, TypeID), d.s.Last()).Word("MAXDELETEDID"), top)
	}
	return removed
}
