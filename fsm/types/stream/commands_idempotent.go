package stream

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/bigcopy"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	// maxIdempotentName limits the length of a producer ID and of an idempotent ID (IID).
	maxIdempotentName = 64 << 10
	// maxSwept is how many expired IIDs and producers one write removes. It exceeds the one of each
	// that a write can add.
	maxSwept = 8
)

// idempotentAdd is the IDMP or IDMPAUTO option of XADD.
type idempotentAdd struct {
	producer []byte // nil without the option
	iid      []byte // nil for IDMPAUTO until it is computed
}

// parse parses the option's arguments: the producer and, for IDMP, the IID.
func (o *idempotentAdd) parse(args command.Args) error {
	auto := len(args) == 1
	switch {
	case o.producer != nil:
		return errIdmpTwice
	case len(args[0]) == 0 && auto:
		return errIdmpAutoProducer
	case len(args[0]) == 0:
		return errIdmpProducer
	case !auto && len(args[1]) == 0:
		return errIdmpIID
	case !auto:
		o.iid = args[1]
	}
	o.producer = args[0]
	return nil
}

func (o *idempotentAdd) checkLength() error {
	if max(len(o.producer), len(o.iid)) > maxIdempotentName {
		return resp.ErrIdmpTooLong
	}
	return nil
}

// find returns the ID of the entry that was added with the same producer and IID.
func (o *idempotentAdd) find(t *keyspace.Txn, s *Stream) (id ID, ok bool) {
	if o.producer == nil || s.Idempotency() == nil {
		return id, false
	}
	t.Spend(2 * command.LookupSteps)
	return s.Idempotency().Find(o.producer, o.iid, t.Wall())
}

// record remembers the IID of a new entry.
func (o *idempotentAdd) record(t *keyspace.Txn, key []byte, s *Stream, id ID) {
	t.Spend(6 * command.ChangeSteps)
	e := s.EditIdempotency()
	e.Record(o.producer, o.iid, id)
	e.Added++
	addID(t.Effect("XIDMPRECORD", key, TypeID).Arg(o.producer, o.iid), id)
}

// sweepIIDs removes a few IIDs of producers that have gone idle.
func sweepIIDs(t *keyspace.Txn, s *Stream) {
	for i := 0; i < maxSwept && s.Idempotency() != nil && s.Idempotency().Sweepable(t.Wall()); i++ {
		t.Spend(2*command.ChangeSteps + command.CopySteps(s.EditIdempotency().Sweep()))
	}
}

// contentIID returns the IID that IDMPAUTO derives from an entry, regardless of the order of its
// fields. It equals Redis's, so duplicates are still detected after an import or export.
func contentIID(t *keyspace.Txn, pairs command.Args) []byte {
	var sum, xor xxh3.Uint128
	var length [8]byte
	h := xxh3.New()
	write := func(b []byte) {
		for chunk := range slices.Chunk(b, bigcopy.Chunk) { // hashing one large slice cannot be preempted
			_, _ = h.Write(chunk)
		}
	}
	for i := 0; i < len(pairs); i += 2 {
		t.Spend(command.LookupSteps + command.CopySteps(len(pairs[i])+len(pairs[i+1])))
		h.Reset()
		write(pairs[i])
		write(binary.LittleEndian.AppendUint64(length[:0], uint64(len(pairs[i]))))
		write(pairs[i+1])
		pair := h.Sum128()
		sum.Lo, sum.Hi, xor.Lo, xor.Hi = sum.Lo+pair.Lo, sum.Hi+pair.Hi, xor.Lo^pair.Lo, xor.Hi^pair.Hi
	}
	iid := binary.LittleEndian.AppendUint64(make([]byte, 0, 16), sum.Lo^bits.RotateLeft64(xor.Hi, 1))
	return binary.LittleEndian.AppendUint64(iid, sum.Hi^bits.RotateLeft64(xor.Lo, 1))
}

// idempotencyGrowth returns the memory that recording an IID may add to the stream at key.
func idempotencyGrowth(v *keyspace.View, key []byte, o idempotentAdd) int64 {
	const autoSize = 16
	n := ProducerSize(len(o.producer)) + IIDSize(max(len(o.iid), autoSize))
	e, _ := v.Peek(key)
	if s, ok := e.Value().(*Stream); !ok || s.Idempotency() == nil {
		n += IdempotencySize
	}
	return int64(n)
}

// createStream stores an empty stream at key.
func createStream(t *keyspace.Txn, key []byte) *Stream {
	s := New(t.Workspace())
	applyRetentionSettings(t, s)
	t.Set(key, s, 0)
	return s
}

// applyRetentionSettings gives a new stream the retention of the cluster settings.
func applyRetentionSettings(t *keyspace.Txn, s *Stream) {
	if r := configAt(&t.View).retention; r != DefaultRetention {
		s.EditIdempotency().SetRetention(r)
	}
}

