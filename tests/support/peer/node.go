package peer

import (
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// Now is the time at which a Node runs every command, in Unix milliseconds.
const Now = 1_700_000_000_000

// A Node is a Machine for the tests of a data type. It replies in RESP2, and an error of the Machine fails the test.
type Node struct {
	testing.TB
	Machine *Machine
	Budget  entry.Limits // of the entries that Apply makes

	out *resp.Writer
}

// NewNode returns an empty Node at the newest cluster version.
func NewNode(tb testing.TB) *Node {
	m, err := NewMachine()
	if err != nil {
		tb.Fatal(err)
	}
	return &Node{TB: tb, Machine: m, out: resp.NewWriter(2, nil)}
}

// Command returns the command that consists of words.
func Command(words ...string) (c entry.Command) {
	for _, word := range words {
		c.Args = append(c.Args, []byte(word))
	}
	return c
}

// Do runs a command as Machine.Do does, and returns the raw reply.
func (n *Node) Do(words ...string) []byte {
	n.Helper()
	reply, err := n.Machine.Do(Call{Proto: 2, Now: Now, Args: Command(words...).Args})
	if err != nil {
		n.Fatal(err)
	}
	return reply
}

// Apply applies p as an entry, without encoding it, even if p only reads. The reply is valid until the next call.
func (n *Node) Apply(p entry.Proposal) []byte {
	m := n.Machine
	m.index++
	n.out.Reset(2)
	b := &entry.Batch{Version: feature.Newest, ID: m.index, Now: Now, Budget: n.Budget, Proposals: []entry.Proposal{p}}
	m.m.Apply(fsm.Position{Index: m.index, Term: 1}, b, []*resp.Writer{n.out})
	return n.out.Bytes()
}

// FSM returns the underlying state machine, which Machine.Reload replaces.
func (n *Node) FSM() *fsm.Machine { return n.Machine.m }
