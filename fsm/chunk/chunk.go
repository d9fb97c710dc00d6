// Package chunk splits a proposal that is too large for one log entry, and reassembles it. Each
// chunk is a system command in an ordinary entry, and the proposal runs when the last chunk is
// applied. The package does not interpret the commands.
package chunk

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/wire"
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
	if len(args) != 3 {
		return Chunk{}, true
	}
	head := wire.NewCursor(args[1])
	id, size, at := head.Uint64(), head.Uvarint(), head.Uvarint()
	if head.Err() != nil || size > MaxSize || at+uint64(len(args[2])) > size || at > size {
		return Chunk{}, true
	}
	return Chunk{ID: id, Size: int(size), Offset: int(at), Data: args[2]}, true
}
