package permission

import "encoding/binary"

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
	bits := byte(0)
	if s.Commands.Except {
		bits |= allButListed
	}
	if s.AllKeys {
		bits |= allKeys
	}
	if s.AllChannels {
		bits |= allChannels
	}
	b = binary.AppendUvarint(append(b, bits), uint64(len(s.Commands.List)))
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
	d := decoder{rest: b}
	r := &Permissions{User: d.text()}
	for len(d.rest) > 0 {
		r.Selectors = append(r.Selectors, d.selector())
	}
	if d.failed {
		return &Permissions{}
	}
	return r
}

// decoder consumes rest, which becomes empty after an error.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) fail() {
	d.rest, d.failed = nil, true
}

func (d *decoder) byte() byte {
	if len(d.rest) == 0 {
		d.fail()
		return 0
	}
	b := d.rest[0]
	d.rest = d.rest[1:]
	return b
}

// count reads an element count. Every element takes at least one byte.
func (d *decoder) count() int {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 || n > uint64(len(d.rest)-size) {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return int(n)
}

func (d *decoder) text() string {
	n := d.count()
	text := string(d.rest[:n])
	d.rest = d.rest[n:]
	return text
}

func (d *decoder) command() uint32 {
	if len(d.rest) < 4 {
		d.fail()
		return 0
	}
	id := binary.BigEndian.Uint32(d.rest)
	d.rest = d.rest[4:]
	return id
}

func (d *decoder) selector() (s Selector) {
	bits := d.byte()
	s.Commands.Except, s.AllKeys, s.AllChannels = bits&allButListed != 0, bits&allKeys != 0, bits&allChannels != 0
	s.Commands.List = list(d, (*decoder).command)
	s.Commands.FirstArgs = list(d, func(d *decoder) FirstArg { return FirstArg{Command: d.command(), Arg: d.text()} })
	s.Keys = list(d, func(d *decoder) KeyPattern { return KeyPattern{May: Access(d.byte()), Text: d.text()} })
	s.Channels = list(d, (*decoder).text)
	return s
}

// list reads a counted list, and stops at the first error.
func list[T any](d *decoder, read func(*decoder) T) (all []T) {
	for n := d.count(); n > 0 && !d.failed; n-- {
		all = append(all, read(d))
	}
	return all
}
