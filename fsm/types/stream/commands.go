package stream

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func commands() []command.Command {
	first := []command.Command{
		// commands.go
		declXAdd, declXDel, declXLen, declXRange, declXRevRange, declXSetID, declXTrim,
		// commands_claim.go
		declXAck, declXAutoClaim, declXClaim, declXPending,
		// commands_group.go
		declXGroup,
		// commands_info.go
		declXInfo,
		// commands_read.go
		declXRead, declXReadGroup,
	}
	all := append(first, command.WithMinVersion(feature.StreamRefs, []command.Command{
		// commands_delete.go
		declXAckDel, declXDelEx,
		// commands_idempotent.go
		declXCfgSet, declXIdmpRecord,
		// commands_nack.go
		declXNack,
	})...)
	return command.WithEach(all, func(c *command.Command) { c.GrowsAgain = command.Always })
}

var declXAdd = command.Command{
	Command: spec.Command{
		Name: "XADD", Syntax: "key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO pid | IDMP pid iid] [<MAXLEN | MINID> [= | ~] threshold [LIMIT count]] <* | id> field value [field value ...]",
		BlockNames: [][2]string{{"maxlen_or_minid_equal_or_approximately_threshold", "trim"}},
		Group:      spec.Stream, Flags: spec.DenyOOM | spec.Fast,
		Keys:  []spec.KeySpec{{Flags: spec.RW | spec.Update, Index: 1, Step: 1, Notes: "UPDATE instead of INSERT because of the optional trimming feature"}},
		Tips:  []string{"nondeterministic_output"},
		Since: "5.0.0", Cost: "O(1), and O(log N) with N the number of entries, for trimming them",
		Summary: "Adds an entry to a stream, which is created if needed.",
	},
	Write:    cmdXAdd,
	Preloads: preloadsToTrim(true),
	Grows:    growsByStream,
	Effects:  command.ByHandler,
}

func cmdXAdd(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, n, err := parseAddOptions(&t.View, args[2:], true)
	if err != nil {
		return err
	}
	fields := args[min(len(args), 2+n+1):]
	if len(fields) < 2 || len(fields)%2 == 1 {
		return resp.WrongArity(string(args[0]))
	}
	if o.hasID && o.hasSeq && o.id == (ID{}) {
		return errStreamIDZero
	}
	s, ok, err := keyspace.Edit[*Stream](t, args[1])
	if err != nil {
		return err
	}
	if !ok && o.noCreate {
		w.Null()
		return nil
	}
	if err := o.once.checkLength(); err != nil {
		return err
	}
	if o.once.producer != nil && o.once.iid == nil {
		o.once.iid = contentIID(t, fields)
	}
	var last ID
	if ok {
		if id, duplicate := o.once.find(t, s); duplicate && !o.hasID {
			s.EditIdempotency().Duplicates++
			markMetaChanged(t, args[1], "")
			writeID(w, id)
			return nil
		}
		last = s.Last()
	}
	id, err := o.newID(&t.View, last)
	if err != nil {
		return err
	}
	if !ok {
		s = createStream(t, args[1])
	}
	s.Append(id, fields, configAt(&t.View).node)
	if t.ClusterVersion >= feature.ReloadableValues {
		s.DropSuperseded()
	}
	trimmed := o.finishAdd(t, args[1], s, fields) > 0
	command.MarkChanged(t, command.Event{Class: keyspace.Streams, Name: "xadd", Key: args[1]})
	if trimmed {
		t.Notify(keyspace.Streams, "xtrim", args[1])
	}
	t.Signal(args[1])
	writeID(w, id)
	return nil
}