// newStreamGrowth returns the memory of a stream from createStream.
func newStreamGrowth(v *keyspace.View) int64 {
	if configAt(v).retention != DefaultRetention {
		return EmptySize + IdempotencySize
	}
	return EmptySize
}

var declXCfgSet = command.Command{
	Command: spec.Command{
		Name: "XCFGSET", Syntax: "key [IDMP-DURATION idmp-duration] [IDMP-MAXSIZE idmp-maxsize]",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "8.6.0", Cost: "O(1)",
		Summary: "Sets how long and how many idempotent IDs a stream remembers. A change forgets the current ones.",
	},
	Write:   cmdXCfgSet,
	Grows:   func(*keyspace.View, command.Args) int64 { return IdempotencySize },
	Effects: command.ByHandler,
}

func cmdXCfgSet(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	s, err := streamToEdit(t, args[1])
	if err != nil {
		return err
	}
	r, err := parseRetention(args[2:])
	if err != nil {
		return err
	}
	e := s.EditIdempotency()
	e.SetRetention(Retention{Seconds: cmp.Or(r.Seconds, e.Seconds), Size: cmp.Or(r.Size, e.Size)})
	emitRetention(t, args[1], s)
	markMetaChanged(t, args[1], "")
	w.OK()
	return nil
}

// streamToEdit returns the stream at key for writing, or an error if it is missing.
func streamToEdit(t *keyspace.Txn, key []byte) (*Stream, error) {
	s, ok, err := keyspace.Edit[*Stream](t, key)
	if err == nil && !ok {
		err = resp.ErrNoSuchKey
	}
	return s, err
}

// parseRetention parses the options of XCFGSET. Fields that are not given are 0.
func parseRetention(args command.Args) (r Retention, err error) {
	if len(args) == 0 {
		return r, errIdmpNoParameter
	}
	for ; len(args) > 0; args = args[2:] {
		field, limit, errTwice, errRange := &r.Seconds, MaxRetentionSeconds, errIdmpDurationTwice, errIdmpDurationRange
		switch {
		case len(args) < 2:
			return r, resp.ErrSyntax
		case command.Is(args[0], "IDMP-MAXSIZE"):
			field, limit, errTwice, errRange = &r.Size, MaxRetentionSize, errIdmpSizeTwice, errIdmpSizeRange
		case !command.Is(args[0], "IDMP-DURATION"):
			return r, resp.ErrSyntax
		}
		n, err := command.ParseInt(args[1])
		switch {
		case *field != 0:
			return r, errTwice
		case err != nil:
			return r, err
		case n < 1 || n > int64(limit):
			return r, errRange
		}
		*field = int(n)
	}
	return r, nil
}

var declXIdmpRecord = command.Command{
	Command: spec.Command{
		Name: "XIDMPRECORD", Syntax: "key pid iid stream-id",
		Group: spec.Stream, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "8.6.2", Cost: "O(log N) with N the number of entries",
		Summary: "Records the idempotent ID of an existing entry. Used to copy streams.",
	},
	Write: cmdXIdmpRecord,
	Grows: func(v *keyspace.View, args command.Args) int64 {
		return idempotencyGrowth(v, args[1], idempotentAdd{args[2], args[3]})
	},
	Effects: command.ByHandler,
}

func cmdXIdmpRecord(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	id, err := parseStrictID(args[4], 0)
	if err != nil {
		return err
	}
	o := idempotentAdd{args[2], args[3]}
	s, err := streamToEdit(t, args[1])
	switch {
	case len(o.producer) == 0:
		return errRecordProducer
	case len(o.iid) == 0:
		return errRecordIID
	case err != nil:
		return err
	case !s.Has(id):
		return errRecordNoEntry
	}
	if err := o.checkLength(); err != nil {
		return err
	}
	switch earlier, ok := o.find(t, s); {
	case !ok, earlier != id && t.Imported: // the source may have forgotten the earlier entry
		sweepIIDs(t, s)
		o.record(t, args[1], s, id)
		markMetaChanged(t, args[1], "")
	case earlier != id:
		return errRecordConflict
	}
	w.OK()
	return nil
}

// writeIdempotency writes the idempotencyFields map entries of XINFO STREAM.
func writeIdempotency(v *keyspace.View, w *resp.Writer, m *Idempotency) {
	producers, iids := 0, 0
	if m == nil { // the stream has never used the feature
		m = &Idempotency{Retention: DefaultRetention}
	} else {
		producers = m.Producers(v.Wall())
		m.EachProducer(v.Wall(), func(p Producer) {
			v.Spend(3*command.RankSteps + p.Expired*command.VisitSteps)
			iids += p.Len
		})
	}
	writeNamedInt(w, "idmp-duration", int64(m.Seconds))
	writeNamedInt(w, "idmp-maxsize", int64(m.Size))
	writeNamedInt(w, "pids-tracked", int64(producers))
	writeNamedInt(w, "iids-tracked", int64(iids))
	writeNamedInt(w, "iids-added", int64(m.Added))
	writeNamedInt(w, "iids-duplicates", int64(m.Duplicates))
}

const idempotencyFields = 6
