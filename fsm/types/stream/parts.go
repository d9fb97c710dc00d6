package stream

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// The first byte of a snapshot part is its kind. Parts appear in this order:
//
//	stream (node entry*)* (group (queue released*)? (consumer pending*)*)* (idempotency (producer iid*)*)?
//
// In a group with a queue, a pending part ends with the entry's ticket.
const (
	partStream   = 1
	partNode     = 2
	partEntry    = 3
	partGroup    = 4
	partConsumer = 5
	partPending  = 6

	// Since feature.StreamRefs:
	partQueue       = 7
	partReleased    = 8
	partIdempotency = 9
	partProducer    = 10
	partIID         = 11

	// A run is a pack.Seq of node and entry parts, and stands for them. Parts never emits one, but a cold page is one.
	partRun = 12

	// Since feature.HolderIndex. It takes the place of partGroup for a group in the holder index.
	partIndexedGroup = 13
)

// Parts calls fn with each part of the snapshot encoding and stops at the first error.
func (s *Stream) Parts(fn func(part []byte) error) error {
	return s.parts(fn, func(r *run) error { return eachInRun(r.Page.Load(false), fn) })
}

// parts is Parts with another function for the cold runs.
func (s *Stream) parts(fn func(part []byte) error, inRun func(*run) error) error {
	b := s.headerPart(nil)
	err := fn(b)
	at := 0
	node := func(n node) bool {
		if err = fn(n.part(b[:0])); err == nil {
			err = s.entryParts(at, n.live, fn)
		}
		at += n.live
		return err == nil
	}
	if err == nil && s.walkNodes(ID{}, node, func(r *run) bool { err = inRun(r); return err == nil }) && s.tail.n > 0 {
		node(s.tail)
	}
	s.EachGroup(func(name []byte, g *Group) {
		if err == nil {
			err = g.parts(name, fn)
		}
	})
	if err == nil && s.idempotency != nil {
		err = s.idempotency.parts(fn)
	}
	return err
}

func (s *Stream) headerPart(b []byte) []byte {
	return binary.AppendUvarint(appendID(appendID(append(b, partStream), s.last), s.maxDeleted), s.added)
}

func (n *node) part(b []byte) []byte {
	b = appendID(appendID(append(b, partNode), n.first), n.last)
	b = binary.AppendUvarint(b, uint64(n.total))
	b = binary.AppendUvarint(b, uint64(n.size))
	return bigcopy.Append(b, n.names)
}

// entryParts emits the parts of n entries in memory, starting at a rank in the table.
func (s *Stream) entryParts(rank, n int, fn func(part []byte) error) (err error) {
	if n == 0 {
		return nil
	}
	var b []byte
	s.entries.AscendAt(rank, func(pos uint64, r dict.Record) bool {
		b = bigcopy.Append(appendID(append(b[:0], partEntry), idAt(pos, r.Key)), r.Data)
		err = fn(b)
		n--
		return err == nil && n > 0
	})
	return err
}

func (g *Group) parts(name []byte, fn func(part []byte) error) error {
	b := appendID([]byte{partGroup}, g.last)
	if b = binary.AppendVarint(b, g.read); g.Indexed() {
		b[0] = partIndexedGroup
	}
	err := fn(bigcopy.Append(b, name))
	if err == nil && g.queue != nil {
		err = fn(binary.AppendUvarint(append(b[:0], partQueue), g.queue.lastTicket))
	}
	g.EachReleased(func(p Pending) {
		if err == nil {
			b = binary.AppendVarint(appendID(append(b[:0], partReleased), p.ID), p.Count)
			err = fn(binary.AppendUvarint(b, p.ticket))
		}
	})
	g.EachConsumer(func(c *Consumer) bool {
		if err == nil {
			b = binary.AppendVarint(append(b[:0], partConsumer), c.Seen)
			b = binary.AppendVarint(b, c.Active)
			err = fn(bigcopy.Append(b, c.name))
		}
		if err == nil {
			g.AscendOf(c, ID{}, func(p Pending) bool {
				b = appendID(append(b[:0], partPending), p.ID)
				b = binary.AppendVarint(b, p.Time)
				if b = binary.AppendVarint(b, p.Count); g.queue != nil {
					b = binary.AppendUvarint(b, p.ticket)
				}
				err = fn(b)
				return err == nil
			})
		}
		return err == nil
	})
	return err
}