// finishAdd records the IID of the entry just appended, trims the stream and emits the effects. It
// returns the number of entries trimmed.
func (o *addOptions) finishAdd(t *keyspace.Txn, key []byte, s *Stream, fields command.Args) (trimmed int) {
	sweepIIDs(t, s)
	e := t.Effect("XADD", key, TypeID)
	// XIDMPRECORD needs the entry to exist, and XADD cannot express DELREF or ACKED to every replica.
	trimsLater := o.trims && (o.once.producer != nil || o.refs.checksGroups())
	if o.trims && !trimsLater {
		trimmed = trim(t, s, o.trim)
		addExactLength(e, s)
	}
	addID(e, s.Last()).Arg(fields...)
	if s.Added() == 1 { // the stream may be new
		emitRetention(t, key, s)
	}
	if o.once.producer != nil {
		o.once.record(t, key, s, s.Last())
	}
	if trimsLater {
		trimmed = o.trimAndEmit(t, key, s)
	}
	return trimmed
}

// trimAndEmit trims s, emits the effects if it has changed, and returns the number of entries
// removed.
func (o *addOptions) trimAndEmit(t *keyspace.Txn, key []byte, s *Stream) (removed int) {
	if o.refs.checksGroups() {
		return (&deleter{t: t, s: s, key: key, mode: o.refs}).trim(o.trim)
	}
	nodes := s.Nodes()
	if removed = trim(t, s, o.trim); removed > 0 || s.Nodes() != nodes {
		emitTrim(t, key, s)
	}
	return removed
}

// trim trims s, charges for the work, and returns the number of entries removed.
func trim(t *keyspace.Txn, s *Stream, how Trim) int {
	nodes := s.Nodes()
	removed := s.Trim(how)
	t.Spend((nodes-s.Nodes())*command.LookupSteps + min(removed, 100))
	return removed
}

// entrySteps returns the cost of including e in the reply of a write.
func entrySteps(e Entry) int {
	return command.RankSteps + command.VisitSteps*e.Len() + command.CopySteps(e.Size())
}

// newID returns the ID of the entry to append after last. Source: redis/src/t_stream.c:xaddCommand,
// streamAppendItem (7.0).
func (o *addOptions) newID(v *keyspace.View, last ID) (id ID, err error) {
	now := uint64(v.Wall())
	next, ok := last.Next()
	switch {
	case !ok:
		return id, errStreamExhausted
	case !o.hasID && now > last.MS:
		return ID{MS: now}, nil
	case !o.hasID:
		return next, nil
	case !o.hasSeq && o.id.MS == last.MS:
		if next.MS == last.MS {
			return next, nil
		}
		if v.ClusterVersion < feature.StreamRefs {
			return id, errStreamTooLarge // the error that Redis 7.0 returns here
		}
		return id, errStreamIDSmall
	case !last.Less(o.id):
		return id, errStreamIDSmall
	}
	return o.id, nil
}

// growsByStream accounts for creating the stream and recording an IID.
func growsByStream(v *keyspace.View, args command.Args) (n int64) {
	if o, _, err := parseAddOptions(v, args[2:], true); err == nil && o.once.producer != nil {
		n = idempotencyGrowth(v, args[1], o.once)
	}
	if _, ok := v.Peek(args[1]); !ok {
		n += newStreamGrowth(v)
	}
	return n
}

func writeID(w *resp.Writer, id ID) {
	if w != nil {
		var text [41]byte
		w.Bulk(id.Append(text[:0]))
	}
}

func writeEntry(w *resp.Writer, e Entry) {
	if w != nil {
		w.Array(2)
		writeIDAndFields(w, e)
	}
}

func writeIDAndFields(w *resp.Writer, e Entry) {
	writeID(w, e.ID)
	w.Array(2 * e.Len())
	e.Each(func(field, value []byte) {
		w.Bulk(field)
		w.Bulk(value)
	})
}

var declXDel = command.Command{
	Command: spec.Command{
		Name: "XDEL", Syntax: "key id [id ...]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.Fast,
		Since: "5.0.0", Cost: "O(log N) for each ID with N the number of entries",
		Summary: "Deletes entries of a stream. The key remains even if the stream is empty.",
	},
	Write:    cmdXDel,
	Preloads: preloadsIDs,
	Effects:  command.AsVerbatim,
}

