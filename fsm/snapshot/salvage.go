package snapshot

import (
	"io"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// A DamagedKey is a key of a thin snapshot whose cold value, or one of whose pages, cannot be read.
type DamagedKey struct {
	keyspace.KeyName
	Size         int64 // estimates the memory of its value
	HasDeadlines bool  // some of its members expire

	position int // among the snapshot's keys
}

// FindDamaged returns the keys of the thin snapshot in r that have a value or page for which intact reports false.
func FindDamaged(r io.Reader, intact func(cold.Ref) bool) (damaged []DamagedKey, err error) {
	x, position := &expander{out: newChunkWriter(io.Discard)}, 0
	x.replace = func(db int) bool {
		if k := x.scanKey(intact); !k.intact {
			damaged = append(damaged, DamagedKey{keyspace.KeyName{DB: db, Key: k.name}, k.size, k.hasDeadlines, position})
		}
		position++
		return true
	}
	err = x.run(r)
	return damaged, err
}

// ExpandWithout is like Expand, but replaces the value of each key in damaged with an empty string. The key keeps its
// version and deadline. damaged must be the result of FindDamaged for the same snapshot.
func ExpandWithout(w io.Writer, r io.Reader, read func(cold.Ref) ([]byte, error), damaged []DamagedKey) error {
	x, position := &expander{out: newChunkWriter(w), read: read}, -1
	x.replace = func(int) bool {
		if position++; len(damaged) == 0 || damaged[0].position != position {
			return false
		}
		damaged = damaged[1:]
		k := x.scanKey(func(cold.Ref) bool { return false })
		x.out.byte(byte(keyspace.String))
		x.out.byte(k.flags &^ (flagStub | flagPaged))
		if x.out.uvarint(k.version); k.flags&flagExpiry != 0 {
			x.out.uvarint(k.deadline)
		}
		put(x.out, k.name)
		put(x.out, "")
		return true
	}
	return x.run(r)
}

// scannedKey is a key without its value.
type scannedKey struct {
	flags                byte
	version, deadline    uint64
	name                 string
	size                 int64
	intact, hasDeadlines bool
}

// scanKey consumes the same input as expander.key, and writes nothing.
func (x *expander) scanKey(intact func(cold.Ref) bool) scannedKey {
	in := x.in
	kind := keyspace.Type(in.byte())
	k := scannedKey{flags: in.byte(), intact: true}
	if k.version = in.uvarint(); k.flags&flagExpiry != 0 {
		k.deadline = in.uvarint()
	}
	k.name = string(in.bytes(new([]byte)))
	switch {
	case k.flags&flagStub != 0:
		stub := in.readStub()
		k.size, k.hasDeadlines = max(int64(stub.Size), int64(stub.Ref.Len)), stub.Times != nil && stub.Times.First != 0
		k.intact = in.err != nil || intact(stub.Ref)
	case kind == keyspace.String:
		in.skip(in.length())
	default:
		for more := true; more && in.err == nil; {
			var ref cold.Ref
			if k.flags&flagPaged != 0 {
				ref = in.readRef()
			}
			n := in.length()
			in.skip(n)
			k.size, more = k.size+int64(n)+int64(ref.Len), n != 0 || ref.Len != 0
			k.intact = k.intact && (ref.Len == 0 || intact(ref))
		}
	}
	return k
}
