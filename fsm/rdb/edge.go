package rdb

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/workmem"
)

// Redis versions disagree on how to encode listpack items of three particular sizes, called edge
// items here (see appendBackLen). A server crashes when it reads the encoding that it does not use
// itself. Only streams must be written as listpacks; this file has the two workarounds for streams,
// Guard and Replay.

// IsEdgeItem reports whether a field or value of the given length is an edge item, which different
// Redis versions encode incompatibly.
func IsEdgeItem(length int) bool { return isEdge(length + 5) }

// HasEdgeItem reports whether any field or value in the node is an edge item (see IsEdgeItem).
func (n *StreamNode) HasEdgeItem() bool {
	isEdgeItem := func(item []byte) bool { return IsEdgeItem(len(item)) }
	return slices.ContainsFunc(n.Fields, isEdgeItem) ||
		slices.ContainsFunc(n.Entries, func(e StreamEntry) bool { return slices.ContainsFunc(e.Items, isEdgeItem) })
}

// HasOldListpacks reports whether t uses the listpack encoding of Redis before 8.8.
func (t Target) HasOldListpacks() bool { return t != Redis8 && t != redis88 && t != Valkey9 }

// guardKey is the key that Guard writes. Redis prints it when rejecting the file.
const guardKey = "raftkv: this file would crash Redis 8.8 and later; write one with raftkv backup --for redis-8"

// Guard writes a key that makes Redis 8.8 reject the file on load, rather than crash later when a
// client reads an edge item. The key is a stream whose only node has no live entries. Older servers
// accept it and drop it as expired. Reader skips it.
func (f *File) Guard() {
	s := f.Stream(Key{Name: []byte(guardKey), Expires: 1}, 1)
	s.skipEmptyNodes = false
	id := ID{Seq: 1}
	s.Node(&StreamNode{First: id, Last: id, Total: 1, Fields: [][]byte{nil}})
	s.Head(&StreamHead{Last: id, MaxDeleted: id, EntriesAdded: 1}, 0)
}

func (r *Record) isGuard() bool {
	return r.Expires == 1 && r.Kind == Stream && string(r.Key) == guardKey
}

// StreamPayload returns a stream payload for t. nodes is the number of non-empty nodes.
func (t Target) StreamPayload(m *workmem.Meter, nodes int, write func(*StreamWriter)) []byte {
	w := newWriter(m, t.streamForm())
	w.length(uint64(nodes))
	write(t.streamWriter(w))
	return w.end(uint16(t.version(false)))
}

// Replay rewrites a RESTORE of a stream with edge items as commands that Redis 7.0 and later can
// run: a RESTORE of the groups, one XADD per entry, and XSETID. emit must not retain its arguments.
// For any other value, Replay emits nothing and returns false. It returns the same errors as
// Inspect.
func Replay(restore [][]byte, t Target, emit func(args [][]byte)) (replayed bool, err error) {
	key, payload := restore[1], restore[3]
	if record, err := Inspect(payload); err != nil || record.Kind != Stream {
		return false, err
	}
	var stream *StreamObject
	err = DecodeUnlimited(payload, func(part *Object) bool {
		stream = part.Stream // the last part has the head and the groups
		replayed = replayed || slices.ContainsFunc(stream.Nodes, func(n StreamNode) bool { return n.HasEdgeItem() })
		return true
	})
	if err != nil || !replayed {
		return false, err
	}
	// Redis checks that no group has read more entries than were ever added.
	empty := &StreamObject{StreamHead: StreamHead{EntriesAdded: stream.EntriesAdded}, Groups: stream.Groups, Idempotency: stream.Idempotency}
	t = t.forStream(empty)
	w := &writer{}
	w.object(&Object{Kind: Stream, Stream: empty}, t, false)
	emit(slices.Concat(restore[:3], [][]byte{w.end(uint16(t.version(false)))}, restore[4:]))
	err = DecodeUnlimited(payload, func(part *Object) bool {
		for i := range part.Stream.Nodes {
			part.Stream.Nodes[i].replay(key, emit)
		}
		return true
	})
	words := "XSETID key " + stream.Last.text() + " ENTRIESADDED " + strconv.FormatUint(stream.EntriesAdded, 10) + " MAXDELETEDID " + stream.MaxDeleted.text()
	setID := bytes.Fields([]byte(words))
	setID[1] = key
	emit(setID)
	return true, err
}

// replay emits an XADD for each entry.
func (n *StreamNode) replay(key []byte, emit func(args [][]byte)) {
	var args [][]byte
	for _, e := range n.Entries {
		args = append(args[:0], []byte("XADD"), key, []byte(e.ID.text()))
		for i, item := range e.Items {
			if e.Same {
				args = append(args, n.Fields[i])
			}
			args = append(args, item)
		}
		emit(args)
	}
}

func (a ID) text() string { return strconv.FormatUint(a.MS, 10) + "-" + strconv.FormatUint(a.Seq, 10) }