func cmdXDel(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	s, ok, err := keyspace.Edit[*Stream](t, args[1])
	if err != nil {
		return err
	}
	if !ok {
		w.Int(0)
		return nil
	}
	ids, err := parseStrictIDs(args[2:])
	if err != nil {
		return err
	}
	n := 0
	for _, id := range ids {
		if size := s.Size(); s.Delete(id) {
			t.Spend(3*command.ChangeSteps + command.CopySteps(size-s.Size()))
			n++
		}
	}
	command.ReplyChanges(t, command.Event{Class: keyspace.Streams, Name: "xdel", Key: args[1]}, n, w)
	return nil
}

var declXLen = command.Command{
	Command: spec.Command{
		Name: "XLEN", Syntax: "key",
		Group: spec.Stream, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "5.0.0", Cost: "O(1)",
		Summary: "Returns the number of entries of a stream.",
	},
	Read: command.Length[*Stream],
}

var declXRange = command.Command{
	Command: spec.Command{
		Name: "XRANGE", Syntax: "key start end [COUNT count]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "5.0.0", Cost: "O(log N + M) with N the number of entries and M of those returned",
		Summary: "Returns the entries of a stream from one ID to another.",
	},
	Read:    func(v *keyspace.View, args command.Args, w *resp.Writer) error { return xrange(v, args, w, false) },
	Selects: selectedEntries,
}

var declXRevRange = command.Command{
	Command: spec.Command{
		Name: "XREVRANGE", Syntax: "key end start [COUNT count]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RO | spec.Access),
		Since: "5.0.0", Cost: "O(log N + M) with N the number of entries and M of those returned",
		Summary: "Returns the entries of a stream from one ID to another, the newest first.",
	},
	Read:    func(v *keyspace.View, args command.Args, w *resp.Writer) error { return xrange(v, args, w, true) },
	Selects: selectedEntries,
}

// xrange implements XRANGE and XREVRANGE. Source: redis/src/t_stream.c:xrangeGenericCommand.
func xrange(v *keyspace.View, args command.Args, w *resp.Writer, reverse bool) error {
	from, to := args[2], args[3]
	if reverse {
		from, to = to, from
	}
	start, err := parseStartID(from)
	if err != nil {
		return err
	}
	end, err := parseEndID(to)
	if err != nil {
		return err
	}
	count := int64(-1)
	for more := args[4:]; len(more) > 0; more = more[2:] {
		if len(more) < 2 || !command.Is(more[0], "COUNT") {
			return resp.ErrSyntax
		}
		if count, err = command.ParseInt(more[1]); err != nil {
			return err
		}
		count = max(count, 0)
	}
	s, ok, err := keyspace.Find[*Stream](v, args[1])
	switch {
	case err != nil:
		return err
	case !ok:
		w.Array(0)
	case count == 0:
		w.NullArray()
	default:
		writeRange(w, s, idRange{start, end, reverse}, count)
	}
	return nil
}

// idRange is an inclusive range of entry IDs.
type idRange struct {
	start, end ID
	reverse    bool
}

// writeRange writes the entries in r, at most count of them if count is positive.
func writeRange(w *resp.Writer, s *Stream, r idRange, count int64) {
	if w == nil || w.Over() {
		return
	}
	n := s.Count(r.start, r.end)
	if count > 0 {
		n = int(min(int64(n), count))
	}
	w.Array(n)
	if n == 0 {
		return
	}
	each := func(e Entry) bool {
		writeEntry(w, e)
		n--
		return n > 0 && !w.Over()
	}
	if r.reverse {
		s.Descend(r.end, each)
	} else {
		s.Ascend(r.start, each)
	}
}

