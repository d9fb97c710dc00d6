package fsm

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
)

// appendZeros appends a compressed string of at least n zeros.
func appendZeros(b []byte, n int) []byte {
	const literal, reference = 32, 264
	const head = 9 * literal // so that no reference overlaps itself
	references := (n - head + reference - 1) / reference
	packed := append(bytes.Repeat(append([]byte{literal - 1}, make([]byte, literal)...), head/literal), bytes.Repeat([]byte{0xe1, 0xff, 0x10}, references)...)
	b = binary.BigEndian.AppendUint32(append(b, 0xc3, 0x80), uint32(len(packed)))
	b = binary.BigEndian.AppendUint32(append(b, 0x80), uint32(head+references*reference))
	return append(b, packed...)
}

func (r *rig) restoreBody(payload []byte) string {
	args := append(words("RESTORE k 0"), rdb.Seal(payload, 12))
	return r.apply(entry.Proposal{Commands: []entry.Command{{Args: args}}})[0]
}

// A snapshot containing such a string would not load.
func TestRestoreRefusesTooLongAString(t *testing.T) {
	r := newRig(t)
	r.want("RESTORE", r.restoreBody(appendZeros([]byte{0}, keyspace.MaxString+1)), "-"+string(resp.ErrBadFormat))
}
