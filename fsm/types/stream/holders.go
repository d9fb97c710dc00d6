package stream

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// The holder index maps a pending ID to the groups that hold it. It covers only the groups that IndexPending has added.
// Which groups those are is replicated state, and the index counts toward their size.
//
// A tag, the hash of a group's name, stands for the group, so a record's size does not depend on the name.

const (
	holderKeySize = 8 + 4 // the ID's sequence number and the tag
	// HolderSize is the memory that the holder index adds to each pending entry of an indexed group.
	HolderSize = 33
)

func holderKey(buf *[holderKeySize]byte, id ID, tag uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(buf[:0], id.Seq), tag)
}

// Indexed reports whether the group is in the holder index.
func (g *Group) Indexed() bool { return g.tag != 0 }

// IndexPending adds a group to the holder index, in time linear in its pending entries. It does nothing if the
// group is missing or indexed, or if another group has its tag.
func (s *Stream) IndexPending(name []byte) {
	if s.holders == nil {
		s.holders, s.tags = dict.New(), dict.New()
		s.holders.Track(s.log) // as in Create
		s.tags.Track(s.log)
	}
	tag := max(uint32(s.ws.Hasher.Hash(name)), 1)
	if _, taken := s.tags.Get(uint64(tag), nil); taken {
		return
	}
	e, ok := s.Edit(name)
	if !ok {
		return
	}
	e.tag = tag
	s.ws.PutAt(s.tags, uint64(tag), nil, name)
	e.grow(entryCost(0, len(name)))
	e.Ascend(ID{}, func(p Pending) bool {
		e.addHolder(p.ID)
		return true
	})
}

// addHolder records that id has become pending, if the group is indexed.
func (e Editor) addHolder(id ID) {
	if e.Indexed() {
		var buf [holderKeySize]byte
		e.s.ws.PutAt(e.s.holders, id.MS, holderKey(&buf, id, e.tag), nil)
		e.grow(HolderSize)
	}
}

// removeHolder undoes addHolder.
func (e Editor) removeHolder(id ID) {
	if e.Indexed() {
		e.s.deleteHolder(id, e.tag)
		e.grow(-HolderSize)
	}
}

func (s *Stream) deleteHolder(id ID, tag uint32) {
	var buf [holderKeySize]byte
	s.ws.DeleteAt(s.holders, id.MS, holderKey(&buf, id, tag))
}

// UnindexPending undoes IndexPending, in time linear in the group's pending entries. The group must be indexed.
func (e Editor) UnindexPending() {
	name, _ := e.s.tags.Get(uint64(e.tag), nil)
	e.grow(-entryCost(0, len(name.Data)) - e.Pending()*HolderSize)
	e.s.dropHolders(e.Group)
	e.tag = 0
}

// dropHolders deletes a group's records from the holder index.
func (s *Stream) dropHolders(g *Group) {
	if g.Indexed() {
		g.Ascend(ID{}, func(p Pending) bool {
			s.deleteHolder(p.ID, g.tag)
			return true
		})
		s.ws.DeleteAt(s.tags, uint64(g.tag), nil)
	}
}

// eachHolder calls fn for the indexed groups in which id is pending, until fn returns false. It reports whether it
// reached the end.
func (s *Stream) eachHolder(id ID, fn func(name []byte) bool) (finished bool) {
	if s.holders == nil {
		return true
	}
	var buf [holderKeySize]byte
	first, _ := s.holders.Rank(id.MS, holderKey(&buf, id, 0))
	finished = true
	s.holders.AscendAt(first, func(pos uint64, r dict.Record) bool {
		if (ID{pos, binary.BigEndian.Uint64(r.Key)}) != id {
			return false
		}
		name, _ := s.tags.Get(uint64(binary.BigEndian.Uint32(r.Key[8:])), nil)
		finished = fn(name.Data)
		return finished
	})
	return finished
}
