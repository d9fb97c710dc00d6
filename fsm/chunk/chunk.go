// Package chunk takes a proposal through the log that is too large for one entry. Its
// binary form is cut into pieces. Each piece is a command in an ordinary entry, and with
// the last one the proposal is complete. The package knows how pieces look and how they
// are put together. It does not know what the commands mean.
package chunk

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/entry"
)

// name is the name of a piece's command. No client can send it: it only counts in system
// proposals.
const name = "PIECE"

// Piece is a part of a proposal's binary form.
type Piece struct {
	ID   uint64 // of the proposal
	Size int    // of its whole form, in bytes
	At   int    // where in it the piece begins
	Data []byte
}

// Last says whether this piece completes the proposal.
func (p *Piece) Last() bool { return p.At+len(p.Data) == p.Size }

// Proposal returns the piece as a proposal for an entry.
func (p *Piece) Proposal() entry.Proposal {
	head := binary.LittleEndian.AppendUint64(nil, p.ID)
	head = binary.AppendUvarint(head, uint64(p.Size))
	head = binary.AppendUvarint(head, uint64(p.At))
	return entry.Proposal{System: true, Commands: []entry.Command{{Args: [][]byte{[]byte(name), head, p.Data}}}}
}

// Of returns the piece in a proposal. is says whether there is one. An invalid piece has
// the size 0.
func Of(p *entry.Proposal) (piece Piece, is bool) {
	if !p.System || len(p.Commands) != 1 || len(p.Commands[0].Args) == 0 || string(p.Commands[0].Args[0]) != name {
		return Piece{}, false
	}
	args := p.Commands[0].Args
	if len(args) != 3 || len(args[1]) < 8 {
		return Piece{}, true
	}
	piece.ID = binary.LittleEndian.Uint64(args[1])
	size, n := binary.Uvarint(args[1][8:])
	if n <= 0 {
		return Piece{}, true
	}
	at, m := binary.Uvarint(args[1][8+n:])
	if m <= 0 || size > Most || at+uint64(len(args[2])) > size || at > size {
		return Piece{}, true
	}
	piece.Size, piece.At, piece.Data = int(size), int(at), args[2]
	return piece, true
}
