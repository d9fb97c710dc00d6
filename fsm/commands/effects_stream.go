package commands

import (
	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// asXAdd states the entry with its ID. Where "~" ends depends on how a stream is stored, so
// trimming is by the length that has resulted.
func asXAdd(t *keyspace.Txn, args Args) {
	o, n, _ := parseAddOptions(t, args[2:], true)
	s, e := writtenStream(t, args[1]), t.Effect("XADD", args[1], keyspace.Stream)
	if o.trims {
		e.Word("MAXLEN").Word("=").Int(int64(s.Len()))
	}
	addID(e, s.Last()).Arg(args[2+n+1:]...)
}

func asXTrim(t *keyspace.Txn, args Args) {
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

// consuming is a consumer at work, for stating what it does to its group. When it was last seen
// is left out, as in Redis.
type consuming struct {
	t                    *keyspace.Txn
	key, group, consumer []byte
}

func (c consuming) xgroup(sub string) *keyspace.Effects {
	about := keyspace.Written{DB: c.t.DB(), Key: c.key, Type: keyspace.Stream}
	return c.t.Effects().State(about).Word("XGROUP").Word(sub).Arg(c.key, c.group)
}

// created states that the consumer is new.
func (c consuming) created() { c.xgroup("CREATECONSUMER").Arg(c.consumer) }

// advanced states how far the group has read.
func (c consuming) advanced(g stream.Editor) {
	addID(c.xgroup("SETID"), g.Last()).Word("ENTRIESREAD").Int(g.Read())
}

// dropped states that an entry is no longer pending.
func (c consuming) dropped(id stream.ID) {
	addID(c.t.Effect("XACK", c.key, keyspace.Stream).Arg(c.group), id)
}

// got states that an entry is pending for the consumer.
func (c consuming) got(p stream.Pending) {
	e := c.t.Effect("XCLAIM", c.key, keyspace.Stream).Arg(c.group, c.consumer).Int(0)
	addID(e, p.ID).Word("TIME").Int(toWall(&c.t.View, p.Time)).Word("RETRYCOUNT").Int(p.Count).Word("FORCE").Word("JUSTID")
	e.Flush() // there may be millions
}
