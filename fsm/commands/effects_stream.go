package commands

import (
	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// emitXAdd emits the entry with its final ID. Trimming is emitted as an exact length, because "~"
// depends on the node layout.
func emitXAdd(t *keyspace.Txn, args Args) {
	o, n, _ := parseAddOptions(t, args[2:], true)
	s, e := writtenStream(t, args[1]), t.Effect("XADD", args[1], keyspace.Stream)
	if o.trims {
		e.Word("MAXLEN").Word("=").Int(int64(s.Len()))
	}
	addID(e, s.Last()).Arg(args[2+n+1:]...)
}

func emitXTrim(t *keyspace.Txn, args Args) {
	t.Effect("XTRIM", args[1], keyspace.Stream).Word("MAXLEN").Word("=").Int(int64(writtenStream(t, args[1]).Len()))
}

func writtenStream(t *keyspace.Txn, key []byte) keyspace.StreamValue {
	e, _ := t.Get(key)
	return e.Value().(keyspace.StreamValue)
}

func addID(e *keyspace.Effects, id stream.ID) *keyspace.Effects {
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
	about := keyspace.Written{DB: c.t.DB(), Key: c.key, Type: keyspace.Stream}
	return c.t.Effects().Start(about).Word("XGROUP").Word(sub).Arg(c.key, c.group)
}

func (c consumerOp) emitCreate() { c.xgroup("CREATECONSUMER").Arg(c.consumer) }

// emitSetID emits the group's read position.
func (c consumerOp) emitSetID(g stream.Editor) {
	addID(c.xgroup("SETID"), g.Last()).Word("ENTRIESREAD").Int(g.Read())
}

// emitAck emits the removal of a pending entry.
func (c consumerOp) emitAck(id stream.ID) {
	addID(c.t.Effect("XACK", c.key, keyspace.Stream).Arg(c.group), id)
}

// emitClaim emits the assignment of a pending entry to the consumer.
func (c consumerOp) emitClaim(p stream.Pending) {
	e := c.t.Effect("XCLAIM", c.key, keyspace.Stream).Arg(c.group, c.consumer).Int(0)
	addID(e, p.ID).Word("TIME").Int(toWall(&c.t.View, p.Time)).Word("RETRYCOUNT").Int(p.Count).Word("FORCE").Word("JUSTID")
	e.Flush() // one call may claim millions of entries
}
