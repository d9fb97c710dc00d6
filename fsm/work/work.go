// Package work is the binary form of the commands in one step of an import. They travel as one
// argument, so a million keys cost the server and the log no more than a few large commands.
//
// Each command is a number for its database and flag, the number of its arguments, and each
// argument behind its length. All numbers are unsigned varints.
package work

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/entry"
)

// Command is one command of a step.
type Command struct {
	DB int
	// IfAbsent leaves the command out if its first argument is a key that exists.
	IfAbsent bool
	Args     [][]byte
}

// mostDB is above any database that a server has.
const mostDB = 1 << 30

// Append adds a command, which has at least one argument.
func Append(b []byte, c Command) []byte {
	head := uint64(c.DB) << 1
	if c.IfAbsent {
		head |= 1
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, head), uint64(len(c.Args)))
	for _, arg := range c.Args {
		b = append(binary.AppendUvarint(b, uint64(len(arg))), arg...)
	}
	return b
}

// Valid says whether b is a row of whole commands.
func Valid(b []byte) bool {
	for r := (Reader{rest: b}); len(r.rest) > 0; {
		head, n := r.number(), r.number()
		if head>>1 >= mostDB || n == 0 || n > mostArgs || head&1 == 1 && n < 2 {
			return false
		}
		for ; n > 0 && !r.bad; n-- {
			r.arg()
		}
		if r.bad {
			return false
		}
	}
	return true
}

// mostArgs is how many arguments a command may have: 400 MB of memory for them.
const mostArgs = 1 << 24

// Reader hands out valid commands, some at a time.
type Reader struct {
	// Commands and IfAbsent are those of the last call of Next. Their arguments point into the input.
	Commands []entry.Command
	IfAbsent []bool

	rest []byte
	args [][]byte
	bad  bool
}

// NewReader reads what Valid has accepted.
func NewReader(b []byte) *Reader { return &Reader{rest: b} }

// Next reads up to most commands, and says whether there were any.
func (r *Reader) Next(most int) bool {
	r.Commands, r.IfAbsent, r.args = r.Commands[:0], r.IfAbsent[:0], r.args[:0]
	for len(r.rest) > 0 && len(r.Commands) < most {
		head, first := r.number(), len(r.args)
		for range r.number() {
			r.args = append(r.args, r.arg())
		}
		c := entry.Command{Args: r.args[first:len(r.args):len(r.args)]}
		c.In(int(head >> 1))
		r.Commands, r.IfAbsent = append(r.Commands, c), append(r.IfAbsent, head&1 == 1)
	}
	return len(r.Commands) > 0
}

func (r *Reader) number() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.rest, r.bad = nil, true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *Reader) arg() (b []byte) {
	n := r.number()
	if n > uint64(len(r.rest)) {
		r.rest, r.bad = nil, true
		return nil
	}
	b, r.rest = r.rest[:n:n], r.rest[n:]
	return b
}