var declXSetID = command.Command{
	Command: spec.Command{
		Name: "XSETID", Syntax: "key last-id [ENTRIESADDED entries_added] [MAXDELETEDID max_deleted_entry_id]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "5.0.0", Cost: "O(1)",
		Summary: "Sets the last ID of a stream; new entries get higher IDs. Used to copy streams.",
	},
	Write:   cmdXSetID,
	Effects: command.AsVerbatim,
}

func cmdXSetID(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	last, err := parseStrictID(args[2], 0)
	if err != nil {
		return err
	}
	added, deleted := int64(-1), ID{}
	for more := args[3:]; len(more) > 0; more = more[2:] {
		switch {
		case len(more) > 1 && command.Is(more[0], "ENTRIESADDED"):
			if added, err = command.ParseInt(more[1]); err == nil && added < 0 {
				err = errXSetIDAdded
			}
		case len(more) > 1 && command.Is(more[0], "MAXDELETEDID"):
			if deleted, err = parseStrictID(more[1], 0); err == nil && last.Less(deleted) {
				err = errXSetIDDeleted
			}
		default:
			err = resp.ErrSyntax
		}
		if err != nil {
			return err
		}
	}
	s, ok, err := keyspace.Edit[*Stream](t, args[1])
	switch {
	case err != nil:
		return err
	case !ok:
		return resp.ErrNoSuchKey
	case last.Less(s.MaxDeleted()) && t.ClusterVersion >= feature.Redis72:
		return errXSetIDNow
	case s.Len() > 0 && last.Less(s.Top()):
		return errXSetIDTop
	case s.Len() > 0 && added >= 0 && int64(s.Len()) > added:
		return errXSetIDLength
	}
	s.SetLast(last)
	if added >= 0 {
		s.SetAdded(uint64(added))
	}
	if deleted != (ID{}) {
		s.SetMaxDeleted(deleted)
	}
	markMetaChanged(t, args[1], "xsetid")
	w.OK()
	return nil
}

// markMetaChanged records a change to a stream's groups or last ID, which Redis does not count as
// modifying the key. If event is not empty, it also publishes that keyspace notification.
func markMetaChanged(t *keyspace.Txn, key []byte, event string) {
	if t.ClusterVersion < feature.Blocking {
		t.Changed(key)
	} else {
		t.ChangedSilently(key)
	}
	if event != "" {
		t.Notify(keyspace.Streams, event, key)
	}
}

var declXTrim = command.Command{
	Command: spec.Command{
		Name: "XTRIM", Syntax: "key <<MAXLEN | MINID> [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]>",
		BlockNames: [][2]string{{"maxlen_or_minid_equal_or_approximately_threshold_keepref_or_delref_or_acked", "trim"}},
		Group:      spec.Stream, Keys: spec.OneKey(spec.RW | spec.Delete),
		Tips:  []string{"nondeterministic_output"},
		Since: "5.0.0", Cost: "O(log N) with N the number of entries",
		Summary: "Removes the oldest entries of a stream, down to a length or up to an ID.",
	},
	Write:    cmdXTrim,
	Preloads: preloadsToTrim(false),
	Effects:  command.ByHandler,
}

// cmdXTrim implements XTRIM. With "~" it removes only whole stream nodes, as Redis does. The node
// boundaries are the same on every replica (see DESIGN.md).
func cmdXTrim(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, _, err := parseAddOptions(&t.View, args[2:], false)
	if err != nil {
		return err
	}
	s, ok, err := keyspace.Edit[*Stream](t, args[1])
	if err != nil {
		return err
	}
	n := 0
	if ok {
		nodes := s.Nodes()
		n = o.trimAndEmit(t, args[1], s)
		switch {
		case n > 0:
			command.MarkChanged(t, command.Event{Class: keyspace.Streams, Name: "xtrim", Key: args[1]})
		case s.Nodes() != nodes:
			markMetaChanged(t, args[1], "")
		}
	}
	w.Int(int64(n))
	return nil
}
