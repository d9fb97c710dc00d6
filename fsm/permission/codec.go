package permission

import (
	"encoding/binary"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/wire"
)

// Flags in the first byte of an encoded selector.
const (
	allButListed = 1 << iota
	allKeys
	allChannels
)

// Encode serializes r for a log entry. A nil r encodes as empty.
func (r *Permissions) Encode() []byte {
	if r == nil {
		return nil
	}
	b := appendText(nil, r.User)
	for i := range r.Selectors {
		b = r.Selectors[i].encode(b)
	}
	return b
}

func (s *Selector) encode(b []byte) []byte {
	flags := byte(0)
	if s.Commands.Except {
		flags |= allButListed
	}
	if s.AllKeys {
		flags |= allKeys
	}
	if s.AllChannels {
		flags |= allChannels
	}
	b = binary.AppendUvarint(append(b, flags), uint64(len(s.Commands.List)))
	for _, id := range s.Commands.List {
		b = binary.BigEndian.AppendUint32(b, id)
	}
	b = binary.AppendUvarint(b, uint64(len(s.Commands.FirstArgs)))
	for _, f := range s.Commands.FirstArgs {
		b = appendText(binary.BigEndian.AppendUint32(b, f.Command), f.Arg)
	}
	b = binary.AppendUvarint(b, uint64(len(s.Keys)))
	for _, p := range s.Keys {
		b = appendText(append(b, byte(p.May)), p.Text)
	}
	b = binary.AppendUvarint(b, uint64(len(s.Channels)))
	for _, c := range s.Channels {
		b = appendText(b, c)
	}
	return b
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// Decode is the inverse of Encode. The result does not alias b. Malformed input deterministically
// yields permissions that allow nothing.
func Decode(b []byte) *Permissions {
	if len(b) == 0 {
		return nil
	}
	d := decoder{wire.NewCursor(b)}
	r := &Permissions{User: d.text()}
	for d.Len() > 0 {
		r.Selectors = append(r.Selectors, d.selector())
	}
	if d.Err() != nil {
		return &Permissions{}
	}
	return r
}

// decoder reads the parts of encoded permissions.
type decoder struct{ wire.Cursor }

func (d *decoder) text() string { return string(d.Bytes()) }

// command reads a command ID, which is big-endian.
func (d *decoder) command() uint32 { return bits.ReverseBytes32(d.Uint32()) }

func (d *decoder) selector() (s Selector) {
	flags := d.Byte()
	s.Commands.Except, s.AllKeys, s.AllChannels = flags&allButListed != 0, flags&allKeys != 0, flags&allChannels != 0
	s.Commands.List = list(d, (*decoder).command)
	s.Commands.FirstArgs = list(d, func(d *decoder) FirstArg { return FirstArg{Command: d.command(), Arg: d.text()} })
	s.Keys = list(d, func(d *decoder) KeyPattern { return KeyPattern{May: Access(d.Byte()), Text: d.text()} })
	s.Channels = list(d, (*decoder).text)
	return s
}

// list reads a counted list, and stops at the first error.
func list[T any](d *decoder, read func(*decoder) T) (all []T) {
	for n := d.Count(); n > 0 && d.Err() == nil; n-- {
		all = append(all, read(d))
	}
	return all
}
