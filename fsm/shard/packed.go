package shard

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/raftkv/raftkv/fsm/wire"
)

// PackedTable is a Table whose JSON is a string of about 6 bytes per span instead of 60. It decodes as a Table, but
// only from feature.PackedTables on. The string is packedPrefix and the base64 form of these varints for each span:
//
//	first slot - previous last slot | last slot - first slot | epoch | group << 2 | Force << 1 | Pinned
//
// Groups are numbered in the order of their first span, which is followed by the length and bytes of the name.
type PackedTable Table

const (
	packedPrefix = "packed:"

	pinnedBit, forceBit, groupShift = 1, 2, 2
)

// MarshalText implements encoding.TextMarshaler.
func (t PackedTable) MarshalText() ([]byte, error) {
	b, last := make([]byte, 0, 5*len(t)), 0
	var names []string
	for _, s := range t {
		group := slices.Index(names, s.Group)
		isNew := group < 0
		if isNew {
			group, names = len(names), append(names, s.Group)
		}
		code := uint64(group) << groupShift
		if s.Pinned {
			code |= pinnedBit
		}
		if s.Force {
			code |= forceBit
		}
		b = binary.AppendVarint(binary.AppendVarint(b, int64(s.Slots.First-last)), int64(s.Slots.Last-s.Slots.First))
		b, last = binary.AppendUvarint(binary.AppendUvarint(b, s.Epoch), code), s.Slots.Last
		if isNew {
			b = append(binary.AppendUvarint(b, uint64(len(s.Group))), s.Group...)
		}
	}
	return base64.RawStdEncoding.AppendEncode([]byte(packedPrefix), b), nil
}

// unpack decodes the text after packedPrefix. Like the JSON decoder, it leaves checking the slots to Table.Valid.
func unpack(text []byte) (Table, error) {
	const minSpanSize = 4
	b, err := base64.RawStdEncoding.AppendDecode(nil, text)
	if err != nil {
		return nil, fmt.Errorf("packed table: %w", err)
	}
	t, c, last := make(Table, 0, len(b)/minSpanSize), wire.NewCursor(b), 0
	var names []string
	for c.Len() > 0 && c.Err() == nil {
		var s Span
		s.Slots.First = last + int(c.Varint())
		s.Slots.Last = s.Slots.First + int(c.Varint())
		s.Epoch, last = c.Uvarint(), s.Slots.Last
		code := c.Uvarint()
		group := code >> groupShift
		if group == uint64(len(names)) {
			name := c.Bytes()
			c.Require(utf8.Valid(name)) // otherwise the State would change when it is stored as JSON
			names = append(names, string(name))
		}
		if c.Require(group < uint64(len(names))); c.Err() == nil {
			s.Group, s.Pinned, s.Force = names[group], code&pinnedBit != 0, code&forceBit != 0
			t = append(t, s)
		}
	}
	if err := c.End(); err != nil {
		return nil, fmt.Errorf("packed table: %w", err)
	}
	return t, nil
}

// PackedMap is a Map whose JSON holds PackedTables. It decodes as a Map.
type PackedMap struct {
	Map
	// These fields hide those of Map.
	Plan, Origin, Owners PackedTable `json:",omitempty"`
}

// Packed returns m with packed tables.
func (m *Map) Packed() PackedMap {
	return PackedMap{*m, PackedTable(m.Plan), PackedTable(m.Origin), PackedTable(m.Owners)}
}
