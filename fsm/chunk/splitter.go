package chunk

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/wire"
)

// A serialized proposal starts with a length-prefixed batch that holds the proposal without its
// arguments. Then, for each command, comes an argument count and the length-prefixed arguments.

// Splitter produces a proposal's chunks one at a time, directly from its arguments, without
// serializing the whole.
type Splitter struct {
	id     uint64
	logged []entry.Command // excludes reads
	head   []byte
	size   int
	from   cursor // start of the next chunk
	to     cursor // end of the last chunk returned
}

// cursor is a position in the serialized proposal.
type cursor struct {
	at      int    // byte offset
	rest    []byte // unwritten part of the current header or argument
	command int    // index of the current command
	arg     int    // index of the next argument, or -1 before the argument count
}

// Split returns a Splitter for p, which must not be modified afterwards. id must be random, and
// version is the cluster version.
func Split(p *entry.Proposal, id uint64, version uint16) *Splitter {
	c := &Splitter{id: id}
	bare := *p
	bare.Commands = nil
	for i := range p.Commands {
		cmd := &p.Commands[i]
		if cmd.Read {
			continue
		}
		c.logged = append(c.logged, *cmd)
		bare.Commands = append(bare.Commands, entry.Command{HasOwnDB: cmd.HasOwnDB, OwnDB: cmd.OwnDB, Caller: cmd.Caller})
		c.size += uvarintSize(len(cmd.Args))
		for _, a := range cmd.Args {
			c.size += uvarintSize(len(a)) + len(a)
		}
	}
	encoded := entry.Append(nil, &entry.Batch{Version: version, Proposals: []entry.Proposal{bare}})
	c.head = append(binary.AppendUvarint(nil, uint64(len(encoded))), encoded...)
	c.size += len(c.head)
	c.Restart()
	return c
}

func uvarintSize(n int) int {
	size := 1
	for ; n > 0x7f; n >>= 7 {
		size++
	}
	return size
}

// Restart rewinds to the first chunk.
func (c *Splitter) Restart() { c.from = cursor{rest: c.head, arg: -1} }

// Advance moves past the chunk that Next last returned. Until then, Next starts at the same offset.
func (c *Splitter) Advance() { c.from = c.to }

// Next returns a non-empty chunk of about size bytes. A chunk that lies within one argument aliases
// that argument.
func (c *Splitter) Next(size int) Chunk {
	if p := c.from; len(p.rest) >= size {
		c.to = p
		c.to.at, c.to.rest = p.at+size, p.rest[size:]
		return Chunk{ID: c.id, Size: c.size, Offset: p.at, Data: p.rest[:size:size]}
	}
	data := make([]byte, 0, min(size, c.size-c.from.at)+2*binary.MaxVarintLen64)
	p := c.from
	for len(data) < size && p.at+len(data) < c.size {
		if len(p.rest) > 0 {
			n := min(len(p.rest), size-len(data))
			data, p.rest = append(data, p.rest[:n]...), p.rest[n:]
			continue
		}
		args := c.logged[p.command].Args
		switch {
		case p.arg < 0:
			data = binary.AppendUvarint(data, uint64(len(args)))
		case p.arg < len(args):
			data = binary.AppendUvarint(data, uint64(len(args[p.arg])))
			p.rest = args[p.arg]
		}
		if p.arg++; p.arg >= len(args) {
			p.command, p.arg = p.command+1, -1
		}
	}
	chunk := Chunk{ID: c.id, Size: c.size, Offset: p.at, Data: data}
	p.at += len(data)
	c.to = p
	return chunk
}

var errMalformed = errors.New("chunks do not form a valid command")

// Join decodes a reassembled proposal. Its arguments alias data.
func Join(data []byte) (*entry.Proposal, error) {
	r := wire.NewCursor(data)
	head := r.Bytes()
	if r.Err() != nil {
		return nil, errMalformed
	}
	b, err := entry.Decode(head)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	}
	if len(b.Proposals) != 1 {
		return nil, errMalformed
	}
	p := &b.Proposals[0]
	for i := range p.Commands {
		args := make([][]byte, r.Count())
		for j := range args {
			args[j] = r.Bytes()
		}
		p.Commands[i].Args = args
	}
	if r.End() != nil {
		return nil, errMalformed
	}
	return p, nil
}
