package stream

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// addExactLength appends a trimming option that yields the current length. "~" cannot be
// propagated, because it depends on the node layout.
func addExactLength(e *keyspace.Effects, s *Stream) {
	e.Word("MAXLEN").Word("=").Int(int64(s.Len()))
}

func emitTrim(t *keyspace.Txn, key []byte, s *Stream) {
	addExactLength(t.Effect("XTRIM", key, TypeID), s)
}

// emitRetention emits the stream's retention of IIDs, if it has idempotency state.
func emitRetention(t *keyspace.Txn, key []byte, s *Stream) {
	if m := s.Idempotency(); m != nil {
		t.Effect("XCFGSET", key, TypeID).Word("IDMP-DURATION").Int(int64(m.Seconds)).Word("IDMP-MAXSIZE").Int(int64(m.Size))
	}
}

// EmitSettings implements command.Configured.
func (s *Stream) EmitSettings(t *keyspace.Txn, key []byte) { emitRetention(t, key, s) }

// asGroupPosition is the effect of XGROUP CREATE and SETID. It is verbatim, but followed by what a
// replica would not derive itself: a capped ENTRIESREAD, and the retention of a new stream.
var asGroupPosition = command.Effect{Emit: func(t *keyspace.Txn, args command.Args) {
	command.EmitVerbatim(t, args)
	s, _, _ := keyspace.Find[*Stream](&t.View, args[2])
	g, _ := s.Group(args[3])
	create := command.Is(args[1], "CREATE")
	if o, _ := parseGroupOptions(args, create); o.read != g.Read() {
		consumerOp{t: t, key: args[2], group: args[3]}.emitSetID(g)
	}
	if create && s.Added() == 0 {
		emitRetention(t, args[2], s)
	}
}}

func addID(e *keyspace.Effects, id ID) *keyspace.Effects {
	if e == nil {
		return nil
	}
	var text [41]byte
	return e.Copy(id.Append(text[:0]))
}

// consumerOp emits the replication effects of a stream consumer's changes to its group. Like Redis,
// it does not replicate the consumer's last-seen time.
type consumerOp struct {
	t                    *keyspace.Txn
	key, group, consumer []byte
}

func (c consumerOp) xgroup(sub string) *keyspace.Effects {
	about := keyspace.Written{DB: c.t.DB(), Key: c.key, Type: TypeID}
	return c.t.Effects().Start(about).Word("XGROUP").Word(sub).Arg(c.key, c.group)
}

func (c consumerOp) emitCreate() { c.xgroup("CREATECONSUMER").Arg(c.consumer) }

// emitSetID emits the group's read position.
func (c consumerOp) emitSetID(g *Group) {
	addID(c.xgroup("SETID"), g.Last()).Word("ENTRIESREAD").Int(g.Read())
}

// emitAck emits the removal of a pending entry.
func (c consumerOp) emitAck(id ID) {
	addID(c.t.Effect("XACK", c.key, TypeID).Arg(c.group), id)
}

// emitRelease emits the release of a pending entry with its resulting delivery count.
func (c consumerOp) emitRelease(id ID, count int64) {
	e := c.t.Effect("XNACK", c.key, TypeID).Arg(c.group).Word("FAIL").Word("IDS").Int(1)
	addID(e, id).Word("RETRYCOUNT").Int(max(count, 0)).Word("FORCE").Flush()
}

// emitClaim emits the assignment of a pending entry to the consumer.
func (c consumerOp) emitClaim(p Pending) {
	e := c.t.Effect("XCLAIM", c.key, TypeID).Arg(c.group, c.consumer).Int(0)
	addID(e, p.ID).Word("TIME").Int(toWall(&c.t.View, p.Time)).Word("RETRYCOUNT").Int(p.Count).Word("FORCE").Word("JUSTID")
	e.Flush() // one call may claim millions of entries
}
