package verify

import (
	"encoding/binary"
	"hash/maphash"
	"math"

	"github.com/raftkv/raftkv/fsm/rdb"
)

// summary is the content of a value, with collections reduced to hashes.
type summary struct {
	kind    rdb.Kind
	text    []byte // of a string
	module  string // the name of a module's type
	content uint64
	members int // of a set, sorted set or hash, except fields that expire by the horizon

	// counts hashes the counters that streams have since Redis 7.0. uncounted is set if the payload lacks them.
	counts    uint64
	uncounted bool
}

// summarize decodes a payload. It returns nil if RaftKV cannot read it.
func (c comparer) summarize(payload []byte) *summary {
	s, d := new(summary), newDigest()
	var stream *rdb.StreamObject
	err := rdb.DecodeUnlimited(restorable(payload), func(part *rdb.Object) bool {
		switch s.kind = part.Kind; part.Kind {
		case rdb.String:
			s.text = part.Items[0]
		case rdb.Module:
			s.module = part.Module.Name
		case rdb.List:
			for _, item := range part.Items {
				d.text(item)
			}
		case rdb.Stream:
			stream = part.Stream
			d.entries(stream.Nodes)
		default:
			c.addMembers(s, part)
		}
		return true
	})
	if err != nil {
		return nil
	}
	if s.content += d.take(); stream != nil { // only the last part has more than entries
		s.addStream(stream)
	}
	return s
}

// addMembers adds a part of a set, sorted set or hash, regardless of the order of its members.
func (c comparer) addMembers(s *summary, o *rdb.Object) {
	d, width := newDigest(), 1
	if o.Kind == rdb.Hash {
		width = 2
	}
	for i := range len(o.Items) / width {
		var extra uint64
		switch {
		case i < len(o.Expires) && !c.outlasts(o.Expires[i]):
			continue
		case i < len(o.Expires):
			extra = uint64(o.Expires[i])
		case o.Kind == rdb.ZSet && o.Scores[i] != 0: // some encodings drop the sign of zero
			extra = math.Float64bits(o.Scores[i])
		}
		for _, item := range o.Items[i*width:][:width] {
			d.text(item)
		}
		d.numbers(extra)
		s.content += d.take()
		s.members++
	}
}

// addStream adds a stream's metadata and groups. It omits the times of deliveries and of consumers' activity, and the
// remembered IIDs, which each server keeps by its own clock.
func (s *summary) addStream(stream *rdb.StreamObject) {
	d, limits := newDigest(), rdb.DefaultIdempotency()
	if stream.Idempotency != nil {
		limits = *stream.Idempotency
	}
	d.numbers(stream.Last.MS, stream.Last.Seq, limits.Seconds, limits.Size)
	s.content += d.take()
	d.numbers(stream.MaxDeleted.MS, stream.MaxDeleted.Seq, stream.EntriesAdded)
	s.counts, s.uncounted = d.take(), stream.Uncounted
	for i := range stream.Groups {
		g := &stream.Groups[i]
		s.content += groupDigest(g)
		d.text(g.Name)
		d.numbers(uint64(g.Read))
		s.counts += d.take()
	}
}

func groupDigest(g *rdb.StreamGroup) uint64 {
	d := newDigest()
	var consumers uint64
	for _, c := range g.Consumers {
		d.text(c.Name)
		consumers += d.take()
	}
	d.text(g.Name)
	d.numbers(g.Last.MS, g.Last.Seq, consumers, uint64(len(g.Released)))
	for _, i := range g.Released {
		d.numbers(uint64(i))
	}
	for _, p := range g.Pending {
		d.numbers(p.ID.MS, p.ID.Seq, uint64(p.Count))
		d.text(g.Consumers[p.Owner].Name)
	}
	return d.take()
}

// seed is random, so that no data can be prepared to collide.
var seed = maphash.MakeSeed()

// digest hashes a sequence of strings and numbers.
type digest struct{ maphash.Hash }

func newDigest() *digest {
	d := new(digest)
	d.SetSeed(seed)
	return d
}

func (d *digest) numbers(list ...uint64) {
	var buf [8]byte
	for _, n := range list {
		_, _ = d.Write(binary.LittleEndian.AppendUint64(buf[:0], n))
	}
}

func (d *digest) text(b []byte) {
	d.numbers(uint64(len(b)))
	_, _ = d.Write(b)
}

// take returns the hash of the sequence, and starts a new one.
func (d *digest) take() uint64 {
	defer d.Reset()
	return d.Sum64()
}

// entries adds the entries of a stream, regardless of how they are divided into nodes.
func (d *digest) entries(nodes []rdb.StreamNode) {
	for _, node := range nodes {
		for _, e := range node.Entries {
			d.numbers(e.ID.MS, e.ID.Seq)
			for i, item := range e.Items {
				if e.Same {
					d.text(node.Fields[i])
				}
				d.text(item)
			}
			d.numbers(math.MaxUint64) // no string has this length
		}
	}
}
