// Package chunk splits a proposal that is too large for one log entry, and reassembles it. Each
// chunk is a system command in an ordinary entry, and the proposal runs when the last chunk is
// applied. The package does not interpret the commands.
package chunk

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/entry"
)

// commandName is the system command that carries a chunk.
const commandName = "PIECE"

// Chunk is a slice of a serialized proposal.
type Chunk struct {
	ID     uint64 // identifies the proposal
	Size   int    // total size of the serialized proposal
	Offset int    // offset of Data within it
	Data   []byte
}

// Last reports whether p completes the proposal.
func (p *Chunk) Last() bool { return p.Offset+len(p.Data) == p.Size }

// Proposal wraps p in a system proposal.
func (p *Chunk) Proposal() entry.Proposal {
	head := binary.LittleEndian.AppendUint64(nil, p.ID)
	head = binary.AppendUvarint(head, uint64(p.Size))
	head = binary.AppendUvarint(head, uint64(p.Offset))
	return entry.Proposal{System: true, Commands: []entry.Command{{Args: [][]byte{[]byte(commandName), head, p.Data}}}}
}

// Of extracts the chunk from p, and reports whether p carries one. A malformed chunk has Size 0.
func Of(p *entry.Proposal) (chunk Chunk, is bool) {
	if !p.System || len(p.Commands) != 1 || len(p.Commands[0].Args) == 0 || string(p.Commands[0].Args[0]) != commandName {
		return Chunk{}, false
	}
	args := p.Commands[0].Args
	if len(args) != 3 || len(args[1]) < 8 {
		return Chunk{}, true
	}
	chunk.ID = binary.LittleEndian.Uint64(args[1])
	size, n := binary.Uvarint(args[1][8:])
	if n <= 0 {
		return Chunk{}, true
	}
	at, m := binary.Uvarint(args[1][8+n:])
	if m <= 0 || size > MaxSize || at+uint64(len(args[2])) > size || at > size {
		return Chunk{}, true
	}
	chunk.Size, chunk.Offset, chunk.Data = int(size), int(at), args[2]
	return chunk, true
}
